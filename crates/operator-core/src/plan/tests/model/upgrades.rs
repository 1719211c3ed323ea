//! Models feature levels, approvals and maintenance windows, and checks that the operator respects
//! them.

use dmq_api::rest::features::FeaturesResponse;
use dmq_api::rest::security::TlsMode;
use dmq_crd::names::annotation;
use dmq_crd::{MaintenanceWindow, UpdateType};

use super::operator::ReconcileAborted;
use super::{Template, World};
use crate::observed::{Author, Observed, Protection, Security};

/// The maintenance window is open for the first minute of every five.
const EVERY: i64 = 300;
const OPEN: i64 = 60;

impl World {
    /// Returns the highest feature level that all running nodes support.
    pub(super) fn common_level(&self) -> u32 {
        let voters = self.pods.keys().filter(|ordinal| self.up(**ordinal));
        voters
            .map(|ordinal| self.known_level(*ordinal))
            .min()
            .unwrap_or(1)
    }

    fn known_level(&self, ordinal: i32) -> u32 {
        let revisions = self.set.as_ref().map(|set| &set.revisions);
        let pod = self.pods.get(&ordinal);
        revisions
            .zip(pod)
            .map_or(0, |(revisions, pod)| revisions[pod.revision].level())
    }

    /// Returns the security settings. A Kafka listener is in the template from the start.
    pub(super) fn security(&self) -> Security {
        let template = self.cluster.spec.kafka.as_ref().map(|_| Protection {
            kafka: Some(TlsMode::Disabled),
            ..Protection::default()
        });
        Security {
            template,
            ..Security::default()
        }
    }

    /// Returns the feature levels that the controller reports.
    pub(super) fn features(&self, leader: i32) -> FeaturesResponse {
        FeaturesResponse {
            feature_level: self.level,
            supported_min: 1,
            supported_max: self.known_level(leader),
            flags: Vec::new(),
        }
    }

    pub(super) fn raise_feature_level(
        &mut self,
        controller: i32,
        level: u32,
        fresh: bool,
    ) -> Result<(), ReconcileAborted> {
        let electors = self.electors();
        let lacking = electors
            .iter()
            .filter(|ordinal| self.known_level(**ordinal) < level);
        let lacking: Vec<i32> = lacking.copied().collect();
        if fresh && !lacking.is_empty() {
            self.record_violation(format!(
                "raised the feature level to {level}, which {lacking:?} do not support"
            ));
        }
        let all_are_up = electors.iter().all(|ordinal| self.votes(*ordinal));
        if self.leader != Some(controller) || !all_are_up || !lacking.is_empty() {
            return Err(ReconcileAborted);
        }
        self.level = level;
        Ok(())
    }

    /// Approves this revision, as a user would.
    pub(in crate::plan::tests) fn approve(&mut self, revision: &str) {
        let annotations = self.cluster.metadata.annotations.get_or_insert_default();
        annotations.insert(
            annotation::APPROVED_REVISION.to_owned(),
            revision.to_owned(),
        );
        self.version += 1;
    }

    /// Sets or removes the `dmq.io/plan-only` annotation.
    pub(in crate::plan::tests) fn plan_only(&mut self, only: bool) {
        let annotations = self.cluster.metadata.annotations.get_or_insert_default();
        if only {
            annotations.insert(annotation::PLAN_ONLY.to_owned(), "true".to_owned());
        } else {
            annotations.remove(annotation::PLAN_ONLY);
        }
        self.version += 1;
    }

    /// Checks that a supervised update changes only one pod before it is approved.
    pub(super) fn check_approval(&mut self, ordinal: i32, reason: &str, fresh: bool) {
        let strategy = &self.cluster.spec.update_strategy;
        let is_roll = reason.starts_with("pod template changed");
        if strategy.type_ != UpdateType::Supervised || !is_roll || !fresh {
            return;
        }
        let Some(set) = &self.set else {
            return;
        };
        let Some(target) = set.update else {
            return;
        };
        let revision = super::observe::revision(target);
        let status = self.cluster.status.as_ref();
        let before = status.and_then(|status| status.current_revision.as_ref());
        let approved = self.cluster.annotation(annotation::APPROVED_REVISION);
        // A pod that is about to be scaled away does not count as the canary.
        let mut staying = self.pods.range(..set.replicas);
        let has_first = staying.any(|(_, pod)| pod.revision == target);
        if has_first && approved != Some(&revision) && before != Some(&revision) {
            self.record_violation(format!(
                "stopped pod {ordinal} for unapproved revision {revision}"
            ));
        }
    }

    /// Returns the maintenance window used in the walks.
    pub(in crate::plan::tests) fn window() -> MaintenanceWindow {
        MaintenanceWindow {
            schedule: "*/5 * * * *".to_owned(),
            duration_minutes: 1,
        }
    }

    /// Returns who caused the desired template to differ from the StatefulSet's.
    pub(super) fn template_change(&self, wanted: &Template) -> Option<Author> {
        let set = self.set.as_ref().filter(|set| set.template != *wanted)?;
        Some(if set.asked == self.cluster.metadata.generation {
            Author::Operator
        } else {
            Author::User
        })
    }

    /// Checks that only user changes and scaling are applied outside the window.
    pub(super) fn check_window(&mut self, observed: &Observed, wanted: &Template, replicas: i32) {
        let is_same_number = self
            .set
            .as_ref()
            .is_some_and(|set| set.replicas == replicas);
        let is_open = observed.now.as_second() % EVERY < OPEN;
        let has_window = observed
            .cluster
            .spec
            .update_strategy
            .maintenance_window
            .is_some();
        let is_operators = self.template_change(wanted) == Some(Author::Operator);
        let is_led = self.term > 0;
        if has_window
            && !is_open
            && is_operators
            && is_same_number
            && is_led
            && self.checker.is_fresh
        {
            self.record_violation("applied a template outside the maintenance window".to_owned());
        }
    }
}
