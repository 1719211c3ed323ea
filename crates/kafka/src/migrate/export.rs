//! Encodes an image as the files that stock KRaft controllers start from.

mod report;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use dmq_ids::{DirectoryId, NodeId, Term};
use dmq_metadata::kafka::Voter;
use dmq_metadata::{Broker, BrokerId, ClusterId, Host, Image, ListenerName, PRODUCER_ID_BLOCK};

pub use self::report::left_behind;
use crate::epoch;
use crate::log::batch::Writer;
use crate::log::int64;
use crate::log::records::{self, Record};

/// A KRaft controller, written as `ID@HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Controller {
    /// Its `node.id`.
    pub id: i32,
    /// An IPv6 address has no brackets.
    pub host: Host,
    pub port: u16,
}

impl FromStr for Controller {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "expected ID@HOST:PORT, with an IPv6 address in brackets";
        let (id, address) = text.trim().split_once('@').ok_or(FORM)?;
        let (host, port) = address.rsplit_once(':').ok_or(FORM)?;
        let host = match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            Some(inner) if inner.parse::<Ipv6Addr>().is_ok() => inner,
            None if !host.contains([':', '[', ']']) => host,
            _ => return Err(FORM),
        };
        if host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
            return Err("the host must be an address that brokers can connect to");
        }
        let id = id.parse().ok().filter(|id| *id >= 0);
        let port = port.parse().ok().filter(|port| *port > 0);
        Ok(Self {
            id: id.ok_or("the ID must be a number from 0 to 2147483647")?,
            host: Host::parse(host).map_err(|_| "the host must be a host name or an IP address")?,
            port: port.ok_or("the port must be a number from 1 to 65535")?,
        })
    }
}

impl Controller {
    /// Returns `HOST:PORT`, as Kafka's configs expect it.
    pub fn address(&self) -> String {
        let (host, port) = (&self.host, self.port);
        if host.as_str().contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        }
    }
}

/// Why an image cannot be exported to the given controllers.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExportError {
    #[error("the cluster does not serve Kafka brokers, so there is nothing to export")]
    NoKafka,
    #[error("--controllers lists {0} twice")]
    Duplicate(String),
    #[error(
        "controller ID {0} belongs to a broker, and Kafka's brokers and controllers share one \
         range of IDs; choose another ID"
    )]
    BrokerId(i32),
    #[error("the cluster has used up Kafka's 31-bit epochs, so brokers would ignore a new leader")]
    NoEpoch,
}

/// The contents of the controllers' metadata directories. It has no `Debug`, because the
/// checkpoint contains credentials.
pub struct Export {
    /// The offset at which the controllers' log starts.
    pub offset: u64,
    pub epoch: i32,
    pub next_producer_id: i64,
    /// The same for all controllers.
    pub checkpoint: Bytes,
    /// The ID of each controller, and the contents of its `meta.properties`.
    pub identities: Vec<(i32, String)>,
}

impl Export {
    /// Encodes an image. `term` is the highest known term, and each controller has a random ID for
    /// its directory.
    pub fn new(
        image: &Image,
        term: Term,
        listener: &ListenerName,
        controllers: &[(Controller, DirectoryId)],
    ) -> Result<Self, ExportError> {
        if !image.serves_kafka() {
            return Err(ExportError::NoKafka);
        }
        check_controllers(image, controllers)?;
        // The start of the next generation is above anything that this one has issued, even in
        // entries that the image lacks.
        let current = (image.index().0 >> 32).max(image.kafka_offset() >> 40);
        let generation = current.max(term.0 >> 32) + 1;
        let first_index = generation.saturating_mul(1 << 32);
        let epoch = epoch::leader(Term(first_index | 1)).ok_or(ExportError::NoEpoch)?;
        let next_producer_id = int64(first_index * u64::from(PRODUCER_ID_BLOCK));

        let voters = controllers.iter();
        let voters: Vec<_> = voters.map(|(it, id)| voter(it, *id, listener)).collect();
        let mut writer = Writer::new(0, epoch, 0);
        records::of_image(image, |record| match record {
            Record::Voters(_) => writer.push(&Record::Voters(voters.clone())),
            // KRaft would clear the shutdown flag of a quarantined broker only at its next restart.
            Record::RegisterBroker(broker) => writer.push(&Record::RegisterBroker(&Broker {
                quarantine: None,
                ..Broker::clone(broker)
            })),
            Record::RegisterPlaceholder => {}
            Record::SnapshotFooter => {
                writer.push(&Record::ProducerIds(next_producer_id));
                writer.push(record);
            }
            _ => writer.push(record),
        });
        let identities = voters
            .iter()
            .map(|(id, it)| (*id, meta_properties(image.cluster_id(), *id, it.directory)));
        Ok(Self {
            offset: (generation << 40) + 1,
            epoch,
            next_producer_id,
            checkpoint: writer.finish().0,
            identities: identities.collect(),
        })
    }

    /// Returns the name of the checkpoint file, from which Kafka reads the offset and the epoch.
    pub fn checkpoint_name(&self) -> String {
        format!("{:020}-{:010}.checkpoint", self.offset, self.epoch)
    }
}

fn check_controllers(
    image: &Image,
    controllers: &[(Controller, DirectoryId)],
) -> Result<(), ExportError> {
    let mut seen = BTreeSet::new();
    for (controller, _) in controllers {
        let address = controller.address().to_ascii_lowercase();
        for item in [format!("ID {}", controller.id), address] {
            if let Some(item) = seen.replace(item) {
                return Err(ExportError::Duplicate(item));
            }
        }
        // A broker that has replicas may return, even if it is no longer registered.
        let broker = BrokerId(controller.id.unsigned_abs());
        if image.broker(broker).is_some() || !image.partitions_on_any(&[broker]).is_empty() {
            return Err(ExportError::BrokerId(controller.id));
        }
    }
    Ok(())
}

fn voter(controller: &Controller, random: DirectoryId, listener: &ListenerName) -> (i32, Voter) {
    let voter = Voter {
        node: NodeId(controller.id.unsigned_abs()),
        // Without its top bit, the ID cannot start with a dash, which Kafka's tools would mistake
        // for an option.
        directory: DirectoryId::from_u128(random.as_u128() & (u128::MAX >> 1)),
        listener: listener.clone(),
        host: controller.host.clone(),
        port: controller.port,
    };
    (controller.id, voter)
}

fn meta_properties(cluster: &ClusterId, id: i32, directory: DirectoryId) -> String {
    let directory = URL_SAFE_NO_PAD.encode(directory.0.as_bytes());
    format!("version=1\ncluster.id={cluster}\nnode.id={id}\ndirectory.id={directory}\n")
}
