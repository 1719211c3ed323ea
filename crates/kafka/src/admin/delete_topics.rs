//! `DeleteTopics`.

use std::collections::{BTreeMap, BTreeSet};

use dmq_metadata::kafka::{AclOperation, ResourceType};
use dmq_metadata::{DeleteTopic, Image, Operation, Reply, TopicId, TopicRef};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse, TopicName};
use uuid::Uuid;

use super::{batch, distinct, find_topic, invalid_request, status, text, topic_ref};
use crate::auth::Access;
use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::plan::Plan;
use crate::quota::Mode;

/// A topic as the request identifies it. The ID is nil if it is not given.
type Target = (Option<TopicName>, Uuid);

/// The first version that has the error `TOPIC_DELETION_DISABLED`.
const REPORTS_DISABLED: i16 = 3;
/// The first version that can be rejected for exceeding a quota.
const REPORTS_QUOTA: i16 = 5;

pub(crate) fn delete_topics(
    request: DeleteTopicsRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<DeleteTopicsResponse> {
    let names = request.topic_names.into_iter();
    let mut targets: Vec<Target> = names.map(|name| (Some(name), Uuid::nil())).collect();
    let topics = request.topics.into_iter();
    targets.extend(topics.map(|topic| (topic.name, topic.topic_id)));
    let (image, access) = (context.image, &context.access);
    let may_delete_any = access.allows_cluster(AclOperation::Delete);
    let may_link = |name: &str| {
        let allows = |operation| access.allows(operation, ResourceType::Topic, name);
        may_delete_any || (allows(AclOperation::Describe) && allows(AclOperation::Delete))
    };
    // As in KRaft, this comes before every other error.
    let enabled = DeleteTopic::check_enabled(image).map_err(Failure::from);
    if enabled.is_ok() {
        merge_aliases(image, &mut targets, may_link);
    }
    let item = |(mut target, unique): (Target, Result<(), Failure>)| {
        let mut admitted = enabled.clone().and(unique);
        if admitted.is_ok() && !may_delete_any {
            admitted = authorize(image, access, &mut target);
        }
        let topic = admitted.and_then(|()| reference(&target));
        let operation = topic.map(|topic| Operation::DeleteTopic(DeleteTopic::new(topic)));
        (target, operation)
    };
    let items = distinct(targets, Clone::clone).into_iter().map(item);
    let mode = Mode::of(version, REPORTS_QUOTA);
    let throttle = DeleteTopicsResponse::with_throttle_time_ms;
    batch::plan_charged(
        context,
        mode,
        items.collect(),
        throttle,
        move |_, outcomes| {
            let results = outcomes.into_iter().map(|item| result(version, item));
            DeleteTopicsResponse::default().with_responses(results.collect())
        },
    )
}

/// Only a client that may describe a topic learns whether it exists, or which name its ID has.
fn authorize(image: &Image, access: &Access<'_>, (name, id): &mut Target) -> Result<(), Failure> {
    match (name.as_ref(), id.is_nil()) {
        (Some(name), true) => {
            access.require_topic(AclOperation::Describe, name)?;
            find_topic(image, name)?;
            access.require_topic(AclOperation::Delete, name)
        }
        (None, false) => {
            let topic = image.topic(&TopicRef::Id(TopicId(*id))).ok_or_else(|| {
                Failure::new(ResponseError::UnknownTopicId, "no topic has this ID")
            })?;
            let known = topic.name.as_str();
            let allowed = access.require_topic(AclOperation::Delete, known);
            if allowed.is_err() && access.allows(AclOperation::Describe, ResourceType::Topic, known)
            {
                *name = Some(TopicName(text(known)));
            }
            allowed
        }
        // `reference` rejects this target.
        _ => Ok(()),
    }
}

/// Makes a topic that is listed both by name and by ID appear as a duplicate, if the client may
/// learn that the two belong together.
fn merge_aliases(image: &Image, targets: &mut [Target], may_link: impl Fn(&str) -> bool) {
    let by_id = targets.iter().filter(|(name, _)| name.is_none());
    let ids: BTreeSet<Uuid> = by_id.map(|(_, id)| *id).collect();
    let mut aliases = BTreeMap::new();
    for (name, id) in targets.iter_mut() {
        let topic = name.as_ref().and_then(|name| find_topic(image, name).ok());
        let topic = topic.filter(|topic| id.is_nil() && ids.contains(&topic.id.0));
        if let Some(topic) = topic.filter(|topic| may_link(topic.name.as_str())) {
            *id = topic.id.0;
            aliases.insert(*id, name.clone());
        }
    }
    for (name, id) in targets {
        if let (true, Some(alias)) = (name.is_none(), aliases.get(id)) {
            name.clone_from(alias);
        }
    }
}

fn reference((name, id): &Target) -> Result<TopicRef, Failure> {
    match (name, id.is_nil()) {
        (Some(name), true) => topic_ref(name),
        (None, false) => Ok(TopicRef::Id(TopicId(*id))),
        _ => Err(invalid_request(
            "a topic must be identified by either its name or its ID",
        )),
    }
}

fn result(version: i16, (target, mut outcome): (Target, Outcome)) -> DeletableTopicResult {
    if let Err(failure) = &mut outcome
        && failure.error == ResponseError::TopicDeletionDisabled
        && version < REPORTS_DISABLED
    {
        failure.error = ResponseError::InvalidRequest;
    }
    let (code, message) = status(&outcome);
    let (name, id) = match outcome {
        Ok(Reply::TopicDeleted(deleted)) => {
            let name = TopicName(text(deleted.name.as_str()));
            (Some(name), deleted.topic_id.0)
        }
        _ => target,
    };
    DeletableTopicResult::default()
        .with_name(name)
        .with_topic_id(id)
        .with_error_code(code)
        .with_error_message(message)
}
