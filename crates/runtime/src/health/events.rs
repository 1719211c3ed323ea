//! Derives health events by comparing successive observations of the members and brokers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dmq_api::rest::health::{
    DirectoryEvent, ExplainedEvent, ExplainedEvents, HealthEvent, HealthEventKind as Kind,
    QuarantineEvent, QuorumHealth,
};
use dmq_kafka::client::log_dirs::format_directory_id;
use dmq_metadata::Brokers;
use dmq_metadata::quarantine::{Origin, Quarantine, Stage};
use dmq_settings::quorum::MemberState;

use super::report::Fencing;

/// Number of events retained, which covers a rolling restart of 300 brokers. They take 48 KiB.
const HISTORY_MAX: usize = 1_024;

/// The epoch of each registered broker, and whether it is fenced.
type Sessions = BTreeMap<u32, (u64, bool)>;

/// The recent events, and the observations that the next ones are compared with.
#[derive(Debug, Default)]
pub(super) struct Recorder {
    events: VecDeque<ExplainedEvent>,
    /// Separate, because released clients reject an unknown kind of event.
    directories: VecDeque<DirectoryEvent>,
    quarantines: VecDeque<QuarantineEvent>,
    /// The members that were down in the last verdict.
    down: BTreeSet<u32>,
    /// The members whose last event is `MemberLost`.
    lost: BTreeSet<u32>,
    brokers: Option<Sessions>,
}

impl Recorder {
    /// Records lost and returning members. A member is lost once it is down in two successive
    /// verdicts, because a new controller has briefly heard from no member at all.
    pub(super) fn observe_members(&mut self, verdict: &QuorumHealth, now: i64) {
        if !verdict.from_controller {
            self.down.clear();
            return;
        }
        let members = || verdict.members.iter();
        let down = members().filter(|member| member.state == MemberState::Down.name());
        let down: BTreeSet<u32> = down.map(|member| member.id).collect();
        self.lost.retain(|id| members().any(|it| it.id == *id));
        for id in members().map(|member| member.id) {
            if !down.contains(&id) {
                if self.lost.remove(&id) {
                    self.record(Kind::MemberReturned, id, now);
                }
            } else if self.down.contains(&id) && self.lost.insert(id) {
                self.record(Kind::MemberLost, id, now);
            }
        }
        self.down = down;
    }

    /// Records how the brokers have changed. The first observation only sets the baseline.
    pub(super) fn observe_brokers(&mut self, after: Sessions, now: i64) {
        if let Some(before) = self.brokers.take() {
            for id in before.keys().filter(|id| !after.contains_key(*id)) {
                self.record(Kind::BrokerUnregistered, *id, now);
            }
            for (&id, &(epoch, is_fenced)) in &after {
                let same = before.get(&id).filter(|(old, _)| *old == epoch);
                if same.is_none() {
                    self.record(Kind::BrokerRegistered, id, now);
                }
                // A new registration starts out fenced.
                match (same.is_none_or(|(_, was_fenced)| *was_fenced), is_fenced) {
                    (false, true) => self.record(Kind::BrokerFenced, id, now),
                    (true, false) => self.record(Kind::BrokerUnfenced, id, now),
                    _ => {}
                }
            }
        }
        self.brokers = Some(after);
    }

    /// Records the log directories that brokers no longer have online.
    pub(super) fn observe_directories(&mut self, before: &Brokers, after: &Brokers, now: i64) {
        for broker in after.values() {
            let old = before.get(&broker.id).and_then(|it| it.kafka.as_ref());
            let Some((old, new)) = old.zip(broker.kafka.as_ref()) else {
                continue;
            };
            let known = old.directories.iter();
            for id in known.filter(|id| !new.directories.contains(id)) {
                let (broker, directory) = (broker.id.0, format_directory_id(*id));
                tracing::warn!(broker, directory, "a broker's log directory went offline");
                let mut event = DirectoryEvent::default();
                (event.timestamp, event.broker_id, event.directory_id) = (now, broker, directory);
                push(&mut self.directories, event);
            }
        }
    }

    /// Records the brokers whose quarantine has changed its stage or origin.
    pub(super) fn observe_quarantines(&mut self, before: &Brokers, after: &Brokers, now: i64) {
        let state = |it: &Quarantine| (it.stage, it.origin);
        for broker in after.values() {
            let old = before
                .get(&broker.id)
                .and_then(|it| it.quarantine.as_deref());
            let new = broker.quarantine.as_deref();
            if old.map(state) != new.map(state) {
                let mut event = QuarantineEvent::default();
                (event.timestamp, event.broker_id) = (now, broker.id.0);
                event.stage = stage_name(broker.stage()).into();
                event.message = describe(broker.id.0, new);
                push(&mut self.quarantines, event);
            }
        }
    }

    /// Adds the reason to the last fencing of each broker that is still fenced in that epoch.
    pub(super) fn explain(&mut self, reasons: &[Fencing]) {
        let brokers = self.brokers.as_ref();
        let is_current =
            |it: &&Fencing| brokers.and_then(|all| all.get(&it.broker)) == Some(&(it.epoch, true));
        let current = reasons.iter().filter(is_current);
        let mut reasons: BTreeMap<u32, &String> =
            current.map(|it| (it.broker, &it.reason)).collect();
        for explained in self.events.iter_mut().rev() {
            if explained.event.kind == Kind::BrokerFenced
                && let Some(reason) = reasons.remove(&explained.event.id)
            {
                explained.reason = Some(reason.clone());
            }
        }
    }

    pub(super) fn history(&self) -> ExplainedEvents {
        let mut history = ExplainedEvents::default();
        history.events = self.events.iter().cloned().collect();
        history.offline_directories = self.directories.iter().cloned().collect();
        history.quarantines = self.quarantines.iter().cloned().collect();
        history
    }

    fn record(&mut self, kind: Kind, id: u32, timestamp: i64) {
        let sequence = self.events.back().map_or(0, |last| last.event.sequence) + 1;
        let event = HealthEvent {
            sequence,
            timestamp,
            kind,
            id,
        };
        push(&mut self.events, event.into());
    }
}

fn push<T>(history: &mut VecDeque<T>, event: T) {
    if history.len() == HISTORY_MAX {
        history.pop_front();
    }
    history.push_back(event);
}

pub(crate) fn stage_name(stage: Option<Stage>) -> &'static str {
    match stage {
        Some(Stage::Quarantined) => "QUARANTINED",
        Some(Stage::Probation) => "PROBATION",
        None => "RELEASED",
    }
}

fn describe(broker: u32, quarantine: Option<&Quarantine>) -> String {
    let Some(quarantine) = quarantine else {
        return format!("Broker {broker} was released from quarantine");
    };
    let reason = match quarantine.reason.as_str() {
        "" => "no reason given",
        reason => reason,
    };
    match (quarantine.stage, quarantine.origin) {
        (Stage::Probation, _) => {
            format!("Broker {broker} is on probation, and is released once it has stayed in sync")
        }
        (Stage::Quarantined, Origin::Automatic) => {
            format!("Broker {broker} was quarantined ({reason}); check its disks and network")
        }
        (Stage::Quarantined, Origin::Manual) => format!(
            "Broker {broker} was quarantined by an administrator ({reason}); release it when it is \
             repaired"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::assessment::assess;
    use crate::health::assessment::tests::controller;

    fn recorded(recorder: &Recorder) -> Vec<(Kind, u32)> {
        recorder
            .events
            .iter()
            .map(|it| (it.event.kind, it.event.id))
            .collect()
    }

    #[test]
    fn member_is_lost_once_after_two_verdicts_and_then_returns() {
        let (lost, returned) = ((Kind::MemberLost, 3), (Kind::MemberReturned, 3));
        for (states, expected) in [
            ("Up Down Up Down Behind", vec![]),
            ("Down Unknown Down", vec![]),
            ("Down Down Down Unknown Down Down", vec![lost]),
            (
                "Up Down Down Behind Up Down Down",
                vec![lost, returned, lost],
            ),
            ("Down Down Removed Up", vec![lost]),
        ] {
            let mut recorder = Recorder::default();
            for state in states.split(' ') {
                let mut verdict = assess(&controller(3), &BTreeMap::new()).verdict;
                verdict.from_controller = state != "Unknown";
                state.clone_into(&mut verdict.members[2].state);
                verdict.members.retain(|member| member.state != "Removed");
                recorder.observe_members(&verdict, 0);
            }
            assert_eq!(recorded(&recorder), expected, "{states}");
        }
    }

    #[test]
    fn broker_changes_are_recorded_after_the_first_observation() {
        let mut recorder = Recorder::default();
        let before = [
            (1, (1, false)),
            (2, (2, true)),
            (3, (3, false)),
            (4, (4, true)),
        ];
        recorder.observe_brokers(before.into(), 0);
        let after = [
            (1, (1, true)),
            (2, (2, false)),
            (3, (9, false)),
            (5, (8, true)),
        ];
        recorder.observe_brokers(after.into(), 0);
        recorder.observe_brokers(after.into(), 0);
        assert_eq!(
            recorded(&recorder),
            [
                (Kind::BrokerUnregistered, 4),
                (Kind::BrokerFenced, 1),
                (Kind::BrokerUnfenced, 2),
                (Kind::BrokerRegistered, 3),
                (Kind::BrokerUnfenced, 3),
                (Kind::BrokerRegistered, 5),
            ]
        );
    }

    #[test]
    fn reason_is_added_only_to_the_fencing_that_is_in_effect() {
        let mut recorder = Recorder::default();
        let fencing = |epoch, reason: &str| Fencing {
            broker: 1,
            epoch,
            reason: reason.to_owned(),
        };
        for (is_fenced, told) in [
            (false, fencing(5, "early")),
            (true, fencing(5, "first")),
            (false, fencing(5, "pending")),
            (true, fencing(4, "stale")),
        ] {
            recorder.observe_brokers([(1, (5, is_fenced))].into(), 0);
            recorder.explain(&[told]);
        }
        let events = recorder.history().events;
        let reasons: Vec<_> = events.iter().map(|it| it.reason.as_deref()).collect();
        assert_eq!(reasons, [Some("first"), None, None]);
    }

    #[test]
    fn history_keeps_the_latest_events() {
        let mut recorder = Recorder::default();
        for _ in 0..=HISTORY_MAX {
            recorder.record(Kind::BrokerFenced, 1, 0);
        }
        let events = recorder.history().events;
        assert_eq!((events.len(), events[0].event.sequence), (HISTORY_MAX, 2));
    }
}
