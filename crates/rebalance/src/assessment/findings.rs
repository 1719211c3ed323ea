//! The totals, warnings and checks of a plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_metadata::BrokerId;
use dmq_metadata::moves::{CheckKind, GoalKind};

use super::planner::{Planner, target};
use super::{AssessedBroker, AssessedMove, Assessment};
use crate::jobs::draft::{counted, name};
use crate::{Move, Plan, SkipReason};

/// The most partitions that a message lists by name.
const NAMED_MAX: usize = 5;
/// A rebalance has a check if the fullest disk grows by `RISE_PERCENT` to beyond `FULL_PERCENT`.
const RISE_PERCENT: u64 = 10;
const FULL_PERCENT: u64 = 50;

type Check = (CheckKind, String);

impl Planner<'_> {
    pub(super) fn describe(&self, plan: Plan) -> Assessment {
        let (trial, unknown) = (self.play(&plan.moves, false), self.sizes.unknown_reason());
        let brokers = plan.brokers.iter().map(|change| {
            let id = BrokerId(change.id);
            let is_known = change.after.unmeasured <= change.before.unmeasured;
            AssessedBroker {
                change: *change,
                percent: trial.outlook.percent(id).filter(|_| is_known),
                fullest: trial.outlook.fullest(id).filter(|_| is_known),
            }
        });
        let brokers: Vec<AssessedBroker> = brokers.collect();
        let is_unmeasured =
            |at: &usize| unknown.is_none() && self.cluster.rows[*at].bytes.is_none();
        let unmeasured: Vec<usize> = (0..self.partitions.len()).filter(is_unmeasured).collect();
        let (mut warnings, reasons) = self.warnings(&plan, &unmeasured);
        warnings.extend(self.disk_warnings(&plan, &brokers));
        let mut checks: Vec<Check> = self.check_replicas(&plan).into_iter().collect();
        checks.extend(self.check_racks(&plan));
        checks.extend(self.check_unknown(&plan));
        checks.extend(self.check_fullest(&brokers));
        let overfilled = trial.overfilled.values();
        checks.extend(overfilled.map(|it| {
            (
                CheckKind::DiskLimit,
                format!("{it}, so moves to it will wait for space"),
            )
        }));
        let mut sizes = plan.moves.iter().map(|it| it.bytes);
        let bytes = sizes.try_fold(0, |sum: u64, it| Some(sum.saturating_add(it?)));
        let lacking = (bytes.is_none() || self.only_counts(&plan))
            .then(|| format!("no broker has reported {}", self.list(&unmeasured)));
        let moves = plan.moves.into_iter().map(|step| AssessedMove {
            partition: Arc::clone(self.partitions[step.partition]),
            to: target(&step),
            bytes: step.bytes.filter(|_| unknown.is_none()),
        });
        Assessment {
            moves: moves.collect(),
            brokers,
            skipped: plan.skipped.len() as u64,
            skip_reasons: warnings[..reasons].to_vec(),
            warnings,
            checks,
            bytes: bytes.filter(|_| unknown.is_none()),
            unknown_reason: unknown.map(str::to_owned).or(lacking),
            ..Assessment::default()
        }
    }

    /// Also returns how many of them, from the first, are about skipped partitions.
    fn warnings(&self, plan: &Plan, unmeasured: &[usize]) -> (Vec<String>, usize) {
        let mut skipped = BTreeMap::<SkipReason, Vec<usize>>::new();
        for row in &plan.skipped {
            skipped.entry(row.reason).or_default().push(row.partition);
        }
        let mut warnings = Vec::new();
        let mut warn = |partitions: &[usize], text: &str| {
            if !partitions.is_empty() {
                warnings.push(format!("{} {text}", self.list(partitions)));
            }
        };
        for (reason, partitions) in &skipped {
            let mut text = format!("cannot move, because {reason}");
            if *reason == SkipReason::NoRoom {
                text = format!("{text}. {}", self.describe_limit());
            }
            warn(partitions, &text);
        }
        warn(
            &plan.repaired,
            "will move first, to give up a replica in an offline log directory",
        );
        warn(
            &plan.waiting,
            "will keep a replica on an offline broker, and may not finish moving until it returns",
        );
        let lowers = |it: &Move| {
            self.min_isr
                .lowers(self.partitions[it.partition], &target(it))
        };
        warn(
            &moved(plan, lowers),
            "would reject writes with acks=all while being copied, because min.insync.replicas \
             exceeds the number of replicas; a move job therefore lowers it for the whole topic \
             until the copy ends",
        );
        warn(
            unmeasured,
            "will count as empty, because no broker has reported a size",
        );
        let moving = self.image.counts().moving_partitions;
        if moving > 0 && self.request.is_first && !self.is(GoalKind::File) {
            warnings.push(format!(
                "the plan assumes that the {moving} reassignment(s) in progress will complete"
            ));
        }
        warnings.extend(self.deletion_warning());
        (warnings, skipped.len())
    }

    fn deletion_warning(&self) -> Option<String> {
        let brokers = self
            .is(GoalKind::Drain)
            .then_some(&self.request.goal.brokers)?;
        let mut topics = self.image.deleted_topics_needing(brokers);
        let first = &topics.next()?.name;
        let others = Some(topics.count()).filter(|count| *count > 0);
        let others = others.map_or_default(|count| format!(" and {count} more"));
        Some(format!(
            "the drain leaves behind the last copy of the deleted topic {first}{others}; keep the \
             disks until the purge, or undelete first"
        ))
    }

    fn disk_warnings(&self, plan: &Plan, brokers: &[AssessedBroker]) -> Vec<String> {
        let (mut warnings, max_percent) = (Vec::new(), u64::from(self.request.max_disk_percent));
        if let Some(id) = plan.full_broker {
            let remedy = if plan.moves.is_empty() {
                "free some"
            } else {
                "rebalance again if these moves free some"
            };
            warnings.push(format!(
                "the brokers will stay uneven, because broker {id} has too little disk space; \
                 {remedy}, or add a broker. {}",
                self.describe_limit()
            ));
        }
        let over = percents(brokers).filter(|(percent, _)| *percent > max_percent);
        let over: Vec<String> = over
            .map(|(percent, id)| format!("{id} ({percent}%)"))
            .collect();
        if !over.is_empty() {
            warnings.push(format!(
                "after the plan, a disk of these brokers will be more than {max_percent}% full: {}",
                over.join(", ")
            ));
        }
        if !self.reserving.is_empty()
            && self.sizes.unknown_reason().is_none()
            && !self.request.goal.only_reorders()
        {
            let jobs = self.reserving.iter();
            let jobs =
                jobs.map(|it| format!("job {} ({})", it.id, it.state.as_str().to_lowercase()));
            let jobs = jobs.collect::<Vec<_>>().join(", ");
            warnings.push(format!(
                "disk space is reserved for the pending moves of {jobs}"
            ));
        }
        warnings
    }

    fn describe_limit(&self) -> String {
        format!(
            "Plans fill a log directory up to {}%, and Kafka picks the one with the fewest \
             partitions. To change the limit, set --max-disk-percent or maxDiskPercent, where 100 \
             means no limit",
            self.request.max_disk_percent
        )
    }

    /// A lower factor is intended for a topic that is named. A pattern that is meant to raise the
    /// factor may also match a topic that has a higher one.
    fn check_replicas(&self, plan: &Plan) -> Option<Check> {
        let shrinks = |it: &Move| it.replicas.len() < self.before(it).len();
        if !self.is(GoalKind::ReplicationFactor) {
            let text = self.loss(plan, "have fewer replicas", shrinks)?;
            return Some((CheckKind::FewerReplicas, text));
        }
        let (goal, shrinking) = (&self.request.goal, moved(plan, shrinks));
        let pattern = goal.topics.iter().find(|it| it.contains('*'))?;
        let topics: BTreeSet<&str> = shrinking.iter().map(|it| self.topic(*it)).collect();
        let (first, count) = (topics.first()?, counted(topics.len() as u64, "topic"));
        let text = format!("'{pattern}' lowers the replication factor of {count}, such as {first}");
        Some((CheckKind::FewerReplicas, text))
    }

    fn check_racks(&self, plan: &Plan) -> Vec<Check> {
        // The solver gives the brokers without a rack one of their own, but they could be in any.
        let spread = |replicas: &[u32]| {
            let known = replicas
                .iter()
                .filter_map(|id| self.image.broker(BrokerId(*id))?.rack.as_ref());
            known.collect::<BTreeSet<_>>().len().max(1)
        };
        let narrows = |it: &Move| {
            plan.fewer_racks.binary_search(&it.partition).is_ok()
                || spread(&it.replicas) < spread(self.before(it)).min(it.replicas.len())
        };
        let mut checks = Vec::new();
        if let Some(mut text) = self.loss(plan, "span fewer racks", narrows) {
            if self.is(GoalKind::Drain) {
                text.push_str(", because no other rack has a broker that accepts the replica");
            }
            checks.push((CheckKind::FewerRacks, text));
        }
        if !plan.mixed_racks.is_empty() {
            let rackless = self.image.brokers().filter(|it| it.rack.is_none());
            let ids: Vec<String> = rackless.map(|broker| broker.id.to_string()).collect();
            let text = format!(
                "{} will get a replica on a broker that takes more than its share, because the \
                 brokers without a rack ({}) count as a rack of their own; set broker.rack on \
                 every broker",
                self.list(&plan.mixed_racks),
                ids.join(", ")
            );
            checks.push((CheckKind::MixedRacks, text));
        }
        checks
    }

    /// Describes the moves that have an effect, with the shortest target as an example.
    fn loss(&self, plan: &Plan, effect: &str, has_it: impl Fn(&Move) -> bool) -> Option<String> {
        let found = plan.moves.iter().filter(|it| has_it(it));
        let worst = found.min_by_key(|it| it.replicas.len())?;
        let (all, name) = (self.list(&moved(plan, has_it)), self.name(worst.partition));
        let (from, to) = (self.before(worst), &worst.replicas);
        Some(format!(
            "{all} will {effect}; {name} goes from {from:?} to {to:?}"
        ))
    }

    /// Describes how a plan may overfill a disk although sizes are collected.
    fn check_unknown(&self, plan: &Plan) -> Vec<Check> {
        let receivers = || plan.brokers.iter().filter(|change| change.receives);
        let needs_sizes = self.is(GoalKind::Rebalance) || receivers().next().is_some();
        if !self.sizes.is_collected || !needs_sizes {
            return Vec::new();
        }
        if let Some(reason) = self.sizes.unknown_reason() {
            let text = "the plan only counts replicas and may fill a disk";
            let text = format!("{text}, because sizes are unknown: {reason}");
            return vec![(CheckKind::UnknownSizes, text)];
        }
        let (mut checks, blind) = (Vec::new(), moved(plan, |it| it.bytes.is_none()));
        if self.only_counts(plan) {
            let text = "the plan does not even out disk usage, because too many sizes are unknown";
            checks.push((CheckKind::UnknownSizes, text.to_owned()));
        } else if !blind.is_empty() {
            let text = format!(
                "the size of {} is unknown, so a copy may fill a disk",
                self.list(&blind)
            );
            checks.push((CheckKind::UnknownSizes, text));
        }
        for id in receivers().map(|change| BrokerId(change.id)) {
            let space = self.sizes.broker(id).and_then(|report| report.space);
            let (state, cause) = match (space, self.sizes.error(id)) {
                (Some(_), None) => continue,
                (Some(_), Some(error)) => ("may have shrunk since its last report", error),
                (None, error) => ("is unknown", error.unwrap_or("it has not reported any")),
            };
            let text =
                format!("broker {id} gets replicas although its free disk space {state}: {cause}");
            checks.push((CheckKind::UnknownFreeSpace, text));
        }
        checks
    }

    /// A rebalance evens out bytes, which fills the smaller disks if capacities differ.
    fn check_fullest(&self, brokers: &[AssessedBroker]) -> Option<Check> {
        let (after, id) = percents(brokers)
            .max()
            .filter(|_| self.is(GoalKind::Rebalance))?;
        let (outlook, ids) = (self.play(&[], false).outlook, self.sizes.reports.keys());
        let (before, _) = ids.filter_map(|id| outlook.fullest(*id)).max()?;
        let text = format!(
            "a disk of broker {id} will be {after}% full, although none is more than {before}% \
             full now, because a rebalance evens out bytes and not percentages; lower \
             --max-disk-percent to spare the smaller disks"
        );
        let rises = after > FULL_PERCENT && after.saturating_sub(before) >= RISE_PERCENT;
        rises.then_some((CheckKind::FullerDisk, text))
    }

    fn is(&self, kind: GoalKind) -> bool {
        self.request.goal.kind == kind
    }

    /// Whether the solver had to choose brokers by their numbers of replicas.
    fn only_counts(&self, plan: &Plan) -> bool {
        !plan.evens_bytes && !self.is(GoalKind::File)
    }

    fn before(&self, step: &Move) -> &[u32] {
        self.cluster.replicas.get(step.partition)
    }

    fn topic(&self, number: usize) -> &str {
        let topic = self.image.topic_by_id(self.partitions[number].topic_id);
        topic.map_or("", |it| it.name.as_str())
    }

    pub(super) fn name(&self, number: usize) -> String {
        name(self.image, self.partitions[number].key())
    }

    /// Counts the partitions and names the first few.
    fn list(&self, numbers: &[usize]) -> String {
        let first = numbers.iter().take(NAMED_MAX);
        let names: Vec<String> = first.map(|number| self.name(*number)).collect();
        let (count, names) = (numbers.len(), names.join(", "));
        match count.saturating_sub(NAMED_MAX) {
            _ if count == 1 => format!("partition {names}"),
            0 => format!("{count} partitions ({names})"),
            more => format!("{count} partitions ({names} and {more} more)"),
        }
    }
}

/// Returns the partitions of the matching moves.
fn moved(plan: &Plan, is_match: impl Fn(&Move) -> bool) -> Vec<usize> {
    let found = plan.moves.iter().filter(|it| is_match(it));
    found.map(|it| it.partition).collect()
}

/// Returns the percentage of each broker's fullest directory, with the broker's ID.
fn percents(brokers: &[AssessedBroker]) -> impl Iterator<Item = (u64, u32)> {
    brokers
        .iter()
        .filter_map(|it| Some((it.fullest.as_ref()?.0, it.change.id)))
}
