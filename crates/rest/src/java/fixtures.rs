//! A test fixture with three Java brokers, a metadata image and its change log.

use std::sync::Arc;

use dmq_api::rest::brokers::RegisterBrokerRequest;
use dmq_metadata::fixtures::{apply_next, create_assigned, delete, envelope, session};
use dmq_metadata::{
    Broker, BrokerId, ClusterId, Command, CreateTopic, FeatureLevel, Image, LogIndex,
};
use dmq_runtime::change_buffer::ChangeLog;
use dmq_runtime::ids::new_topic_id;

use crate::routes::brokers::to_register;

pub(super) struct Cluster {
    pub(super) image: Image,
    pub(super) log: ChangeLog,
}

impl Cluster {
    /// Creates a cluster in which brokers 1 to 3 are active. The change log keeps about `kept_rows`
    /// rows.
    pub(super) fn new(kept_rows: usize) -> Self {
        let mut cluster = Self {
            image: Image::new(ClusterId::parse("dmq").unwrap()),
            log: ChangeLog::new(LogIndex(0), kept_rows),
        };
        cluster.commit(Command::SetFeatureLevel(FeatureLevel::MAX));
        for id in 1..=3 {
            let request = RegisterBrokerRequest {
                id: Some(id),
                host: Some("broker.example".to_owned()),
                port: Some(8081),
                ..RegisterBrokerRequest::default()
            };
            cluster.commit(Command::RegisterBroker(to_register(&request).unwrap()));
            cluster.unfence(id);
        }
        cluster
    }

    /// Applies a command that must succeed.
    pub(super) fn commit(&mut self, command: Command) {
        let before = self.image.clone();
        let applied = apply_next(&mut self.image, &envelope(command));
        assert!(applied.outcome.is_ok(), "{:?}", applied.outcome);
        let entries = std::iter::once((self.image.index(), &applied.changes));
        self.log.record(&before, &self.image, entries);
    }

    pub(super) fn create(&mut self, name: &str, partitions: &[&[u32]]) {
        self.commit(Command::CreateTopic(CreateTopic {
            topic_id: new_topic_id(),
            ..create_assigned(name, partitions)
        }));
    }

    pub(super) fn delete(&mut self, name: &str) {
        self.commit(delete(name));
    }

    pub(super) fn broker(&self, id: u32) -> Arc<Broker> {
        Arc::clone(self.image.broker(BrokerId(id)).unwrap())
    }

    pub(super) fn fence(&mut self, ids: &[u32]) {
        let sessions = ids.iter().map(|id| session(&self.image, *id)).collect();
        self.commit(Command::FenceBrokers(sessions));
    }

    pub(super) fn unfence(&mut self, id: u32) {
        self.commit(Command::UnfenceBroker(session(&self.image, id)));
    }
}
