//! Tracks the controller's contact with each Java broker during its term, and decides when to fence
//! and unfence them.
//!
//! A Java replica that leaves an ISR never rejoins it automatically. Brokers that fail together are
//! therefore fenced in one entry and unfenced in one entry, which leaves their ISRs intact.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use dmq_metadata::{Broker, BrokerId, BrokerSession, Command, Image, LogIndex};

/// Brokers are considered to have failed together if their last contacts are at most this far apart
/// (two probe intervals).
const SIMULTANEOUS_FAILURE_WINDOW: Duration = Duration::from_secs(2);
/// How long a returning broker waits for the other ISR members of its offline partitions.
const RETURN_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of all Java brokers during one controller term.
pub(super) struct Contacts {
    term_start: Instant,
    brokers: BTreeMap<BrokerId, Contact>,
}

/// The controller's view of one Java broker.
#[derive(Clone, Copy, Default)]
pub(super) struct Contact {
    /// Incremented on every reset, so that the result of an earlier push can be ignored.
    pub(super) generation: u64,
    /// The last version that the broker acknowledged, or `None` if its metadata state is unknown.
    pub(super) acknowledged: Option<LogIndex>,
    /// Whether the last push failed.
    pub(super) is_failing: bool,
    /// Whether pushes have started to fail and no heartbeat has arrived since.
    is_down: bool,
    heard_at: Option<Instant>,
    waiting_since: Option<Instant>,
}

/// What to do with a heartbeat.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Treat it like the heartbeat of any other broker.
    Ordinary,
    /// Keep the broker fenced, because other ISR members may still return.
    Wait,
    /// Unfence these brokers in one entry.
    Unfence(Vec<BrokerSession>),
}

impl Contacts {
    pub(super) fn new(term_start: Instant) -> Self {
        Self {
            term_start,
            brokers: BTreeMap::new(),
        }
    }

    pub(super) fn get(&self, id: BrokerId) -> Contact {
        self.brokers.get(&id).copied().unwrap_or_default()
    }

    /// Returns the broker's last acknowledged version, unless pushes to it are failing.
    pub(super) fn version(&self, id: BrokerId) -> Option<LogIndex> {
        let contact = self.get(id);
        contact.acknowledged.filter(|_| !contact.is_failing)
    }

    /// Forgets the state of a broker that restarted, or whose entry in `services.json` changed.
    pub(super) fn reset(&mut self, id: BrokerId) {
        if let Some(contact) = self.brokers.get_mut(&id) {
            *contact = Contact {
                generation: contact.generation + 1,
                heard_at: contact.heard_at,
                ..Contact::default()
            };
        }
    }

    /// Returns the broker's state, unless it has been reset since `generation`.
    pub(super) fn current(&mut self, id: BrokerId, generation: u64) -> Option<&mut Contact> {
        let contact = self.brokers.entry(id).or_default();
        (contact.generation == generation).then_some(contact)
    }

    /// Returns the commands that end the session of a broker that restarted while it was unfenced.
    ///
    /// Other brokers may also be down, even though their sessions have not expired yet. Those that
    /// failed earlier are fenced first, because they may have missed writes. Those that failed at
    /// the same time are fenced in the same entry.
    pub(super) fn fence_restarted(&self, image: &Image, restarted: &Broker) -> Vec<Command> {
        if restarted.fenced {
            return Vec::new();
        }
        let heard_at = |id| self.get(id).heard_at.unwrap_or(self.term_start);
        let failed_at = heard_at(restarted.id);
        let (mut earlier, mut together) = (Vec::new(), vec![session(restarted)]);
        for (id, contact) in &self.brokers {
            let is_lost = |other: &&Broker| contact.is_down && !other.fenced && *id != restarted.id;
            let Some(other) = java_broker(image, *id).filter(is_lost) else {
                continue;
            };
            if heard_at(*id) + SIMULTANEOUS_FAILURE_WINDOW < failed_at {
                earlier.push(session(other));
            } else if heard_at(*id) <= failed_at + SIMULTANEOUS_FAILURE_WINDOW {
                together.push(session(other));
            }
        }
        let groups = [earlier, together].into_iter();
        let groups = groups.filter(|group| !group.is_empty());
        groups.map(Command::FenceBrokers).collect()
    }

    /// Records a heartbeat, or a response to a push, and decides whether it unfences the broker.
    pub(super) fn heard(&mut self, image: &Image, broker: &Broker, now: Instant) -> Verdict {
        let must_wait = broker.fenced && awaited(image, &[broker.id]).len() > 1;
        let contact = self.brokers.entry(broker.id).or_default();
        contact.waiting_since = must_wait.then_some(contact.waiting(now).unwrap_or(now));
        contact.heard_at = Some(now);
        contact.is_down = false;
        if !must_wait {
            return Verdict::Ordinary;
        }
        let (mut waiting, mut has_timed_out) = (Vec::new(), false);
        for (id, contact) in &self.brokers {
            if let Some(since) = contact.waiting(now)
                && let Some(other) = java_broker(image, *id)
                && other.fenced
            {
                waiting.push(session(other));
                has_timed_out |= now.duration_since(since) >= RETURN_TIMEOUT;
            }
        }
        let ids: Vec<BrokerId> = waiting.iter().map(|session| session.broker_id).collect();
        if !has_timed_out && awaited(image, &ids).iter().any(|id| !ids.contains(id)) {
            return Verdict::Wait;
        }
        for contact in self.brokers.values_mut() {
            contact.waiting_since = None;
        }
        Verdict::Unfence(waiting)
    }
}

impl Contact {
    pub(super) fn push_succeeded(&mut self, version: LogIndex) {
        self.acknowledged = Some(version);
        self.is_failing = false;
    }

    /// Records a failed push. Only the first failure marks the broker as down, because a broker
    /// that keeps sending heartbeats is alive even if no push reaches it.
    pub(super) fn push_failed(&mut self) {
        self.is_down |= !self.is_failing;
        self.is_failing = true;
    }

    /// Returns when the broker started waiting, unless it has become unresponsive again.
    fn waiting(&self, now: Instant) -> Option<Instant> {
        let is_recent = |heard_at| now.duration_since(heard_at) < RETURN_TIMEOUT;
        self.waiting_since
            .filter(|_| self.heard_at.is_some_and(is_recent))
    }
}

/// Returns the broker if it is a Java broker, which is recognised by its lack of an incarnation ID.
pub(super) fn java_broker(image: &Image, id: BrokerId) -> Option<&Broker> {
    let broker = image.broker(id)?;
    broker.incarnation.is_none().then_some(broker.as_ref())
}

/// Returns the Java brokers that share the ISR of an offline partition with any of `brokers`,
/// including those brokers themselves.
fn awaited(image: &Image, brokers: &[BrokerId]) -> BTreeSet<BrokerId> {
    let offline = image.offline_partitions_on_any(brokers).into_iter();
    offline
        .filter(|row| brokers.iter().any(|id| row.is_in_sync(*id)))
        .flat_map(|row| row.isr.iter().copied())
        .filter(|id| java_broker(image, *id).is_some())
        .collect()
}

fn session(broker: &Broker) -> BrokerSession {
    BrokerSession {
        broker_id: broker.id,
        epoch: broker.epoch,
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::Cluster;
    use super::*;

    /// A cluster and its controller's contact state. Times are in seconds since the start of the
    /// term.
    struct Controller {
        cluster: Cluster,
        contacts: Contacts,
    }

    impl Controller {
        fn with_partitions(partitions: &[&[u32]]) -> Self {
            let mut cluster = Cluster::new(1000);
            for (number, replicas) in partitions.iter().enumerate() {
                cluster.create(&format!("topic{number}"), &[*replicas]);
            }
            let contacts = Contacts::new(Instant::now());
            Self { cluster, contacts }
        }

        fn hear(&mut self, id: u32, at: u64) {
            let now = self.contacts.term_start + Duration::from_secs(at);
            let broker = self.cluster.broker(id);
            match self.contacts.heard(&self.cluster.image, &broker, now) {
                Verdict::Ordinary => self.cluster.unfence(id),
                Verdict::Wait => {}
                Verdict::Unfence(all) => self.cluster.commit(Command::UnfenceBrokers(all)),
            }
        }

        fn fail_push(&mut self, id: u32) {
            let contact = self.contacts.brokers.entry(BrokerId(id)).or_default();
            contact.push_failed();
        }

        fn crash(&mut self, id: u32, at: u64) {
            self.hear(id, at);
            self.fail_push(id);
        }

        fn register(&mut self, id: u32) {
            let broker = self.cluster.broker(id);
            for command in self.contacts.fence_restarted(&self.cluster.image, &broker) {
                self.cluster.commit(command);
            }
            self.contacts.reset(broker.id);
        }

        /// Returns the leader and the ISR of a partition.
        fn state(&self, number: usize) -> (Option<u32>, Vec<u32>) {
            let image = &self.cluster.image;
            let topic = image.topics_by_name(None).nth(number).unwrap();
            let row = image.partitions_of(topic.id).next().unwrap();
            let isr = row.isr.iter().map(|id| id.0).collect();
            (row.leader.map(|id| id.0), isr)
        }
    }

    #[test]
    fn restarted_broker_leaves_every_isr_that_has_another_member() {
        let mut controller = Controller::with_partitions(&[&[1, 2, 3], &[2, 1], &[1]]);
        controller.crash(1, 0);
        controller.register(1);
        assert_eq!(controller.state(2), (None, vec![1]));
        controller.hear(1, 10);
        assert_eq!(controller.state(0), (Some(2), vec![2, 3]));
        assert_eq!(controller.state(1), (Some(2), vec![2]));
        assert_eq!(controller.state(2), (Some(1), vec![1]));
    }

    #[test]
    fn isr_keeps_the_last_brokers_to_fail_regardless_of_restart_order() {
        let cases = [
            ([20, 21, 20], vec![1, 2, 3]),
            ([10, 20, 21], vec![2, 3]),
            ([20, 10, 15], vec![1]),
        ];
        for (crashes, isr) in cases {
            for order in [[1, 2, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
                let mut controller = Controller::with_partitions(&[&[1, 2, 3]]);
                for (id, at) in (1..).zip(crashes) {
                    controller.crash(id, at);
                }
                for (id, at) in order.into_iter().zip([25, 30, 35]) {
                    controller.register(id);
                    controller.hear(id, at);
                }
                let expected = (Some(isr[0]), isr.clone());
                assert_eq!(controller.state(0), expected, "{crashes:?} {order:?}");
            }
        }
    }

    #[test]
    fn heartbeating_broker_is_not_down_even_if_pushes_fail() {
        let mut controller = Controller::with_partitions(&[&[1, 2]]);
        controller.fail_push(2);
        controller.hear(2, 1);
        controller.fail_push(2);
        controller.crash(1, 1);
        controller.register(1);
        assert_eq!(controller.state(0), (Some(2), vec![2]));
    }

    #[test]
    fn election_stops_waiting_for_missing_isr_members_after_a_timeout() {
        let mut controller = Controller::with_partitions(&[&[1, 2, 3]]);
        controller.cluster.fence(&[1, 2, 3]);
        for (id, at) in [(2, 100), (3, 105), (2, 110), (3, 114)] {
            controller.hear(id, at);
            assert_eq!(controller.state(0), (None, vec![1, 2, 3]));
        }
        controller.hear(3, 115);
        assert_eq!(controller.state(0), (Some(2), vec![2, 3]));
    }

    #[test]
    fn brokers_stay_fenced_until_the_isrs_of_all_their_partitions_are_back() {
        let mut controller = Controller::with_partitions(&[&[1, 2], &[2, 3]]);
        controller.cluster.fence(&[1, 2, 3]);
        for id in [2, 1, 3] {
            assert_eq!(controller.state(0), (None, vec![1, 2]));
            controller.hear(id, 100);
        }
        assert_eq!(controller.state(0), (Some(1), vec![1, 2]));
        assert_eq!(controller.state(1), (Some(2), vec![2, 3]));
    }

    #[test]
    fn broker_that_fails_again_while_waiting_is_not_unfenced() {
        let mut controller = Controller::with_partitions(&[&[1, 2]]);
        controller.cluster.fence(&[1, 2]);
        for (id, at) in [(1, 100), (2, 200), (2, 210), (2, 215)] {
            controller.hear(id, at);
        }
        assert_eq!(controller.state(0), (Some(2), vec![2]));
        assert!(controller.cluster.broker(1).fenced);
    }

    #[test]
    fn push_result_from_before_a_restart_is_ignored() {
        let (mut contacts, id) = (Contacts::new(Instant::now()), BrokerId(1));
        contacts.current(id, 0).unwrap().push_succeeded(LogIndex(7));
        assert_eq!(contacts.version(id), Some(LogIndex(7)));
        contacts.reset(id);
        assert!(contacts.current(id, 0).is_none());
        assert_eq!(contacts.version(id), None);
    }
}
