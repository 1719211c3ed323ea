//! A test fixture with three Java brokers, a metadata image and its change log.

use std::sync::Arc;

use dmq_api::rest::brokers::RegisterBrokerRequest;
use dmq_metadata::{
    Broker, BrokerId, BrokerSession, ClusterId, Command, CreateTopic, DeleteTopic, Envelope,
    FeatureLevel, Image, LogIndex, LogTime, Principal, TopicConfigs, TopicLayout, TopicName,
    TopicRef, WallTime, apply,
};
use dmq_runtime::change_buffer::ChangeLog;
use dmq_runtime::ids::{new_request_id, new_topic_id};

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
        let envelope = Envelope {
            request_id: new_request_id(),
            principal: Principal::controller(),
            idempotency: None,
            log_time: LogTime(0),
            wall_clock: WallTime(0),
            seed: 0,
            state_budget: None,
            is_admin: false,
            command,
        };
        let (before, index) = (self.image.clone(), self.image.index().next());
        let applied = apply(&mut self.image, index, &envelope).unwrap();
        assert!(applied.outcome.is_ok(), "{:?}", applied.outcome);
        let entries = std::iter::once((index, &applied.changes));
        self.log.record(&before, &self.image, entries);
    }

    pub(super) fn create(&mut self, name: &str, partitions: &[&[u32]]) {
        let replicas = partitions
            .iter()
            .map(|ids| ids.iter().copied().map(BrokerId).collect());
        self.commit(Command::CreateTopic(CreateTopic {
            name: TopicName::parse(name).unwrap(),
            topic_id: new_topic_id(),
            layout: TopicLayout::Assigned(replicas.collect()),
            configs: TopicConfigs::default(),
        }));
    }

    pub(super) fn delete(&mut self, name: &str) {
        let topic = TopicRef::Name(TopicName::parse(name).unwrap());
        self.commit(Command::DeleteTopic(DeleteTopic { topic }));
    }

    pub(super) fn broker(&self, id: u32) -> Arc<Broker> {
        Arc::clone(self.image.broker(BrokerId(id)).unwrap())
    }

    pub(super) fn fence(&mut self, ids: &[u32]) {
        let sessions = ids.iter().map(|id| self.session(*id)).collect();
        self.commit(Command::FenceBrokers(sessions));
    }

    pub(super) fn unfence(&mut self, id: u32) {
        self.commit(Command::UnfenceBroker(self.session(id)));
    }

    fn session(&self, id: u32) -> BrokerSession {
        BrokerSession {
            broker_id: BrokerId(id),
            epoch: self.broker(id).epoch,
        }
    }
}
