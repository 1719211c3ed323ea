//! The response to `GET /quorum/health/events`, which predates the event history. It has what this
//! node has seen since it started, at any feature level.

use std::collections::VecDeque;

use dmq_api::rest::health::{
    DirectoryEvent, ExplainedEvent, ExplainedEvents, HealthEvent, HealthEventKind as Kind,
    QuarantineEvent,
};
use dmq_api::rest::jobs::MoveEvent;
use dmq_metadata::events::{Action, EventKind, EventSubject};
use dmq_metadata::moves::JobId;
use dmq_metadata::quarantine::Stage;
use dmq_metadata::{Principal, Scope};

use super::lost_members::MemberChange;
use super::stage_name;
use crate::ids::now;

/// Number of events retained, which covers a rolling restart of 300 brokers. They take 48 KiB.
const HISTORY_MAX: usize = 1_024;
const MOVES_MAX: usize = 100;

#[derive(Debug, Default)]
pub(super) struct Recorder {
    events: VecDeque<ExplainedEvent>,
    /// Separate, because released clients reject an unknown kind of event.
    directories: VecDeque<DirectoryEvent>,
    quarantines: VecDeque<QuarantineEvent>,
}

impl Recorder {
    pub(super) fn observe_member(&mut self, change: MemberChange, time: i64) {
        match change {
            MemberChange::Lost(id) => self.record(Kind::MemberLost, id, time, None),
            MemberChange::Returned(id) => self.record(Kind::MemberReturned, id, time, None),
        }
    }

    /// Records an action if it concerns the health of a broker.
    pub(super) fn observe(&mut self, action: &Action, time: i64) {
        let EventSubject::Scope(Scope::Broker(Some(broker))) = action.subject else {
            return;
        };
        let id = broker.0;
        match action.kind {
            EventKind::BrokerRegistered => self.record(Kind::BrokerRegistered, id, time, None),
            EventKind::BrokerUnregistered => self.record(Kind::BrokerUnregistered, id, time, None),
            EventKind::BrokerUnfenced => self.record(Kind::BrokerUnfenced, id, time, None),
            EventKind::BrokerFenced => {
                let reason = Some(action.evidence.clone()).filter(|it| !it.is_empty());
                self.record(Kind::BrokerFenced, id, time, reason);
            }
            EventKind::DirectoryFailed => {
                let directory = action.evidence.clone();
                let mut event = DirectoryEvent::default();
                (event.timestamp, event.broker_id, event.directory_id) = (time, id, directory);
                push(&mut self.directories, event);
            }
            EventKind::BrokerQuarantined => {
                self.record_stage(id, Some(Stage::Quarantined), action, time);
            }
            EventKind::BrokerOnProbation => {
                self.record_stage(id, Some(Stage::Probation), action, time);
            }
            EventKind::BrokerReleased => self.record_stage(id, None, action, time),
            _ => {}
        }
    }

    fn record_stage(&mut self, broker: u32, stage: Option<Stage>, action: &Action, time: i64) {
        let mut event = QuarantineEvent::default();
        (event.timestamp, event.broker_id) = (time, broker);
        event.stage = stage_name(stage).into();
        event.message = describe(broker, stage, action);
        push(&mut self.quarantines, event);
    }

    pub(super) fn history(&self) -> ExplainedEvents {
        let mut history = ExplainedEvents::default();
        history.events = self.events.iter().cloned().collect();
        history.offline_directories = self.directories.iter().cloned().collect();
        history.quarantines = self.quarantines.iter().cloned().collect();
        history
    }

    fn record(&mut self, kind: Kind, id: u32, timestamp: i64, reason: Option<String>) {
        let sequence = self.events.back().map_or(0, |last| last.event.sequence) + 1;
        let event = HealthEvent {
            sequence,
            timestamp,
            kind,
            id,
        };
        let mut explained = ExplainedEvent::from(event);
        explained.reason = reason;
        push(&mut self.events, explained);
    }
}

/// The latest reverts and failures of moves.
#[derive(Debug, Default)]
pub(crate) struct MoveEvents(VecDeque<MoveEvent>);

impl MoveEvents {
    pub(crate) fn record(&mut self, job: Option<JobId>, message: String) {
        let mut event = MoveEvent::default();
        event.timestamp = now().0;
        event.job_id = job.map(|id| id.0);
        event.message = message;
        if self.0.len() == MOVES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(event);
    }

    /// Returns them oldest first.
    pub(crate) fn to_vec(&self) -> Vec<MoveEvent> {
        self.0.iter().cloned().collect()
    }
}

fn push<T>(history: &mut VecDeque<T>, event: T) {
    if history.len() == HISTORY_MAX {
        history.pop_front();
    }
    history.push_back(event);
}

fn describe(broker: u32, stage: Option<Stage>, action: &Action) -> String {
    let reason = match action.evidence.as_str() {
        "" => "no reason given",
        reason => reason,
    };
    match stage {
        None => format!("Broker {broker} was released from quarantine"),
        Some(Stage::Probation) => {
            format!("Broker {broker} is on probation, and is released once it has stayed in sync")
        }
        Some(Stage::Quarantined) if action.actor == Principal::controller() => {
            format!("Broker {broker} was quarantined ({reason}); check its disks and network")
        }
        Some(Stage::Quarantined) => format!(
            "Broker {broker} was quarantined by an administrator ({reason}); release it when it is \
             repaired"
        ),
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::events::Evidence;
    use dmq_metadata::fixtures::{Cluster, cordon, register};
    use dmq_metadata::{BrokerId, Command};

    use super::*;

    fn recorded(recorder: &Recorder) -> Vec<(Kind, u32)> {
        recorder
            .events
            .iter()
            .map(|it| (it.event.kind, it.event.id))
            .collect()
    }

    #[test]
    fn brokers_actions_are_translated_with_the_reason_of_a_fence() {
        let mut cluster = Cluster::with_brokers(1);
        let mut fence = cluster.envelope(Command::FenceBroker(cluster.session(1)));
        fence.evidence.push(Evidence {
            subject: EventSubject::broker(BrokerId(1)),
            text: "CRASHED".to_owned(),
        });
        let others = [register(2), cordon(2, true)].map(|it| cluster.envelope(it));
        let mut recorder = Recorder::default();
        for envelope in others.iter().chain([&fence]) {
            for action in cluster.apply(envelope).actions.actions {
                recorder.observe(&action, 0);
            }
        }
        let expected = [(Kind::BrokerRegistered, 2), (Kind::BrokerFenced, 1)];
        assert_eq!(recorded(&recorder), expected);
        assert_eq!(recorder.events[1].reason.as_deref(), Some("CRASHED"));
    }

    #[test]
    fn history_keeps_the_latest_events() {
        let mut recorder = Recorder::default();
        for _ in 0..=HISTORY_MAX {
            recorder.record(Kind::BrokerFenced, 1, 0, None);
        }
        let events = recorder.history().events;
        assert_eq!((events.len(), events[0].event.sequence), (HISTORY_MAX, 2));
    }
}
