//! Lists every row of the image, for snapshots, hashes and databases.

use super::Image;
use crate::rows::changes::Change;
use crate::rows::row::Row;

impl Image {
    /// Returns the changes that rebuild these rows from an empty image, ordered by kind and key.
    pub fn as_changes(&self) -> impl Iterator<Item = Change> {
        let topics = self.topics().cloned().map(Change::PutTopic);
        topics
            .chain(self.partitions().cloned().map(Change::PutPartition))
            .chain(self.brokers().cloned().map(Change::PutBroker))
            .chain(self.dedup_entries().cloned().map(Change::PutDedup))
            .chain(self.properties().cloned().map(Change::PutProperty))
            .chain(self.groups().cloned().map(Change::PutGroup))
            .chain(self.history.range(..).cloned().map(Change::PutEvent))
    }

    /// Iterates over all rows, ordered by kind and key.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        std::iter::once(Row::Settings(&self.settings))
            .chain(self.topics.values().map(|topic| Row::Topic(topic)))
            .chain(
                self.partitions
                    .values()
                    .map(|partition| Row::Partition(partition)),
            )
            .chain(self.brokers.values().map(|broker| Row::Broker(broker)))
            .chain(self.dedup.values().map(|entry| Row::Dedup(entry)))
            .chain(self.properties().map(|property| Row::Property(property)))
            .chain(self.groups().map(|group| Row::Group(group)))
            .chain(self.history.range(..).map(|event| Row::Event(event)))
    }
}
