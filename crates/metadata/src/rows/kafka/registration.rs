//! The part of a broker's registration that only Kafka brokers have.

use std::fmt::Display;
use std::ops::RangeInclusive;

use super::features::METADATA_VERSION;
use crate::rows::ids::DirectoryId;
use crate::rows::names::FlagName;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::wire::{wire_list, wire_struct};

const FEATURES_MAX: usize = 64;
/// The maximum number of log directories of one broker.
pub const DIRECTORIES_MAX: usize = 256;
/// Kafka reserves the directory IDs below this for values such as "unassigned".
const RESERVED_DIRECTORIES: u128 = 100;

/// What a Kafka broker reports when it registers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registration {
    /// A feature that is not listed is supported only at level 0.
    pub features: Vec<BrokerFeature>,
    /// The log directories that are online.
    pub directories: Vec<DirectoryId>,
    /// The log directories that get no new replicas. Heartbeats report these, so a request to
    /// register has none.
    pub cordoned: Vec<DirectoryId>,
}

/// The levels of a Kafka feature that a broker supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerFeature {
    /// 1 to 64 characters from `[A-Za-z0-9._-]`.
    pub name: String,
    pub min: i16,
    /// Inclusive.
    pub max: i16,
}

wire_struct! { Registration = KafkaRegistration { features, directories, cordoned } }
wire_struct! { BrokerFeature = KafkaFeature { name, min, max } }
wire_list!(BrokerFeature);

impl Registration {
    /// Returns the levels of a feature that the broker supports.
    pub(crate) fn levels(&self, name: &str) -> RangeInclusive<i16> {
        let feature = self.features.iter().find(|feature| feature.name == name);
        feature.map_or(0..=0, |feature| feature.min..=feature.max)
    }

    /// Returns the online directories that are in `listed`, in the order of the registration.
    pub fn online_among(&self, listed: &[DirectoryId]) -> Vec<DirectoryId> {
        let online = self.directories.iter().copied();
        online.filter(|id| listed.contains(id)).collect()
    }

    /// Whether cordons leave the broker no directory for a new replica.
    pub fn is_fully_cordoned(&self) -> bool {
        !self.cordoned.is_empty() && self.directories.iter().all(|id| self.cordoned.contains(id))
    }

    /// Performs the validation that does not depend on the image.
    pub(crate) fn check(&self) -> Result<(), Rejection> {
        self.check_feature_list()?;
        if let Some(directory) = self.cordoned.first() {
            let rule = "only a heartbeat can cordon a directory";
            return Err(invalid("logDirs", directory, rule));
        }
        let count = self.directories.len();
        if !(1..=DIRECTORIES_MAX).contains(&count) {
            let rule = format!("a broker must have 1 to {DIRECTORIES_MAX} log directories");
            return Err(invalid("logDirs", count, &rule));
        }
        for (position, directory) in self.directories.iter().enumerate() {
            if directory.as_u128() < RESERVED_DIRECTORIES {
                return Err(invalid("logDirs", directory, "this ID is reserved"));
            }
            if self.directories[..position].contains(directory) {
                return Err(invalid("logDirs", directory, "IDs must be unique"));
            }
        }
        Ok(())
    }

    fn check_feature_list(&self) -> Result<(), Rejection> {
        if self.features.len() > FEATURES_MAX {
            let rule = format!("at most {FEATURES_MAX} features are allowed");
            return Err(invalid("features", self.features.len(), &rule));
        }
        for (position, BrokerFeature { name, min, max }) in self.features.iter().enumerate() {
            let earlier = &self.features[..position];
            if FlagName::parse(name).is_err() {
                let rule = "must be 1 to 64 characters from [A-Za-z0-9._-]";
                return Err(invalid("features", name, rule));
            }
            if earlier.iter().any(|other| other.name == *name) {
                return Err(invalid("features", name, "names must be unique"));
            }
            if !(0..=*max).contains(min) {
                let rule = format!("{min} to {max} is not a range of levels");
                return Err(invalid("features", name, &rule));
            }
        }
        if self.features.iter().all(|it| it.name != METADATA_VERSION) {
            let value = format!("missing {METADATA_VERSION}");
            return Err(invalid("features", value, "every broker must report it"));
        }
        Ok(())
    }
}

pub(crate) fn invalid(field: &str, value: impl Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidRegistration, field, value, rule)
}
