//! The part of the verdict that covers quarantined, suspected and slow brokers.
//!
//! A summary has the evidence, and nothing that changes within a stage, because the operator records
//! an event for each new one. A message has no durations, because the operator copies it into a
//! condition.

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind};
use dmq_api::rest::quarantine::{BrokerQuarantine, QuarantineStage};
use dmq_controller::stalls::{Finding, Obstacle, Symptom};
use dmq_metadata::quarantine::{self, Origin, Quarantine, Stage};
use dmq_metadata::{BrokerId, Image, PartitionKey, kept_leaders};

use crate::wording::Wording;

const INSPECT: &str = "check its disks, network and GC pauses";
const NAMED_PARTITIONS_MAX: usize = 10;

/// Adds the quarantines and the detector's findings, ahead of the problems that they cause.
pub(crate) fn assess(health: &mut BrokerHealth, image: &Image, findings: &[Finding]) {
    health.quarantines = image.quarantines().map(|(id, it)| row(id, it)).collect();
    let stored = image
        .quarantines()
        .map(|(id, it)| (id, of_quarantine(image, id, it)));
    // The findings can be one tick older than the image.
    let current = (findings.iter()).filter(|it| {
        image
            .broker(it.broker)
            .is_some_and(|it| !it.is_quarantined())
    });
    let mut causes = Vec::new();
    for (id, found) in stored.chain(current.map(|it| (it.broker, of_suspect(it)))) {
        let found = found.about("broker", id);
        let is_working = matches!(
            found.kind,
            FindingKind::BrokerSlow | FindingKind::BrokerOnProbation
        );
        // A fenced broker is already a problem, and that is the one to solve first.
        if is_working || !image.has_live_replicas_on(id) || health.fenced_brokers.contains(&id.0) {
            health.warnings.push(found.critical(false));
        } else {
            causes.push(found);
        }
    }
    health.problems.splice(..0, causes);
}

fn row(id: BrokerId, stored: &Quarantine) -> BrokerQuarantine {
    let mut row = BrokerQuarantine::default();
    (row.broker_id, row.since_ms, row.strikes) = (id.0, stored.since.0, stored.strikes);
    row.stage = match stored.stage {
        Stage::Quarantined => QuarantineStage::Quarantined,
        Stage::Probation => QuarantineStage::Probation,
    };
    row.is_automatic = stored.origin == Origin::Automatic;
    row.reason.clone_from(&stored.reason);
    row
}

fn of_quarantine(image: &Image, id: BrokerId, stored: &Quarantine) -> BrokerProblem {
    let reason = match stored.reason.as_str() {
        "" => String::new(),
        reason => format!(" ({reason})"),
    };
    let details = format!("brokers get {id}");
    if stored.stage == Stage::Probation {
        let summary = format!("broker {id} is on probation after a quarantine{reason}");
        return FindingKind::BrokerOnProbation
            .finding(summary, details)
            .with_detail("the controller lets it lead again once it has stayed in sync");
    }
    let impact = quarantine::assess_as(image, id, stored.origin);
    let kept = impact.kept.len();
    let blocked = impact.blocked.len();
    let is_coordinator = quarantine::keeps_coordinators(image, id);
    // A preview would suggest a manual quarantine, which moves the coordinators unsafely.
    let command = if kept + blocked > 0 && !is_coordinator {
        preview(id)
    } else {
        details
    };
    let finding = |summary| FindingKind::BrokerQuarantined.finding(summary, command);
    let mut found = match stored.origin {
        Origin::Automatic => finding(format!("broker {id} is quarantined{reason}")).with_advice(
            &format!("{INSPECT}, and the controller releases it once it recovers or restarts"),
        ),
        Origin::Manual => finding(format!(
            "broker {id} is quarantined by an administrator{reason}"
        ))
        .with_advice(&format!("run `brokers release {id}` once it is repaired")),
    };
    if kept > 0 {
        found = found.with_detail(&format!("partitions that still depend on it: {kept}"));
    }
    if let Some(names) = kept_leader_names(image, id, &impact.kept) {
        let alternative = if is_coordinator {
            String::new()
        } else {
            format!(" or run `brokers quarantine {id}`")
        };
        found = found.with_detail(&format!(
            "it still leads {names}, because it may have acknowledged records that no other \
             replica has; to move them at the cost of those records, kill it{alternative}"
        ));
    }
    if is_coordinator {
        found = found.with_detail(
            "it stays a transaction coordinator while it cannot apply metadata, so kill it if you \
             cannot repair it soon",
        );
    }
    if blocked > 0 {
        found = found.with_detail(&format!(
            "partitions that reject writes with acks=all until it is released and in sync: {blocked}"
        ));
    }
    // Only the detector's evidence shows that the broker fails to serve what it keeps.
    found.critical(blocked > 0 || (kept > 0 && stored.origin == Origin::Automatic))
}

/// Names the partitions that would have another leader if the quarantine were not a safe one.
fn kept_leader_names(image: &Image, broker: BrokerId, kept: &[PartitionKey]) -> Option<String> {
    let mut names = kept.iter().filter_map(|&(topic, id)| {
        let successors = kept_leaders::successors(image, image.partition(topic, id)?, broker);
        let topic = image
            .topic_by_id(topic)
            .filter(|_| !successors.is_empty())?;
        Some(format!("{}:{id}", topic.name))
    });
    let first: Vec<String> = names.by_ref().take(NAMED_PARTITIONS_MAX).collect();
    let listed = first.join(", ");
    match names.count() {
        0 => (!first.is_empty()).then_some(listed),
        more => Some(format!("{listed} and {more} more")),
    }
}

fn of_suspect(finding: &Finding) -> BrokerProblem {
    let id = finding.broker;
    let symptom = &finding.symptom;
    let details = format!("brokers get {id}");
    if matches!(symptom, Symptom::Slow { .. }) {
        let summary = format!("broker {id} is slow ({symptom})");
        return FindingKind::BrokerSlow
            .finding(summary, details)
            .with_advice(INSPECT);
    }
    let (advice, command) = match finding.obstacle {
        Some(Obstacle::SeveralSuspects | Obstacle::Ambiguous | Obstacle::ControllerUnsure) => (
            "check the network and the load of the whole cluster",
            "brokers list".to_owned(),
        ),
        Some(Obstacle::Frozen) => ("end the hold first", "kafka status".to_owned()),
        Some(Obstacle::FeatureLevel(_)) => (
            "it keeps all its partitions, so repair it, finish the upgrade, or preview a manual \
             quarantine",
            preview(id),
        ),
        Some(Obstacle::Throttled) => (
            "remove the throttles that no move needs, or preview a manual quarantine",
            preview(id),
        ),
        Some(Obstacle::Unconfirmed) => (
            "check its disks, and if writes are failing, preview a manual quarantine",
            preview(id),
        ),
        Some(Obstacle::ReportOnly | Obstacle::CannotSpare | Obstacle::AnotherQuarantined(_)) => {
            ("repair it, or preview a manual quarantine", preview(id))
        }
        _ => (INSPECT, details),
    };
    let status = finding.obstacle.map_or_else(
        || "it is being quarantined".to_owned(),
        |obstacle| format!("it is not quarantined because {obstacle}"),
    );
    let may_be_working = matches!(
        finding.obstacle,
        Some(Obstacle::StillReplicating | Obstacle::Starting | Obstacle::ControllerUnsure)
    );
    let summary = format!("broker {id} appears to be sick ({symptom})");
    FindingKind::BrokerSuspected
        .finding(summary, command)
        .with_detail(&status)
        .with_advice(advice)
        .critical(!may_be_working)
}

fn preview(id: BrokerId) -> String {
    format!("brokers quarantine {id} --dry-run")
}
