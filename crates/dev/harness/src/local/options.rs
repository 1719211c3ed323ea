//! The shape and settings of a local quorum.

use super::node::Placement;

#[derive(Debug, Clone)]
pub struct QuorumOptions {
    /// Number of nodes. IDs start at 1.
    pub nodes: u32,
    /// Settings that are passed to all nodes as flags.
    pub settings: Vec<(String, String)>,
    /// One database URL per node. Leave empty to use SQLite.
    pub stores: Vec<String>,
    /// Whether to route peer traffic through [`Links`](super::Links), which can be cut.
    pub links: bool,
    /// One placement per node. Leave empty to run all nodes on the loopback interface.
    pub places: Vec<Placement>,
    /// Number of extra nodes that have IDs and ports but are in no address book until added.
    pub standby: u32,
    /// Whether each node has a Kafka listener.
    pub kafka: bool,
}

impl Default for QuorumOptions {
    fn default() -> Self {
        Self {
            nodes: 3,
            settings: Vec::new(),
            stores: Vec::new(),
            links: false,
            places: Vec::new(),
            standby: 0,
            kafka: false,
        }
    }
}

impl QuorumOptions {
    /// Returns the default options for this number of nodes.
    pub fn of(nodes: u32) -> Self {
        Self {
            nodes,
            ..Self::default()
        }
    }

    /// Adds a setting for all nodes.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Into<String>) -> Self {
        self.settings.retain(|(earlier, _)| earlier != key);
        self.settings.push((key.to_owned(), value.into()));
        self
    }

    /// Makes broker sessions last an hour, because the fake brokers send no heartbeats.
    #[must_use]
    pub fn with_long_sessions(self) -> Self {
        self.with("broker.session-timeout-ms", "3600000")
    }

    /// Routes peer traffic through [`Links`](super::Links).
    #[must_use]
    pub fn with_links(mut self) -> Self {
        self.links = true;
        self
    }

    /// Gives each node a Kafka listener. Starting the quorum then waits until Kafka is served.
    #[must_use]
    pub fn with_kafka(mut self) -> Self {
        self.kafka = true;
        self
    }
}
