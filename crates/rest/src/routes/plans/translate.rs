//! Runs the planner on an image, and translates its result for the REST API.

use std::collections::BTreeMap;
use std::sync::Arc;

use dmq_api::rest::planning::{self, BrokerChange, PlanSpec};
use dmq_api::rest::plans::{Load, PlannedLoad, PlannedMove};
use dmq_api::status::Code;
use dmq_metadata::{BrokerId, Image, PartitionId, Topic, TopicId, min_isr};
use dmq_rebalance::{Broker, Cluster, Goal, Move, Partition, Plan, PlanError, SkipReason};
use dmq_replica::View;

use super::disks::Disks;
use super::selection;
use crate::error::ApiError;
use crate::routes::load::rack_of;

/// The most partitions that a warning lists by name.
const NAMED_MAX: usize = 5;

type Lowerings = BTreeMap<TopicId, min_isr::Lowering>;

/// A plan, together with the state that it was computed from.
pub(super) struct PlanWithState {
    view: Arc<View>,
    numbering: Numbering,
    goal: Goal,
    plan: Plan,
    disks: Disks,
    /// The partitions whose size is unknown, unless all sizes are.
    unmeasured: Vec<usize>,
    /// The moves that would block writes with `acks=all` unless the minimum ISR is lowered.
    blocking: Vec<usize>,
}

/// Maps the planner's partition numbers back to partitions. It holds each topic with the number of
/// its first partition, in ascending order.
struct Numbering(Vec<(usize, Arc<Topic>)>);

impl PlanWithState {
    /// This can take seconds.
    pub(super) fn new(
        view: Arc<View>,
        disks: Disks,
        goal: &Goal,
        request: &PlanSpec,
    ) -> Result<Self, ApiError> {
        let image = &view.image;
        if let Goal::Drain(brokers) | Goal::Demote(brokers) = goal {
            brokers.iter().try_for_each(|id| check_known(image, *id))?;
        }
        let selected = selection::select(image, request)?;
        let lowerings = min_isr::lowerings(image);
        let (mut cluster, numbering, unmeasured) = input(image, &lowerings, &disks, &selected);
        if request.topics.is_some() {
            cluster.name_selected_topics();
        }
        let plan = dmq_rebalance::plan(&cluster, goal)
            .map_err(|error| to_error(error, goal, &numbering))?;
        let blocking = plan.moves.iter();
        let blocking = blocking.filter(|row| blocks_writes(image, &lowerings, &numbering, row));
        let blocking = blocking.map(|row| row.partition).collect();
        Ok(Self {
            view,
            numbering,
            goal: goal.clone(),
            plan,
            disks,
            unmeasured,
            blocking,
        })
    }

    /// Iterates over the moves: first the repairs, and otherwise by topic name and partition.
    pub(super) fn moves(&self) -> Moves<'_> {
        Moves {
            planned: self,
            moves: self.plan.moves.iter(),
        }
    }

    /// Returns the response with an empty list of moves, because those are streamed.
    pub(super) fn without_moves(&self) -> planning::Plan {
        let mut response = planning::Plan::default();
        let brokers = self.plan.brokers.iter();
        response.brokers = brokers.map(|broker| self.to_change(broker)).collect();
        response.skipped = self.plan.skipped.len() as u64;
        response.checks = self.checks();
        response.warnings = self.warnings();
        response.warnings.extend(response.checks.iter().cloned());
        let sizes = &self.disks.sizes;
        if let Some(reason) = sizes.unknown_reason() {
            response.unknown_reason = Some(reason.to_owned());
            return response;
        }
        let mut moves = self.plan.moves.iter();
        response.bytes = moves.try_fold(0, |sum: u64, row| Some(sum.saturating_add(row.bytes?)));
        response.sizes_age_ms = (sizes.age()).and_then(|age| age.as_millis().try_into().ok());
        if response.bytes.is_none() || !self.plan.evens_bytes {
            let partitions = self.numbering.describe(&self.unmeasured);
            response.unknown_reason = Some(format!("no broker has reported {partitions}"));
        }
        response
    }

    fn to_change(&self, broker: &dmq_rebalance::BrokerChange) -> BrokerChange {
        let counts = |load: dmq_rebalance::Load| Load {
            replicas: load.replicas,
            leaders: load.leaders,
        };
        let mut change = BrokerChange::from(PlannedLoad {
            id: broker.id,
            rack: rack_of(&self.view.image, BrokerId(broker.id)),
            before: counts(broker.before),
            after: counts(broker.after),
        });
        let bytes = |load: dmq_rebalance::Load| {
            (self.disks.has_sizes() && load.unmeasured == 0).then_some(load.bytes)
        };
        (change.bytes_before, change.bytes_after) = (bytes(broker.before), bytes(broker.after));
        change.disk_percent_after = self.disks.percent_after(broker);
        change
    }

    /// Describes the effects that cost durability or balance, and that the goal did not ask for.
    fn checks(&self) -> Vec<String> {
        let mut checks = Vec::new();
        if !self.plan.fewer_racks.is_empty() {
            checks.push(format!(
                "{} will span fewer racks, because no other rack has a broker that accepts the \
                 replica",
                self.numbering.describe(&self.plan.fewer_racks)
            ));
        }
        if !self.plan.mixed_racks.is_empty() {
            let image = &self.view.image;
            let rackless = image.brokers().filter(|it| rack_of(image, it.id).is_none());
            let ids: Vec<String> = rackless.map(|broker| broker.id.to_string()).collect();
            checks.push(format!(
                "{} will get a replica on a broker that takes more than its share, because the \
                 brokers without a rack ({}) count as a rack of their own; set broker.rack on \
                 every broker",
                self.numbering.describe(&self.plan.mixed_racks),
                ids.join(", ")
            ));
        }
        checks.extend(self.disks.checks(&self.goal, &self.plan));
        checks
    }

    fn warnings(&self) -> Vec<String> {
        let mut skipped = BTreeMap::<SkipReason, Vec<usize>>::new();
        for row in &self.plan.skipped {
            skipped.entry(row.reason).or_default().push(row.partition);
        }
        let mut warnings = Vec::new();
        let mut warn = |partitions: &[usize], text: &str| {
            if !partitions.is_empty() {
                warnings.push(format!("{} {text}", self.numbering.describe(partitions)));
            }
        };
        for (reason, partitions) in &skipped {
            let mut text = format!("cannot move, because {reason}");
            if *reason == SkipReason::NoRoom {
                text = format!("{text}. {}", self.disks.describe_limit());
            }
            warn(partitions, &text);
        }
        warn(
            &self.plan.repaired,
            "will move first, to give up a replica in an offline log directory",
        );
        warn(
            &self.plan.waiting,
            "will keep a replica on an offline broker, and may not finish moving until it returns",
        );
        warn(
            &self.blocking,
            "would reject writes with acks=all while being copied, because min.insync.replicas \
             exceeds the number of replicas; dmqctl 0.3 and later therefore lowers it for the \
             whole topic until the copy ends, unless it skips the move",
        );
        warn(
            &self.unmeasured,
            "will count as empty, because no broker has reported a size",
        );
        warnings.extend(self.disks.warnings(&self.plan));
        let moving = self.view.image.counts().moving_partitions;
        if moving > 0 {
            warnings.push(format!(
                "the plan assumes that the {moving} reassignment(s) in progress will complete"
            ));
        }
        warnings
    }

    fn to_move(&self, planned: &Move) -> Option<planning::Move> {
        let (topic, id) = self.numbering.find(planned.partition)?;
        let partition = self.view.image.partition(topic.id, id)?;
        let step = PlannedMove {
            topic_name: topic.name.to_string(),
            topic_id: topic.id.0,
            partition_id: id.0,
            from: partition.target().iter().map(|id| id.0).collect(),
            to: planned.replicas.clone(),
        };
        let bytes = planned.bytes.filter(|_| self.disks.has_sizes());
        Some(planning::Move::new(step, bytes))
    }
}

/// Converts the moves one at a time, so that a large plan is never held in memory twice.
pub(super) struct Moves<'a> {
    planned: &'a PlanWithState,
    moves: std::slice::Iter<'a, Move>,
}

impl Iterator for Moves<'_> {
    type Item = planning::Move;

    fn next(&mut self) -> Option<planning::Move> {
        self.moves.find_map(|row| self.planned.to_move(row))
    }
}

impl Numbering {
    fn find(&self, number: usize) -> Option<(&Topic, PartitionId)> {
        let later = self.0.partition_point(|(first, _)| *first <= number);
        let (first, topic) = self.0.get(later.checked_sub(1)?)?;
        let id = u32::try_from(number - first).ok()?;
        Some((topic.as_ref(), PartitionId(id)))
    }

    fn name(&self, number: usize) -> Option<String> {
        let (topic, id) = self.find(number)?;
        Some(format!("{}:{id}", topic.name))
    }

    /// Counts the partitions and names the first few.
    fn describe(&self, numbers: &[usize]) -> String {
        let first = numbers.iter().take(NAMED_MAX);
        let names: Vec<String> = first.filter_map(|number| self.name(*number)).collect();
        let (count, names) = (numbers.len(), names.join(", "));
        match count.saturating_sub(NAMED_MAX) {
            _ if count == 1 => format!("partition {names}"),
            0 => format!("{count} partitions ({names})"),
            more => format!("{count} partitions ({names} and {more} more)"),
        }
    }
}

/// Whether a move raises the partition's effective minimum ISR above its number of copies. The
/// minimum is capped at the number of replicas, and a new replica counts before it is in sync.
fn blocks_writes(
    image: &Image,
    lowerings: &Lowerings,
    numbering: &Numbering,
    planned: &Move,
) -> bool {
    let found = numbering.find(planned.partition);
    let found = found.and_then(|(topic, id)| Some((topic, image.partition(topic.id, id)?)));
    found.is_some_and(|(topic, partition)| {
        let minimum = min_isr::configured(image, topic, lowerings.get(&topic.id));
        let is_new = |id: &u32| !partition.is_replica(BrokerId(*id));
        planned.replicas.iter().any(is_new) && partition.replicas.len() < minimum as usize
    })
}

/// Rejects a broker that does not appear in the metadata at all, which is probably a typo.
fn check_known(image: &Image, id: u32) -> Result<(), ApiError> {
    let broker = BrokerId(id);
    if image.broker(broker).is_some() || !image.partitions_on_any(&[broker]).is_empty() {
        return Ok(());
    }
    let (code, rule) = (
        Code::BrokerIdNotRegistered,
        "the broker is not registered and has no replicas",
    );
    Err(ApiError::of_field(code, "brokers", &id.to_string(), rule))
}

/// Builds the planner's input in one pass, without an allocation per partition. Also lists the
/// partitions whose size is unknown.
fn input(
    image: &Image,
    lowerings: &Lowerings,
    disks: &Disks,
    selected: &selection::Selection,
) -> (Cluster, Numbering, Vec<usize>) {
    let brokers = image.brokers().map(|broker| Broker {
        id: broker.id.0,
        rack: rack_of(image, broker.id),
        is_online: broker.is_active(),
        is_cordoned: !image.accepts_replicas(broker.id),
        is_demoted: image.is_demoted(broker.id),
        headroom: disks.headroom(broker.id),
    });
    let mut cluster = Cluster::new(brokers.collect());
    let mut topics = Vec::with_capacity(image.counts().topics);
    let mut unmeasured = Vec::new();
    let (mut pushed, mut replicas, mut isr) = (0, Vec::new(), Vec::new());
    for (number, topic) in (0..=u32::MAX).zip(image.topics_by_name(None)) {
        topics.push((pushed, Arc::clone(topic)));
        let min_insync = min_isr::configured(image, topic, lowerings.get(&topic.id));
        let is_selected = selected.contains(topic.id);
        for row in image.partitions_of(topic.id) {
            replicas.clear();
            replicas.extend(row.target().iter().map(|id| id.0));
            isr.clear();
            isr.extend(row.isr.iter().map(|id| id.0));
            let failed = image.offline_replicas(row).map(|(id, _)| id.0);
            let failed: Vec<u32> = failed.filter(|id| replicas.contains(id)).collect();
            let bytes = disks.sizes.partition_bytes(row);
            if bytes.is_none() && disks.has_sizes() {
                unmeasured.push(pushed);
            }
            cluster.push(Partition {
                topic: number,
                replicas: &replicas,
                isr: &isr,
                failed: &failed,
                leader: row.leader.map(|id| id.0),
                min_insync,
                bytes,
                is_selected,
            });
            pushed += 1;
        }
    }
    (cluster, Numbering(topics), unmeasured)
}

fn to_error(error: PlanError, goal: &Goal, numbering: &Numbering) -> ApiError {
    let partition = error.partition().and_then(|number| numbering.name(number));
    let rule = match partition {
        Some(name) => format!("cannot plan partition {name}: {error}"),
        None => error.to_string(),
    };
    match goal {
        Goal::Drain(brokers) | Goal::Demote(brokers) => {
            ApiError::invalid("brokers", format!("{brokers:?}"), &rule)
        }
        Goal::RebalanceLeaders => ApiError::invalid("goal", "REBALANCE_LEADERS", &rule),
        Goal::Rebalance => ApiError::invalid("goal", "REBALANCE", &rule),
        Goal::ReplicationFactor(factor) => {
            let (code, value) = (Code::InvalidReplicationFactor, factor.to_string());
            ApiError::of_field(code, "replicationFactor", &value, &rule)
        }
    }
}
