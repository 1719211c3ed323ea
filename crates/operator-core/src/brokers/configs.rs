//! Decides how `brokers/default` must change to match [`annotation::CLUSTER_CONFIGS`]. The
//! controller validates the values.

use std::collections::BTreeMap;

use dmq_api::rest::configs::{AlterConfigsRequest, ConfigResponse, ConfigSource};
use dmq_api::rest::topics::ConfigValue;
use dmq_crd::names::annotation;
use dmq_crd::{DmqMetadataCluster, Reason};
use kube::ResourceExt as _;

use super::conditions::{Verdict, healthy};

const MIN_ISR: &str = "min.insync.replicas";
/// The chart's cluster starts with these. Without a value, even briefly, topics would get Kafka's
/// default of 1.
const INITIAL: [(&str, &str); 2] = [(MIN_ISR, "2"), ("default.replication.factor", "3")];
const TIERED_STORAGE: &str = "remote.log.storage.system.enable";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ConfigsState {
    /// The controller has not been reached, or a change waits for the brokers.
    #[default]
    Pending,
    Applied,
    Rejected(String),
}

impl ConfigsState {
    pub(super) fn verdict(&self) -> Verdict {
        match self {
            Self::Applied => healthy("The quorum has the configs."),
            Self::Pending => {
                let message =
                    "Waiting for a controller, or for all brokers to be updated and in sync.";
                (
                    "Unknown",
                    Reason::from("ConfigsPending"),
                    message.to_owned(),
                )
            }
            Self::Rejected(why) => {
                let message = format!("The quorum rejects the cluster-wide configs: {why}");
                ("False", Reason::from("ConfigsRejected"), message)
            }
        }
    }
}

#[derive(Debug)]
pub struct DesiredConfigs<'a> {
    values: BTreeMap<&'a str, &'a str>,
    /// The names that the annotation used to have.
    removed: Vec<&'a str>,
}

#[derive(Debug)]
pub struct ConfigChanges {
    pub request: Option<AlterConfigsRequest>,
    /// The state once the request has succeeded.
    pub state: ConfigsState,
}

impl<'a> DesiredConfigs<'a> {
    /// Returns `None` if the operator manages no config of this quorum.
    pub fn of(cluster: &'a DmqMetadataCluster) -> Option<Self> {
        let items = |key: &str, separator: char| {
            let text = cluster.annotations().get(key).map_or("", String::as_str);
            text.split(separator)
                .map(str::trim)
                .filter(|it| !it.is_empty())
        };
        let values: BTreeMap<_, _> = items(annotation::CLUSTER_CONFIGS, '\n')
            .map(|line| line.split_once('=').unwrap_or((line, "")))
            .map(|(name, value)| (name.trim(), value.trim()))
            .collect();
        let managed = items(annotation::MANAGED_CONFIGS, ',');
        let mut removed: Vec<_> = managed.filter(|it| !values.contains_key(it)).collect();
        if values.is_empty() && removed.is_empty() {
            return None;
        }
        // After a rollback to a chart without the annotation, the properties may still be wanted.
        if !cluster
            .annotations()
            .contains_key(annotation::CLUSTER_CONFIGS)
        {
            removed.clear();
        }
        Some(Self { values, removed })
    }

    /// Returns the next value of [`annotation::MANAGED_CONFIGS`].
    pub fn names(&self) -> Option<String> {
        let names: Vec<&str> = self.values.keys().copied().collect();
        (!names.is_empty()).then(|| names.join(","))
    }

    /// `are_brokers_settled` is whether all brokers are up to date and in sync.
    pub fn changes(&self, current: &[ConfigResponse], are_brokers_settled: bool) -> ConfigChanges {
        let stored = |name: &str| {
            let mut all = current.iter();
            all.find(|it| it.name == name && it.source == ConfigSource::ClusterDefault)
        };
        let mut values = self.values.clone();
        let mut delete = Vec::new();
        for &name in &self.removed {
            if let Some((_, initial)) = INITIAL.iter().find(|it| it.0 == name) {
                values.insert(name, initial);
            } else if stored(name).is_some() {
                delete.push(name.to_owned());
            }
        }
        let mut set = BTreeMap::new();
        let mut state = ConfigsState::Applied;
        for (name, value) in values {
            if stored(name).is_some_and(|it| it.sensitive) {
                state = ConfigsState::Rejected(format!("{name} is unknown or sensitive"));
                return ConfigChanges {
                    request: None,
                    state,
                };
            }
            let before = stored(name).and_then(|it| it.value.as_deref());
            if before.is_some_and(|it| normalized(it) == normalized(value)) {
                continue;
            }
            if are_brokers_settled || !needs_all_brokers(name, before, value) {
                set.insert(name.to_owned(), ConfigValue::Text(value.to_owned()));
            } else {
                state = ConfigsState::Pending;
            }
        }
        let request = (!set.is_empty() || !delete.is_empty()).then(|| AlterConfigsRequest {
            set: Some(set),
            delete: Some(delete),
            ..AlterConfigsRequest::default()
        });
        ConfigChanges { request, state }
    }
}

/// A higher minimum ISR could stop writes while a broker is down, for example by undoing an
/// administrator's emergency change. A broker without tiered storage cannot serve a tiered topic.
fn needs_all_brokers(name: &str, before: Option<&str>, value: &str) -> bool {
    match name {
        MIN_ISR => value.parse::<u32>().ok() > before.and_then(|it| it.parse().ok()),
        TIERED_STORAGE => value.eq_ignore_ascii_case("true"),
        _ => false,
    }
}

/// The controller may store another spelling of a value.
fn normalized(value: &str) -> String {
    match value.parse::<i64>() {
        Ok(number) => number.to_string(),
        Err(_) => value.to_ascii_lowercase().replace(' ', ""),
    }
}
