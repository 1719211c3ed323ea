//! Compares a `DmqTopic` with its topic.

mod configs;
mod losses;
mod protection;
mod replicas;
mod state;

use dmq_api::rest::configs::AlterConfigsRequest;
use dmq_api::rest::topics::CreateTopicRequest;
use dmq_crd::{DmqTopic, DmqTopicStatus, Readiness, Retention};

pub(super) use self::configs::{MIN_ISR, THROTTLE_LISTS};
pub use self::protection::{protected, reported_protection};
pub use self::replicas::{ReplicasStep, job_request, progress, record_job};
pub use self::state::{Topic, Topics};
use super::{Entity, Verdict, reason};

/// The topics that brokers create for themselves.
pub(super) const INTERNAL: [&str; 4] = [
    "__consumer_offsets",
    "__remote_log_metadata",
    "__share_group_state",
    "__transaction_state",
];

impl Entity for DmqTopic {
    type Status = DmqTopicStatus;

    fn cluster(&self) -> &str {
        &self.spec.cluster
    }

    fn target(&self) -> &str {
        self.topic_name()
    }

    fn status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn readiness(&self) -> Option<&Readiness> {
        Some(&self.status()?.readiness)
    }

    fn is_managing(&self) -> bool {
        self.status().is_some_and(|it| it.topic_id.is_some())
    }

    fn needs_clean_up(&self) -> bool {
        self.spec.deletion_policy == Some(Retention::Delete)
    }
}

/// What to ask of the controller.
#[derive(Debug, PartialEq, Eq)]
pub enum TopicPlan {
    Create(CreateTopicRequest),
    /// Bring back the deleted topic with this ID.
    Undelete(String),
    Update(Box<TopicUpdate>),
}

/// The changes to an existing topic. None may be made unless the controller accepts them all.
#[derive(Debug, PartialEq, Eq)]
pub struct TopicUpdate {
    pub configs: Option<AlterConfigsRequest>,
    /// Describes how `configs` can discard records, if it can.
    pub loss: Option<String>,
    pub partitions: Option<u32>,
    pub replicas: Option<ReplicasStep>,
    /// The verdict once the configs and partitions have changed, unless `replicas` gives another.
    pub verdict: Verdict,
}

/// Plans the next changes, and brings `status` up to date with the topic as it is now.
pub fn plan(
    resource: &DmqTopic,
    all: &Topics,
    status: &mut DmqTopicStatus,
) -> Result<TopicPlan, Verdict> {
    let (name, spec) = (resource.topic_name(), &resource.spec);
    if INTERNAL.contains(&name) {
        let message = format!("{name} is an internal topic, which the brokers manage");
        return Err(Verdict::stalled(reason::NOT_ALLOWED, message));
    }
    let wanted = configs::wanted(resource)?;
    let Some(topic) = all.by_name.get(name) else {
        let deleted = all.deleted.get(name);
        if deleted != status.topic_id.as_ref() {
            check_not_lost(name, all, status)?;
        }
        if let Some(id) = deleted {
            return Ok(TopicPlan::Undelete(id.clone()));
        }
        let last = |recorded: Option<i64>| recorded?.try_into().ok();
        return Ok(TopicPlan::Create(CreateTopicRequest {
            topic_name: Some(name.to_owned()),
            num_partitions: count(spec.partitions)
                .or(last(status.partitions))
                .or(all.default_partitions),
            replication_factor: count(spec.replicas)
                .or(last(status.replicas))
                .or(all.default_replicas),
            configs: Some(wanted),
            ..CreateTopicRequest::default()
        }));
    };
    if status.topic_id.as_ref() != Some(&topic.id) {
        losses::check_adoption(resource, &wanted, topic, all)?;
        (status.job, status.unmanaged_configs) = (None, topic.configs.keys().cloned().collect());
    }
    let losses = losses::of_configs(&wanted, &status.unmanaged_configs, topic, all);
    record(status, name, topic, all);
    (status.unmanaged_configs)
        .retain(|it| configs::is_overridden(topic, it) && !wanted.contains_key(it));
    let wanted_minimum = configs::min_isr(wanted.get(MIN_ISR), all);
    let current_minimum = configs::min_isr(topic.configs.get(MIN_ISR), all);
    let factor = count(spec.replicas);
    let manages_minimum = !status.unmanaged_configs.iter().any(|name| name == MIN_ISR);
    let must_lower_first = manages_minimum && wanted_minimum <= factor && factor < current_minimum;
    let (replicas, verdict) = match replicas::next(resource, topic, all, status) {
        // The controller would judge the job by the current minimum ISR, so that changes first.
        Ok(Some(ReplicasStep::Start(_))) if must_lower_first => {
            let message = format!("The job starts once {MIN_ISR} is lowered");
            (
                None,
                Some(Verdict::reconciling(reason::CHANGING_REPLICAS, message)),
            )
        }
        Ok(step) => (step, None),
        Err(verdict) => (None, Some(verdict)),
    };
    let is_moving = replicas.is_some() || topic.is_reassigning;
    let kept = [&status.unmanaged_configs[..], &losses.kept].concat();
    let (configs, deferral) = configs::changes(wanted, topic, all, &kept, is_moving);
    Ok(TopicPlan::Update(Box::new(TopicUpdate {
        configs,
        loss: losses.stated,
        partitions: count(spec.partitions).filter(|it| *it != topic.partitions),
        replicas,
        verdict: losses
            .verdict
            .or(verdict)
            .or(deferral)
            .unwrap_or_else(Verdict::ready),
    })))
}

/// Takes back what [`plan`] has claimed in `status`, because the update was not made. Otherwise
/// reverting the spec would reset an adopted config, and deleting it could delete the topic.
pub fn retract(status: &mut DmqTopicStatus, before: DmqTopicStatus) {
    if status.topic_id == before.topic_id {
        status.unmanaged_configs = before.unmanaged_configs;
    } else {
        *status = before;
    }
}

/// Records in `status` that the resource manages this topic.
pub fn record(status: &mut DmqTopicStatus, name: &str, topic: &Topic, all: &Topics) {
    status.topic_name = Some(name.to_owned());
    status.topic_id = Some(topic.id.clone());
    status.cluster_id.clone_from(&all.cluster_id);
    status.incarnation.clone_from(&all.incarnation);
    status.partitions = Some(topic.partitions.into());
    status.replicas = Some((*topic.replicas.start()).into());
}

/// A topic that vanished with a restore may still have its records on the brokers. In another
/// cluster, it has none.
fn check_not_lost(name: &str, all: &Topics, status: &DmqTopicStatus) -> Result<(), Verdict> {
    let is_same_cluster = status.topic_id.is_some() && status.cluster_id == all.cluster_id;
    if !is_same_cluster || status.incarnation == all.incarnation {
        return Ok(());
    }
    let message = format!(
        "Topic {name} was lost in a restore or recovery of the quorum, and the brokers may still \
         have its records. Save them, then create the topic with `kubectl dmq topics create`, or \
         recreate this resource"
    );
    Err(Verdict::stalled(reason::TOPIC_LOST, message))
}

fn count(field: Option<i32>) -> Option<u32> {
    field.map(i32::unsigned_abs)
}
