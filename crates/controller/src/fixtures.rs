//! A node for tests, whose commands commit at once.

use std::time::Duration;

use dmq_metadata::fixtures::{Cluster, kafka_broker};
use dmq_metadata::{
    BrokerIncarnation, Command, DirectoryId, Incarnation, MemberId, NodeId, RegisterBroker, Term,
};
use dmq_raft::Role;
use dmq_replica::{MemberIdentity, Status};
use uuid::Uuid;

use crate::LocalState;

pub(crate) struct Node {
    pub(crate) cluster: Cluster,
    pub(crate) status: Status,
    pub(crate) now: Duration,
}

impl Node {
    pub(crate) fn controller(cluster: Cluster) -> Self {
        let identity = MemberIdentity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation::FIRST,
            member: MemberId {
                node: NodeId(1),
                directory: DirectoryId::from_u128(1),
            },
        };
        let mut node = Self {
            cluster,
            status: Status::new(identity),
            now: Duration::ZERO,
        };
        node.status.ready = true;
        node.status.feature_level = node.cluster.image.feature_level();
        node.win_election();
        node
    }

    pub(crate) fn win_election(&mut self) {
        self.status.role = Role::Leader;
        self.status.term = Term(self.status.term.0 + 1);
        self.status.applied.term = self.status.term;
    }

    pub(crate) fn local(&self) -> LocalState<'_> {
        LocalState {
            now: self.now,
            image: &self.cluster.image,
            status: &self.status,
        }
    }

    pub(crate) fn commit_all(&mut self, commands: Vec<Command>) {
        for command in commands {
            self.cluster.expect(command);
        }
    }
}

/// Registers a new process of a fenced Kafka broker, after a crash.
pub(crate) fn restart(cluster: &mut Cluster, id: u32) {
    let run = Uuid::from_u64_pair(1, cluster.image.index().0);
    cluster.expect(Command::RegisterBroker(RegisterBroker {
        incarnation: Some(BrokerIncarnation(run)),
        ..kafka_broker(id)
    }));
}
