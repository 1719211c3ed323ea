//! Runs the planner on an image, and translates its result for the REST API.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_api::rest::plans::{Load, PlanResponse, PlannedLoad, PlannedMove};
use dmq_api::status::Code;
use dmq_metadata::{BrokerId, Image, PartitionId, Topic, TopicId, min_isr};
use dmq_rebalance::{Broker, Cluster, Goal, Move, Partition, Plan, PlanError, SkipReason};
use dmq_replica::View;

use crate::error::ApiError;
use crate::routes::load::rack_of;
use crate::routes::topics::topic_ref;

/// The most partitions that a warning lists by name.
const NAMED_MAX: usize = 5;

type Lowerings = BTreeMap<TopicId, min_isr::Lowering>;

/// A plan, together with the state that it was computed from.
pub(super) struct PlanWithState {
    view: Arc<View>,
    numbering: Numbering,
    plan: Plan,
    /// The moves that would block writes with `acks=all` unless the minimum ISR is lowered.
    blocking: Vec<usize>,
}

/// Maps the planner's partition numbers back to partitions. It holds each topic with the number of
/// its first partition, in ascending order.
struct Numbering(Vec<(usize, Arc<Topic>)>);

impl PlanWithState {
    /// Plans for the named topics, or for all topics. This can take seconds.
    pub(super) fn new(
        view: Arc<View>,
        goal: &Goal,
        topics: Option<&[String]>,
    ) -> Result<Self, ApiError> {
        let image = &view.image;
        if let Goal::Drain(brokers) = goal {
            brokers.iter().try_for_each(|id| check_known(image, *id))?;
        }
        let selected = topics.map(|names| select(image, names)).transpose()?;
        let lowerings = min_isr::lowerings(image);
        let (cluster, numbering) = input(image, &lowerings, selected.as_ref());
        let plan = dmq_rebalance::plan(&cluster, goal)
            .map_err(|error| to_error(error, goal, &numbering))?;
        let blocking = plan.moves.iter();
        let blocking = blocking.filter(|row| blocks_writes(image, &lowerings, &numbering, row));
        let blocking = blocking.map(|row| row.partition).collect();
        Ok(Self {
            view,
            numbering,
            plan,
            blocking,
        })
    }

    /// Iterates over the moves, ordered by topic name and partition.
    pub(super) fn moves(&self) -> Moves<'_> {
        Moves {
            planned: self,
            moves: self.plan.moves.iter(),
        }
    }

    /// Returns the response with an empty list of moves, because those are streamed.
    pub(super) fn without_moves(&self) -> PlanResponse {
        let load = |load: dmq_rebalance::Load| Load {
            replicas: load.replicas,
            leaders: load.leaders,
        };
        let brokers = self.plan.brokers.iter().map(|broker| PlannedLoad {
            id: broker.id,
            rack: rack_of(&self.view.image, BrokerId(broker.id)),
            before: load(broker.before),
            after: load(broker.after),
        });
        PlanResponse {
            moves: Vec::new(),
            brokers: brokers.collect(),
            skipped: self.plan.skipped.len() as u64,
            warnings: self.warnings(),
        }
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
            warn(partitions, &format!("cannot move, because {reason}"));
        }
        warn(
            &self.plan.fewer_racks,
            "will span fewer racks, because no other rack has a broker that accepts the replica",
        );
        warn(
            &self.plan.waiting,
            "will keep a replica on an offline broker, and may not finish moving until it returns",
        );
        warn(
            &self.blocking,
            "would reject writes with acks=all while being copied, because min.insync.replicas \
             exceeds the number of replicas; dmqctl 0.3 and later therefore lowers it for the \
             whole topic until the copy ends",
        );
        let moving = self.view.image.counts().moving_partitions;
        if moving > 0 {
            warnings.push(format!(
                "the plan assumes that the {moving} reassignment(s) in progress will complete"
            ));
        }
        warnings
    }

    fn to_move(&self, planned: &Move) -> Option<PlannedMove> {
        let (topic, id) = self.numbering.find(planned.partition)?;
        let partition = self.view.image.partition(topic.id, id)?;
        Some(PlannedMove {
            topic_name: topic.name.to_string(),
            topic_id: topic.id.0,
            partition_id: id.0,
            from: partition.target().iter().map(|id| id.0).collect(),
            to: planned.replicas.clone(),
        })
    }
}

/// Converts the moves one at a time, so that a large plan is never held in memory twice.
pub(super) struct Moves<'a> {
    planned: &'a PlanWithState,
    moves: std::slice::Iter<'a, Move>,
}

impl Iterator for Moves<'_> {
    type Item = PlannedMove;

    fn next(&mut self) -> Option<PlannedMove> {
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

fn select(image: &Image, names: &[String]) -> Result<BTreeSet<TopicId>, ApiError> {
    let find = |name: &String| {
        let topic = topic_ref(name).ok().and_then(|topic| image.topic(&topic));
        let code = Code::UnknownTopicOrPartition;
        let unknown = || ApiError::of_field(code, "topics", name, "no such topic");
        topic.map(|topic| topic.id).ok_or_else(unknown)
    };
    names.iter().map(find).collect()
}

/// Builds the planner's input in one pass, without an allocation per partition.
fn input(
    image: &Image,
    lowerings: &Lowerings,
    selected: Option<&BTreeSet<TopicId>>,
) -> (Cluster, Numbering) {
    let brokers = image.brokers().map(|broker| Broker {
        id: broker.id.0,
        rack: rack_of(image, broker.id),
        is_online: broker.is_active(),
        is_cordoned: !image.accepts_replicas(broker.id),
    });
    let mut cluster = Cluster::new(brokers.collect());
    let mut topics = Vec::with_capacity(image.counts().topics);
    let (mut pushed, mut replicas, mut isr) = (0, Vec::new(), Vec::new());
    for (number, topic) in (0..=u32::MAX).zip(image.topics_by_name(None)) {
        topics.push((pushed, Arc::clone(topic)));
        let min_insync = min_isr::configured(image, topic, lowerings.get(&topic.id));
        let is_selected = selected.is_none_or(|ids| ids.contains(&topic.id));
        for row in image.partitions_of(topic.id) {
            replicas.clear();
            replicas.extend(row.target().iter().map(|id| id.0));
            isr.clear();
            isr.extend(row.isr.iter().map(|id| id.0));
            cluster.push(Partition {
                topic: number,
                replicas: &replicas,
                isr: &isr,
                leader: row.leader.map(|id| id.0),
                min_insync,
                is_selected,
            });
            pushed += 1;
        }
    }
    (cluster, Numbering(topics))
}

fn to_error(error: PlanError, goal: &Goal, numbering: &Numbering) -> ApiError {
    let partition = error.partition().and_then(|number| numbering.name(number));
    let rule = match partition {
        Some(name) => format!("cannot plan partition {name}: {error}"),
        None => error.to_string(),
    };
    match goal {
        Goal::Drain(brokers) => ApiError::invalid("brokers", format!("{brokers:?}"), &rule),
        Goal::Rebalance => ApiError::invalid("goal", "REBALANCE", &rule),
        Goal::ReplicationFactor(factor) => {
            let (code, value) = (Code::InvalidReplicationFactor, factor.to_string());
            ApiError::of_field(code, "replicationFactor", &value, &rule)
        }
    }
}
