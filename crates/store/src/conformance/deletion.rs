//! Conformance cases for topics whose deletion is delayed.

use dmq_metadata::{
    BrokerId, Command, CreateTopic, DeleteTopic, PurgeTopic, TopicConfigs, TopicId, TopicLayout,
    TopicRef, UndeleteTopic,
};
use uuid::Uuid;

use super::Backend;
use super::controller::{history_of, outage_commands, round_trip, session};
use super::history::History;
use crate::StoreError;

/// Writes topics that are deleted, undeleted and purged, and the events of their deletions.
pub async fn deleted_topics_round_trip(backend: &dyn Backend) -> Result<(), StoreError> {
    round_trip(backend, &deletion_history()).await
}

/// Leaves 11 topics offline, of which one is deleted and another was undeleted, and purges a twelfth.
pub(super) fn deletion_history() -> History {
    let mut commands = outage_commands().expect("valid names");
    let by_id = |id| TopicRef::Id(TopicId(Uuid::from_u128(id)));
    commands.push(Command::UnfenceBroker(session(1)));
    commands.push(Command::CreateTopic(CreateTopic {
        topic_id: TopicId(Uuid::from_u128(2_000)),
        name: "purged".parse().expect("valid name"),
        layout: TopicLayout::Assigned(vec![vec![BrokerId(1)]]),
        configs: TopicConfigs::parse([("retention.ms", "9")]).expect("valid configs"),
    }));
    commands.push(Command::FenceBroker(session(1)));
    commands.extend([1_001, 1_002, 2_000].map(|id| {
        let (topic, delay_ms) = (by_id(id), 60_000);
        Command::DeleteTopic(DeleteTopic { topic, delay_ms })
    }));
    commands.push(Command::UndeleteTopic(UndeleteTopic {
        topic: by_id(1_002),
    }));
    commands.push(Command::PurgeTopic(PurgeTopic {
        topic: by_id(2_000),
    }));
    history_of(commands)
}
