//! Checks the topics, brokers and file entries of a request against the image.

use std::collections::BTreeSet;

use dmq_metadata::moves::{GoalKind, Move, matches};
use dmq_metadata::{
    BrokerId, Image, Partition, PartitionId, Rejection, RejectionCode, TopicId, TopicName, TopicRef,
};

use super::PlanRequest;
use crate::jobs::draft::{listed, reassignment};

const SYNTAX: &str = "in a pattern, * matches any text, and regular expressions are not supported";
/// The most invalid entries that an error lists.
const LISTED_MAX: usize = 10;

/// Returns the topics that the planner may move. This agrees with `Goal::selects`, but names are
/// looked up instead of compared. In a first plan, a topic or broker that does not exist is an
/// error, because it is probably a typo.
pub(super) fn select(image: &Image, request: &PlanRequest) -> Result<BTreeSet<TopicId>, Rejection> {
    let (goal, is_first) = (&request.goal, request.is_first);
    let is_unknown = |id: &&BrokerId| image.broker(**id).is_none() && !image.has_replicas_on(**id);
    if let Some(id) = goal.brokers.iter().find(is_unknown).filter(|_| is_first) {
        let rule = "the broker is not registered and has no replicas";
        return Err(Rejection::new(
            RejectionCode::BrokerIdNotRegistered,
            "brokers",
            id,
            rule,
        ));
    }
    // A file may have been resolved against an earlier image.
    let entries = request
        .moves
        .iter()
        .flatten()
        .filter(|_| goal.kind == GoalKind::File);
    if let Some(id) = entries.flat_map(|it| &it.to).find(is_unknown) {
        let (code, rule) = (
            RejectionCode::InvalidRequest,
            "the broker is not registered",
        );
        return Err(Rejection::new(code, "assignments", id, rule));
    }
    let mut included = resolve(image, "topics", &goal.topics, is_first)?;
    let excluded = resolve(image, "excludedTopics", &goal.excluded_topics, is_first)?;
    if is_first && !included.is_empty() && included.is_subset(&excluded) {
        let (code, value) = (
            RejectionCode::InvalidRequest,
            goal.excluded_topics.join(","),
        );
        let rule = "this excludes every selected topic";
        return Err(Rejection::new(code, "excludedTopics", value, rule));
    }
    if goal.topics.is_empty() && goal.kind != GoalKind::File {
        included = image.live_topics().map(|topic| topic.id).collect();
    }
    Ok(&included - &excluded)
}

fn resolve(
    image: &Image,
    field: &str,
    entries: &[String],
    must_match: bool,
) -> Result<BTreeSet<TopicId>, Rejection> {
    let mut ids = BTreeSet::new();
    for entry in entries {
        let (found, rule): (Vec<_>, _) = if let Some((prefix, _)) = entry.split_once('*') {
            let topics = image.topics_with_prefix(prefix, None);
            let topics = topics.filter(|topic| matches(entry, topic.name.as_str()));
            (topics.collect(), format!("no topic matches; {SYNTAX}"))
        } else if let Ok(name) = TopicName::parse(entry) {
            let topic = image.live_topic(&TopicRef::Name(name));
            (topic.into_iter().collect(), "no such topic".to_owned())
        } else {
            (Vec::new(), format!("no such topic; {SYNTAX}"))
        };
        if found.is_empty() && must_match {
            let code = RejectionCode::UnknownTopicOrPartition;
            return Err(Rejection::new(code, field, entry, &rule));
        }
        ids.extend(found.iter().map(|topic| topic.id));
    }
    Ok(ids)
}

/// Turns the topics, partition numbers and replicas of a plan file into moves, or lists the entries
/// that cannot work.
pub fn resolve_file<'a>(
    image: &Image,
    entries: impl Iterator<Item = (&'a str, u32, &'a [u32])>,
) -> Result<Vec<Move>, Rejection> {
    let (mut moves, mut problems, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut to_move = |name: &str, number: u32, replicas: &[u32]| -> Result<Move, String> {
        let topic = TopicName::parse(name).ok();
        let topic = topic.and_then(|name| image.live_topic(&TopicRef::Name(name)));
        let topic = topic.ok_or("the topic does not exist")?;
        let last = topic.partition_count.saturating_sub(1);
        let partition = image.partition(topic.id, PartitionId(number));
        let partition = partition.ok_or_else(|| format!("the topic's last partition is {last}"))?;
        if !seen.insert(partition.key()) {
            return Err("the partition is listed twice".to_owned());
        }
        let to: Vec<BrokerId> = replicas.iter().copied().map(BrokerId).collect();
        validate(image, partition, &to)?;
        Ok(Move::new(partition.key(), partition.target().to_vec(), to))
    };
    let mut count = 0;
    for (name, number, replicas) in entries {
        match to_move(name, number, replicas) {
            Ok(entry) => moves.push(entry),
            Err(problem) => {
                count += 1;
                if problems.len() < LISTED_MAX {
                    problems.push(format!("{}:{number}: {problem}", name.escape_debug()));
                }
            }
        }
    }
    if problems.is_empty() {
        return Ok(moves);
    }
    let list = listed(&problems, count);
    Err(Rejection {
        code: RejectionCode::InvalidRequest,
        message: format!("the plan does not fit this cluster, so nothing was changed:{list}"),
        field: Some("assignments".to_owned()),
        cause: None,
    })
}

/// Fails if the controller would reject the move.
pub(super) fn validate(
    image: &Image,
    partition: &Partition,
    to: &[BrokerId],
) -> Result<(), String> {
    if to == partition.target() {
        return Ok(());
    }
    // As a command, this would be a cancellation.
    if to.is_empty() {
        return Err("\"replicas\" is empty".to_owned());
    }
    if let Some(id) = to.iter().find(|id| image.broker(**id).is_none()) {
        return Err(format!("broker {id} is not registered"));
    }
    let outcome = reassignment(partition, to).preview(image, partition);
    outcome.map(drop).map_err(|it| it.message)
}
