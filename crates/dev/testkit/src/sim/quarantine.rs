//! The invariants of quarantines, and the controller's deadlines. They use what is really wrong with
//! each broker, and none of the controller's own assessments.

use std::collections::BTreeMap;

use dmq_ids::Term;
use dmq_metadata::quarantine::{Origin, Quarantine, Stage};
use dmq_metadata::{BrokerId, Command, Image, Partition, PartitionKey, SetQuarantine};

use super::Faults;
use super::brokers::{BUSY, Cluster, Health, LAG_MAX, minimum_isr, new_replicas};
use super::history::Violation;
use super::params::SECOND;

/// How long a sick broker may block writes in a cluster that has no other trouble.
const DETECTION_TIME: u64 = 8 * SECOND;
/// The same for a broker whose process has died.
const CRASH_DETECTION_TIME: u64 = 3 * SECOND;
/// How long other trouble may delay a quarantine after it has ended.
const SETTLING_TIME: u64 = 40 * SECOND;
/// How long the controller may take to notice a change.
const REACTION_TIME: u64 = 5 * SECOND;

fn is_automatic(it: &Quarantine) -> bool {
    (it.origin, it.stage) == (Origin::Automatic, Stage::Quarantined)
}

/// Whether a partition that could spare the broker has too few other replicas that `count`.
fn depends_on(
    image: &Image,
    row: &Partition,
    id: BrokerId,
    count: impl Fn(BrokerId) -> bool,
) -> bool {
    let others = row.replicas.iter().filter(|it| **it != id && count(**it));
    let minimum = minimum_isr(image, row);
    row.is_replica(id) && row.original().len() > minimum && others.count() < minimum
}

/// Checks a command of the detector when it is proposed, because it may be committed much later.
pub(super) fn check_proposal(
    set: &SetQuarantine,
    image: &Image,
    cluster: &Cluster,
    now: u64,
) -> Result<(), Violation> {
    let id = set.broker_id;
    let broker = &cluster.brokers[&id];
    let is_unresponsive = !broker.health.responds() && now >= broker.sick_since + 3 * SECOND;
    let is_healthy = broker.stalled_at.is_none_or(|at| now > at + REACTION_TIME);
    let is_another_stuck = cluster.brokers.iter().any(|(other, it)| {
        let is_stuck = !it.health.fetches_metadata() && now > it.sick_since + REACTION_TIME;
        *other != id && is_stuck && image.is_active(*other) && image.quarantine(*other).is_none()
    });
    // An offline partition has no ISR to catch up with.
    let has_leader = image.partitions_of(BUSY).any(|row| row.leader.is_some());
    let problem = match set.stage {
        Some(Stage::Quarantined) if is_healthy => "blamed a broker that replicates",
        Some(Stage::Quarantined) if is_unresponsive => "did not leave a broker to its session",
        Some(Stage::Quarantined) if is_another_stuck => "acted while several brokers were sick",
        None if has_leader && !image.partitions_of(BUSY).any(|it| it.is_in_sync(id)) => {
            "released a broker that had not caught up"
        }
        _ => return Ok(()),
    };
    Err(format!("the detector {problem}: {set:?}"))
}

/// Checks a committed entry, and counts the automatic changes of stage.
pub(super) fn check_entry(
    command: &Command,
    before: &Image,
    after: &Image,
    faults: &mut Faults,
) -> Result<(), Violation> {
    if after
        .quarantines()
        .filter(|(_, it)| is_automatic(it))
        .count()
        > 1
    {
        return Err(format!("a second broker was quarantined by {command:?}"));
    }
    for broker in after.brokers() {
        let (old, new) = (before.quarantine(broker.id), after.quarantine(broker.id));
        if !is_valid_transition(command, old, new, faults) {
            return Err(format!(
                "a quarantine went from {old:?} to {new:?} by {command:?}"
            ));
        }
    }
    for (old, new) in before
        .partitions()
        .filter_map(|old| Some((old, after.partition(old.topic_id, old.partition_id)?)))
    {
        let is_transfer = matches!(command, Command::TransferLeaders(_));
        faults.safe_moves += u64::from(is_transfer && new.isr != old.isr);
        if let Some(problem) = partition_problem(command, after, old, new) {
            return Err(format!(
                "{problem}: {command:?} turned {old:?} into {new:?}"
            ));
        }
    }
    Ok(())
}

fn is_valid_transition(
    command: &Command,
    old: Option<&Quarantine>,
    new: Option<&Quarantine>,
    faults: &mut Faults,
) -> bool {
    if old.map(|it| (it.stage, it.origin)) == new.map(|it| (it.stage, it.origin)) {
        return true;
    }
    let was_manual = old.is_some_and(|it| it.origin == Origin::Manual);
    let Command::SetQuarantine(set) = command else {
        return matches!(command, Command::RegisterBroker(_)) && !was_manual && new.is_none();
    };
    if set.automatic.is_none() || was_manual {
        return set.automatic.is_none();
    }
    match (old.map(|it| it.stage), new.map(|it| it.stage)) {
        (_, Some(Stage::Quarantined)) if new.map(|it| it.strikes) > old.map(|it| it.strikes) => {
            faults.quarantines += 1;
        }
        (Some(Stage::Quarantined), Some(Stage::Probation)) => faults.probations += 1,
        (Some(Stage::Probation), None) => faults.releases += 1,
        _ => return false,
    }
    true
}

fn partition_problem(
    command: &Command,
    image: &Image,
    old: &Partition,
    new: &Partition,
) -> Option<&'static str> {
    let is_restricted = |id: &BrokerId| image.quarantine(*id).is_some();
    let is_writable = |row: &Partition| row.isr.len() >= minimum_isr(image, row);
    let is_safe = |id: BrokerId| {
        image
            .quarantine(id)
            .is_some_and(|stored| stored.keeps_leaders)
    };
    let is_paused = |row: &Partition| row.leader.is_none() && !row.isr.is_empty();
    if is_paused(new) && (old == new || matches!(command, Command::TransferLeaders(_))) {
        let has_cause = new
            .isr
            .iter()
            .any(|id| is_safe(*id) && image.is_quarantined(*id));
        return (!has_cause).then_some("a pause outlasted its quarantine");
    }
    let is_kept = |id: BrokerId| is_safe(id) && !image.allows_unclean(new.topic_id);
    let has_failed = new.leader.is_none() || new.is_unclean_successor_of(old);
    if let Command::SetQuarantine(set) = command {
        if has_failed && old != new {
            return Some("a quarantine left a partition without a clean leader");
        }
        if old.leader == Some(set.broker_id) && is_kept(set.broker_id) && new.leader != old.leader {
            return Some("a safe quarantine moved a leader without evidence");
        }
        if set.automatic.is_some() && is_writable(old) && !is_writable(new) {
            return Some("an automatic quarantine stopped writes");
        }
    }
    let could_lead = |id: BrokerId| image.is_running(id) && old.has_committed_records(id);
    if has_failed && image.quarantines().any(|(id, _)| could_lead(id)) {
        return Some("a quarantined broker was not elected although only it could lead");
    }
    let leader = image.broker(new.leader?)?;
    let is_removable = !is_kept(leader.id)
        && new.original().len() > minimum_isr(image, new)
        && new.isr.iter().any(|id| image.is_active(*id));
    if leader.appears_fenced() {
        Some("a leader is hidden from clients")
    } else if is_removable && !new.isr.iter().all(|id| image.is_active(*id)) {
        Some("a quarantined broker is in an ISR that can spare it")
    } else if new.leader != old.leader
        && !(is_paused(old) && old.is_in_sync(leader.id))
        && is_restricted(&leader.id)
        && !new.isr.iter().all(is_restricted)
    {
        Some("a broker was elected before it was released")
    } else {
        None
    }
}

/// The time that the controller has had to act.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    term: Option<Term>,
    sick: Option<BrokerId>,
    offset: u64,
    advanced_at: u64,
    /// When the controller was last new, slow, frozen or missing.
    impaired_at: u64,
    /// When the cluster last had trouble other than one sick broker that it could spare.
    troubled_at: u64,
    /// When no automatically quarantined broker was last needed.
    spared_at: u64,
    /// Since when the controller could have known that each copy goes to a full disk.
    overflows: BTreeMap<(PartitionKey, BrokerId), u64>,
}

impl Deadlines {
    /// `term` is `None` unless there is a controller that is able to act.
    pub(super) fn observe_controller(&mut self, term: Option<Term>, image: &Image, now: u64) {
        if image.kafka_offset() != self.offset {
            (self.offset, self.advanced_at) = (image.kafka_offset(), now);
        }
        if term.is_none() || term != self.term || now >= self.advanced_at + SECOND {
            (self.term, self.impaired_at) = (term, now);
        }
    }

    /// Checks that an automatic quarantine ends when another failure makes the broker necessary.
    pub(super) fn check_release(&mut self, image: &Image, now: u64) -> Result<(), Violation> {
        let is_running = |id| image.is_running(id);
        let needed = image.quarantines().find(|(id, it)| {
            let mut online = image.partitions().filter(|row| row.leader.is_some());
            is_automatic(it)
                && is_running(*id)
                && online.any(|row| depends_on(image, row, *id, is_running))
        });
        match needed {
            None => self.spared_at = now,
            Some((id, _)) if now > self.spared_at.max(self.impaired_at) + REACTION_TIME => {
                return Err(format!(
                    "broker {id} stayed quarantined although it was needed"
                ));
            }
            Some(_) => {}
        }
        Ok(())
    }

    /// Checks that a copy to a full disk is reverted in time, if its partition can do without it.
    pub(super) fn check_disks(
        &mut self,
        image: &Image,
        cluster: &Cluster,
        now: u64,
    ) -> Result<(), Violation> {
        let before = std::mem::take(&mut self.overflows);
        for row in image.moving_partitions() {
            let is_revertible = row.original().iter().all(|id| row.is_in_sync(*id));
            for id in new_replicas(row) {
                let is_known = cluster.responds(id) && image.is_running(id);
                if !is_revertible
                    || row.is_in_sync(id)
                    || !is_known
                    || now >= cluster.brokers[&id].full_until
                {
                    continue;
                }
                let since = before.get(&(row.key(), id)).copied().unwrap_or(now);
                if now > since.max(self.impaired_at) + REACTION_TIME {
                    return Err(format!(
                        "a copy to the full disk of broker {id} continued: {row:?}"
                    ));
                }
                self.overflows.insert((row.key(), id), since);
            }
        }
        Ok(())
    }

    /// Checks that a sick leader is quarantined or fenced in time, if nothing else is wrong.
    pub(super) fn check_detection(
        &mut self,
        image: &Image,
        cluster: &Cluster,
        now: u64,
    ) -> Result<(), Violation> {
        let mut sick = cluster
            .brokers
            .iter()
            .filter(|(_, it)| it.health != Health::Well);
        let (first, second) = (sick.next(), sick.next());
        let previous = std::mem::replace(&mut self.sick, first.map(|(id, _)| *id));
        if second.is_some()
            || (previous.is_some() && previous != self.sick)
            || image.active_brokers().len() < cluster.brokers.len()
            || image.topic_by_id(BUSY).is_none()
            || !image
                .partitions_of(BUSY)
                .all(|it| it.has_preferred_leader())
        {
            self.troubled_at = now;
        }
        let Some((&id, broker)) = first else {
            return Ok(());
        };
        let is_needed =
            |row: &Partition| depends_on(image, row, id, |it| row.has_committed_records(it));
        if image.partitions().any(|row| is_needed(row)) {
            self.troubled_at = now;
        }
        let settled_at = self.troubled_at.max(self.impaired_at) + SETTLING_TIME;
        let deadline = settled_at.max(broker.sick_since + DETECTION_TIME);
        let deadline = match (broker.health, cluster.is_reachable) {
            (Health::Down, _) => settled_at.max(broker.sick_since + CRASH_DETECTION_TIME),
            (Health::HungDisk | Health::HungDataDisk | Health::CutOff, true) => deadline,
            // The only evidence is that the ISRs shrink.
            (Health::CutOff, false) => deadline + LAG_MAX + REACTION_TIME,
            _ => return Ok(()),
        };
        if now > deadline {
            return Err(format!(
                "a sick broker was not taken out of service in time: {id}, {broker:?}, {self:?}"
            ));
        }
        Ok(())
    }
}
