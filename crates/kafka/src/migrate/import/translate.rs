//! Translates KRaft's brokers, partitions and quotas into ours.

use dmq_metadata::kafka::{EntityName, Quota, QuotaEntity, QuotaKey, Registration};
use dmq_metadata::{
    BrokerId, BrokerIncarnation, DirectoryId, Eligible, Host, LeaderEpoch, Listener, ListenerName,
    Partition, PartitionEpoch, PartitionId, Rack, Reassignment, RegisterBroker, Rejection,
    SecurityProtocol, TopicId,
};

use super::records::QuotaId;
use super::rows::{BrokerRow, Endpoint, PartitionRow};
use crate::brokers::SECURITY_PROTOCOLS;

/// Returns the request that the broker would send, so that sending it again changes nothing.
pub(super) fn registration(
    id: BrokerId,
    row: &BrokerRow,
    first: &Endpoint,
) -> Result<RegisterBroker, Rejection> {
    let listener = |endpoint: &Endpoint| -> Result<Listener, Rejection> {
        let protocol = usize::try_from(endpoint.protocol).ok();
        let protocol = protocol.and_then(|id| SECURITY_PROTOCOLS.get(id).copied());
        Ok(Listener {
            name: ListenerName::parse(&endpoint.name)?,
            host: Host::parse(&endpoint.host)?,
            port: endpoint.port,
            security_protocol: SecurityProtocol::parse(protocol.unwrap_or("unknown"))?,
        })
    };
    let listeners = row.endpoints.iter().map(listener);
    let mut listeners = listeners.collect::<Result<Vec<_>, _>>()?;
    listeners.sort_by(|one, other| one.name.cmp(&other.name));
    let mut kafka = Registration {
        features: row.features.to_vec(),
        directories: row.directories.iter().copied().map(DirectoryId).collect(),
        cordoned: Vec::new(),
    };
    kafka
        .features
        .sort_by(|one, other| one.name.cmp(&other.name));
    let rack = row.rack.as_deref().filter(|rack| !rack.is_empty());
    Ok(RegisterBroker {
        broker_id: id,
        cluster_id: None,
        incarnation: (!row.incarnation.is_nil()).then_some(BrokerIncarnation(row.incarnation)),
        host: Host::parse(&first.host)?,
        port: first.port,
        rack: rack.map(Rack::parse).transpose()?,
        listeners,
        features: None,
        previous_epoch: None,
        live_from_epoch: None,
        // A broker that registered over REST, and was then exported, has neither list.
        kafka: (kafka != Registration::default()).then(|| Box::new(kafka)),
    })
}

pub(super) fn partition(topic_id: TopicId, number: u32, row: PartitionRow) -> Partition {
    let without = |others: &[BrokerId]| -> Vec<BrokerId> {
        let replicas = row.replicas.iter().copied();
        replicas.filter(|id| !others.contains(id)).collect()
    };
    let is_moving = !row.adding.is_empty() || !row.removing.is_empty();
    let reassignment = is_moving.then(|| {
        Box::new(Reassignment {
            original: without(&row.adding),
            target: without(&row.removing),
        })
    });
    let last_leader = match row.last_known[..] {
        [id] => u32::try_from(id).ok().map(BrokerId),
        _ => None,
    };
    // KRaft keeps a replica here after a reassignment has removed it, but never elects it.
    let mut eligible = row.eligible.into_vec();
    eligible.retain(|id| row.replicas.contains(id));
    let directories = row.directories.iter().map(|id| Some(DirectoryId(*id)));
    Partition {
        topic_id,
        partition_id: PartitionId(number),
        directories: directories.collect(),
        departures: Box::default(),
        replicas: row.replicas.into_vec(),
        isr: row.isr.into_vec(),
        leader: row.leader,
        leader_epoch: LeaderEpoch(row.leader_epoch),
        partition_epoch: PartitionEpoch(row.partition_epoch),
        recovery: row.recovery,
        reassignment,
        eligible: Eligible::new(eligible, last_leader),
    }
}

pub(super) fn quota((parts, name): QuotaId, value: f64) -> Option<Quota> {
    let mut entity = QuotaEntity {
        user: None,
        client_id: None,
        ip: None,
    };
    for (kind, name) in parts {
        let part = match kind.as_str() {
            "user" => &mut entity.user,
            "client-id" => &mut entity.client_id,
            "ip" => &mut entity.ip,
            _ => return None,
        };
        let name = name.map_or(EntityName::Default, EntityName::Named);
        if part.replace(name).is_some() {
            return None;
        }
    }
    Some(Quota {
        key: QuotaKey { entity, name },
        value: value.to_string(),
    })
}
