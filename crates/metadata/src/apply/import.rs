//! Builds an image from the rows of a KRaft cluster. See `docs/development/kafka-migration.md`.
//!
//! Rows get the validation of the commands that would have created them. A rejected row is left
//! out, so the image stays valid and the caller can collect every problem.

mod configs;
mod rebuild;
#[cfg(test)]
mod tests;
mod topics;

use std::collections::BTreeSet;
use std::fmt::Display;

pub use self::configs::{check_config, is_static_in_kraft};
pub use self::rebuild::Lineage;
use crate::commands::envelope::Envelope;
use crate::commands::{Command, CordonDirectories, PRODUCER_ID_BLOCK, RegisterBroker};
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::config::{MIN_INSYNC_REPLICAS, invalid_name};
use crate::rows::ids::{
    BrokerEpoch, BrokerId, DirectoryId, FeatureLevel, LogIndex, NodeId, RequestId, Term, WallTime,
};
use crate::rows::kafka::features::{self, FEATURES, INITIAL_LEVELS, KRAFT_VERSION};
use crate::rows::kafka::voters::ID_BASE;
use crate::rows::kafka::{Acl, DelegationToken, Quota, ScramCredential, Voter};
use crate::rows::names::{ClusterId, Principal};
use crate::rows::property::Property;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Outcome, Reply};
use crate::rows::scope::Scope;
use crate::rules::kafka::voters;

/// A restore starts the next generation, and Kafka's leader epochs have room for 511.
const GENERATION_MAX: u64 = 510;

const PLACEHOLDER_HOST: &str = "imported.invalid";

/// Where the KRaft cluster stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub cluster_id: ClusterId,
    /// The offset after the last record. A broker that is beyond it will be held.
    pub end_offset: u64,
    /// The highest leader epoch that a broker may have seen.
    pub epoch: u32,
    /// The lowest producer ID that has not been allocated.
    pub next_producer_id: u64,
    /// Shown as the creation time of topics and registrations, which KRaft does not keep.
    pub time: WallTime,
}

/// The part of a broker's row that is not in its registration request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    pub epoch: BrokerEpoch,
    pub is_fenced: bool,
    pub is_shutting_down: bool,
}

/// An image under construction. Add features, configs, brokers and topics in this order, because
/// each is validated against those before it.
#[derive(Debug)]
pub struct Builder {
    image: Image,
    /// The index of the finished image. The commands that validate rows advance the image past it.
    index: LogIndex,
    end_offset: u64,
    time: WallTime,
    /// Whether a quorum has accepted the rows before. A later change to a default may have made
    /// a topic's configs conflict, which must not stop a rebuild.
    is_rebuild: bool,
    /// Added to the epochs of every partition.
    epoch_gap: u32,
    /// The controller configs that were changed so that a topic or group could be added.
    adjusted: BTreeSet<&'static str>,
    /// The highest feature level that the nodes support.
    level_max: FeatureLevel,
}

impl Origin {
    /// Returns the lowest generation whose successor has higher offsets, epochs and producer IDs.
    fn generation(&self) -> u64 {
        let for_producers = (self.next_producer_id / u64::from(PRODUCER_ID_BLOCK)) >> 32;
        let for_epoch = u64::from(self.epoch) >> 22;
        (self.end_offset >> 40).max(for_epoch).max(for_producers)
    }
}

impl Builder {
    /// Starts an image that serves Kafka, and has only the features that cannot be disabled.
    ///
    /// # Errors
    /// Fails if there is no room above the origin's offset, epoch or producer IDs, or `id_base`.
    pub fn new(origin: &Origin, id_base: i32) -> Result<Self, Rejection> {
        let generation = origin.generation();
        if origin.end_offset == 0 {
            return Err(invalid("offset", 0, "the metadata log is empty"));
        }
        if generation > GENERATION_MAX {
            let rule = "no higher offsets, leader epochs and producer IDs are left";
            return Err(invalid("generation", generation, rule));
        }
        let mut image = Image::new(origin.cluster_id.clone());
        let index = LogIndex((generation << 32) + 1);
        // The rows are validated at this level, because later ones would record them as events and
        // reject configs that an older quorum has accepted.
        image.set_feature_level(FeatureLevel::STORED_HOLDS);
        image.set_index(index);
        image.set_kafka_offset(origin.end_offset);
        let base = Change::put(Scope::Kafka, ID_BASE, id_base.to_string());
        let voters = voters::put(&image, id_base, &[placeholder(id_base)?]);
        let required = INITIAL_LEVELS.into_iter().filter(|(name, _)| {
            let mut known = FEATURES.iter();
            known.any(|feature| feature.name == *name && feature.min > 0)
        });
        let levels = required.map(|(name, level)| features::put(name, level));
        let changes: Vec<Change> = levels.chain([base]).chain(voters).collect();
        image.update(&changes)?;
        Ok(Self {
            image,
            index,
            end_offset: origin.end_offset,
            time: origin.time,
            is_rebuild: false,
            epoch_gap: 0,
            adjusted: BTreeSet::new(),
            level_max: FeatureLevel::MAX,
        })
    }

    /// Returns the rows that have been accepted so far.
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// Sets the level of a Kafka feature.
    pub fn set_feature(&mut self, name: &str, level: i16) -> Result<(), Rejection> {
        let rule = match FEATURES.iter().find(|feature| feature.name == name) {
            None => "this feature is not supported".to_owned(),
            Some(known) if !(known.min..=known.max).contains(&level) => {
                format!("levels {} to {} are supported", known.min, known.max)
            }
            Some(_) if name == KRAFT_VERSION => return Ok(()),
            Some(_) => return Ok(self.image.update(&[features::put(name, level)])?),
        };
        let (code, value) = (RejectionCode::UnsupportedVersion, format!("{name}={level}"));
        Err(Rejection::new(code, "feature", value, &rule))
    }

    /// Adds a broker with its current session, so that it does not have to register again.
    pub fn add_broker(
        &mut self,
        register: RegisterBroker,
        session: Session,
    ) -> Result<(), Rejection> {
        let id = register.broker_id;
        // A later registration takes the next epoch, which must fit in Kafka's 63 bits.
        if session.epoch.0 >> 62 != 0 {
            return Err(invalid("brokerEpoch", session.epoch, "it is too high"));
        }
        if self.image.broker(id).is_some() || self.image.counts().topics > 0 {
            let rule = "a broker must be added once, and before any topic";
            return Err(invalid("brokerId", id, rule));
        }
        if let Reply::BrokerRegistered(row) = self.run(Command::RegisterBroker(register))? {
            // KRaft keeps the shutdown flag of a fenced broker, and we do not.
            let is_stopping = session.is_shutting_down && !session.is_fenced;
            let row = Broker {
                epoch: session.epoch,
                fenced: session.is_fenced,
                registered_index: self.index,
                shutdown_index: is_stopping.then_some(self.index),
                ..Broker::clone(&row)
            };
            self.image.update(&[Change::PutBroker(row.into())])?;
        }
        Ok(())
    }

    /// Cordons log directories of a broker that has been added.
    pub fn cordon(&mut self, id: BrokerId, directories: Vec<DirectoryId>) -> Result<(), Rejection> {
        let epoch = self.image.broker(id).map(|broker| broker.epoch);
        let command = Command::CordonDirectories(CordonDirectories {
            broker_id: id,
            epoch: epoch.unwrap_or_default(),
            directories,
        });
        self.run(command).map(drop)
    }

    /// KRaft can have the same ACL under several IDs. It is stored once.
    pub fn add_acl(&mut self, acl: &Acl) -> Result<(), Rejection> {
        acl.check()?;
        self.put(acl.to_property())
    }

    pub fn add_credential(&mut self, credential: &ScramCredential) -> Result<(), Rejection> {
        credential.check()?;
        self.put(credential.to_property())
    }

    pub fn add_token(&mut self, token: &DelegationToken) -> Result<(), Rejection> {
        token.check()?;
        self.put(token.to_property())
    }

    pub fn add_quota(&mut self, quota: &Quota) -> Result<(), Rejection> {
        quota.check()?;
        self.put(quota.to_property())
    }

    /// Returns the image, and the term to store with it. It must be restored before it is served.
    ///
    /// # Errors
    /// Fails if there is no cluster-wide `min.insync.replicas`.
    pub fn finish(mut self) -> Result<(Image, Term), Rejection> {
        let defaults = Scope::Broker(None);
        let minimum = self.image.property(&defaults, MIN_INSYNC_REPLICAS);
        if minimum.is_none() {
            let rule = "a cluster that serves Kafka needs a cluster-wide value";
            return Err(invalid_name(MIN_INSYNC_REPLICAS, rule));
        }
        self.image.set_feature_level(self.level());
        self.image.set_index(self.index);
        self.image.set_kafka_offset(self.end_offset);
        Ok((self.image, Term(self.index.0)))
    }

    /// Returns the feature level of the finished image. A broker that registered over REST could
    /// not register again at a level that it does not support, so it gets the lowest. A topic
    /// policy or a delayed deletion proves that it has supported a higher one.
    fn level(&self) -> FeatureLevel {
        let has_policies = self
            .image
            .configs_in(&Scope::TopicPolicies)
            .next()
            .is_some();
        let has_deletions = self.image.topics().any(|topic| topic.deletion.is_some());
        if has_policies
            || has_deletions
            || self.image.brokers().all(|broker| broker.kafka.is_some())
        {
            self.level_max
        } else {
            FeatureLevel::MIN
        }
    }

    fn put(&mut self, property: Property) -> Result<(), Rejection> {
        Ok(self.image.update(&[Change::PutProperty(property.into())])?)
    }

    fn run(&mut self, command: Command) -> Outcome {
        let envelope = Envelope {
            request_id: RequestId::default(),
            principal: Principal::controller(),
            idempotency: None,
            log_time: self.image.log_time(),
            wall_clock: self.time,
            seed: 0,
            is_admin: true,
            state_budget: None,
            evidence: Vec::new(),
            command,
        };
        let index = self.image.index().next();
        match crate::apply(&mut self.image, index, &envelope) {
            Ok(applied) => applied.outcome,
            Err(error) => Err(invalid("index", index, &error.to_string())),
        }
    }
}

impl Image {
    /// Rejects a configured base that contradicts an imported or rebuilt state, until that is first
    /// served. Its base may be a guess, and can never be changed afterwards.
    pub fn check_kafka_id_base(&self, configured: i32) -> Result<(), Rejection> {
        let (stored, mut voters) = (self.kafka_id_base(), self.kafka().voters.iter());
        if stored == configured || !voters.any(|(_, it)| it.host.as_str() == PLACEHOLDER_HOST) {
            return Ok(());
        }
        let rule = format!(
            "the state was imported or rebuilt with the base {stored}; correct the setting, or \
             create the file again with --node-id-base={configured} and restore that"
        );
        Err(invalid("kafka.node-id-base", configured, &rule))
    }
}

/// Returns the voter that the image lists until the first leader replaces it. It has the highest
/// possible ID, so that it is neither a broker nor a node. Brokers are therefore not served until
/// then, and never see it.
fn placeholder(id_base: i32) -> Result<Voter, Rejection> {
    let node = (i32::MAX - id_base.max(0)).cast_unsigned();
    if node == 0 {
        let rule = "it leaves no room for node IDs";
        return Err(invalid("nodeIdBase", id_base, rule));
    }
    Ok(Voter {
        node: NodeId(node),
        directory: DirectoryId::from_u128(0),
        listener: "CONTROLLER".parse()?,
        host: PLACEHOLDER_HOST.parse()?,
        port: 9093,
    })
}

fn invalid(field: &str, value: impl Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidRequest, field, value, rule)
}
