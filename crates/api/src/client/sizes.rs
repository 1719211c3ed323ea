//! Typed methods for sizes and the progress of reassignments.

use super::{Answer, Client, ClientError};
use crate::rest::progress::Progress;
use crate::rest::sizes::{BrokerSizes, TopicSizes};

impl Client {
    /// Returns the disk usage of every broker.
    pub async fn broker_sizes(&self) -> Result<Answer<BrokerSizes>, ClientError> {
        self.read("/sizes").await
    }

    /// Returns the size of every topic, and of its partitions if `with_partitions` is set.
    pub async fn topic_sizes(
        &self,
        with_partitions: bool,
    ) -> Result<Answer<TopicSizes>, ClientError> {
        self.read(&format!("/sizes/topics?partitions={with_partitions}"))
            .await
    }

    /// Returns the size of one topic and of its partitions. `name` must be a valid topic name.
    pub async fn partition_sizes(&self, name: &str) -> Result<Answer<TopicSizes>, ClientError> {
        self.read(&format!("/sizes/topics?partitions=true&topic={name}"))
            .await
    }

    /// Returns how far the reassignments have come.
    pub async fn progress(&self) -> Result<Answer<Progress>, ClientError> {
        self.read("/reassignments/progress").await
    }

    /// Like [`Self::progress`], with every move and a linearizable read.
    pub async fn all_progress(&self) -> Result<Answer<Progress>, ClientError> {
        self.read("/reassignments/progress?all=true&consistency=linearizable")
            .await
    }
}
