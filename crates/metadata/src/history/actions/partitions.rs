//! Actions on partitions. Those of one topic share an action, and neither an ISR change nor the
//! leader change of a fence is one.

use std::collections::BTreeMap;

use super::{Action, Collector, RELATED_MAX};
use crate::commands::{Command, OPERATIONS_MAX, Operation, unclean_elections};
use crate::history::{frozen, replay};
use crate::rows::changes::Change;
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::ids::{BrokerId, JobId, TopicId};
use crate::rows::log_ends::Coverage;
use crate::rows::names::Principal;
use crate::rows::partition::{Partition, Reassignment};
use crate::rows::topic::Topic;

/// The clean elections of more topics than this share one action. The balancer would otherwise
/// follow a broker's single fence with thousands of events.
const ELECTED_TOPICS_MAX: usize = 10;

/// What partitions must have in common to share an action.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    kind: EventKind,
    topic: TopicId,
    job: Option<JobId>,
    coverage: Option<Coverage>,
    /// Whether the controller's rules have done it, although the sender asked for something else.
    is_consequence: bool,
}

impl Collector<'_> {
    pub(super) fn collect_partitions(&mut self) {
        let (before, command) = (self.before, &self.envelope.command);
        let unclean = unclean_elections::unclean(before, command, self.rows);
        let is_election = command.has_operation(|it| matches!(it, Operation::UpdateLeader(_)))
            || matches!(command, Command::UpdateLeader(_));
        // A fence can change a million partitions, so it indexes none unless it has to.
        if unclean.is_empty() && !is_election && !self.may_change_replicas() {
            return;
        }
        let mut groups = BTreeMap::new();
        let mut written = BTreeMap::new();
        for row in self.rows {
            let Change::PutPartition(new) = row else {
                continue;
            };
            let stored = || before.partition(new.topic_id, new.partition_id);
            let Some(old) = written.insert(new.key(), new).or_else(stored) else {
                continue;
            };
            let group = |kind| Group {
                kind,
                topic: new.topic_id,
                job: before.jobs().running(new.key()).map(|job| job.id),
                coverage: None,
                is_consequence: false,
            };
            let replicas = replica_change(command, old, new).map(group);
            let leader = if new.is_unclean_successor_of(old) {
                let coverage = unclean.get(&new.key()).copied();
                Some(Group {
                    coverage: coverage.filter(|_| unclean_elections::are_counted(before)),
                    is_consequence: !is_election,
                    ..group(EventKind::UncleanElection)
                })
            } else {
                let is_elected = is_election
                    && replicas.is_none()
                    && old.leader != new.leader
                    && !self.topic(new.topic_id).is_some_and(Topic::is_deleted);
                is_elected.then(|| group(EventKind::LeaderElected))
            };
            let replicas = replicas.and_then(|group| of_completion(group, old, new));
            for group in replicas.into_iter().chain(leader) {
                self.add_partition(&mut groups, group, old, new);
            }
        }
        let actions = groups.into_values();
        let (elected, others) = actions.partition(|it| it.kind == EventKind::LeaderElected);
        if self.is_fair() {
            self.add_grouped(others, OPERATIONS_MAX);
            self.add_grouped(elected, ELECTED_TOPICS_MAX);
        } else {
            self.actions.extend(others);
            let shared = self.action(EventKind::LeaderElected, EventSubject::Cluster);
            self.actions
                .extend(replay::level_9_elections(elected, shared));
        }
    }

    /// If there are more than `separate_max`, the topics whose actions are alike share them.
    fn add_grouped(&mut self, actions: Vec<Action>, separate_max: usize) {
        if actions.len() <= separate_max {
            return self.actions.extend(actions);
        }
        let mut alike = BTreeMap::<_, Vec<Action>>::new();
        for action in actions {
            let (actor, evidence) = (action.actor.clone(), action.evidence.clone());
            let key = (action.kind, actor, action.job, evidence);
            alike.entry(key).or_default().push(action);
        }
        let groups = alike.values().flat_map(|it| it.chunks(RELATED_MAX));
        self.actions.extend(groups.filter_map(Action::shared));
    }

    fn may_change_replicas(&self) -> bool {
        let command = &self.envelope.command;
        self.before.counts().moving_partitions > 0
            || command.has_operation(|it| matches!(it, Operation::AlterReassignment(_)))
            || matches!(
                command,
                Command::AlterReassignment(_) | Command::AdoptReplicas(_)
            )
    }

    fn add_partition(
        &self,
        groups: &mut BTreeMap<Group, Action>,
        group: Group,
        old: &Partition,
        new: &Partition,
    ) {
        let Some(topic) = self.topic(group.topic) else {
            return;
        };
        let action = groups.entry(group).or_insert_with(|| {
            let mut action = self.action(group.kind, EventSubject::Topic(topic.name.clone()));
            action.job = action.job.or(group.job);
            action.coverage = group.coverage;
            if let Some(coverage) = group.coverage {
                frozen::coverage(coverage).clone_into(&mut action.evidence);
            }
            if group.is_consequence {
                action.actor = Principal::controller();
            }
            action
        });
        action.partitions += 1;
        action.names.push(|| {
            let detail = detail(group.kind, old, new);
            format!("{}:{} ({detail})", topic.name, new.partition_id)
        });
    }
}

fn replica_change(command: &Command, old: &Partition, new: &Partition) -> Option<EventKind> {
    // A cancellation that must wait for the original replicas is a reassignment back to them.
    let is_reverting = |moving: &Reassignment| moving.target == moving.original;
    Some(match (&old.reassignment, &new.reassignment) {
        _ if matches!(command, Command::AdoptReplicas(_)) => EventKind::ReplicasAdopted,
        (before, after) if before == after && old.replicas == new.replicas => return None,
        // The request that abandoned this copy had its own event.
        (_, Some(_)) if matches!(command, Command::DropReplicas(_)) => return None,
        (_, Some(after)) if is_reverting(after) => EventKind::ReassignmentCancelled,
        (_, Some(_)) => EventKind::ReassignmentStarted,
        (Some(before), None) if new.replicas == before.original => {
            return (!is_reverting(before)).then_some(EventKind::ReassignmentCancelled);
        }
        // That includes a reassignment that copies nothing, and so completes at once.
        (_, None) => EventKind::ReassignmentCompleted,
    })
}

/// A copy reaches its target by the controller's rules, usually in a broker's ISR change. If it is a
/// job's, that is only progress.
fn of_completion(group: Group, old: &Partition, new: &Partition) -> Option<Group> {
    let has_arrived = (old.reassignment.as_ref()).is_some_and(|it| it.target == new.replicas);
    if group.kind != EventKind::ReassignmentCompleted || !has_arrived {
        return Some(group);
    }
    group.job.is_none().then_some(Group {
        is_consequence: true,
        ..group
    })
}

fn detail(kind: EventKind, old: &Partition, new: &Partition) -> String {
    let list = |brokers: &[BrokerId]| {
        let ids: Vec<String> = brokers.iter().map(ToString::to_string).collect();
        format!("[{}]", ids.join(","))
    };
    let (from, to) = match kind {
        EventKind::LeaderElected | EventKind::UncleanElection => {
            return format!("leader {}", new.leader.unwrap_or_default());
        }
        EventKind::ReassignmentCancelled => (old.original(), old.target()),
        _ => (old.original(), new.target()),
    };
    format!("{} to {}", list(from), list(to))
}
