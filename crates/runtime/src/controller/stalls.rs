//! Feeds the [`StallDetector`], publishes its findings and commits its decisions.

use std::sync::Arc;
use std::time::Duration;

use dmq_controller::coordinators::CoordinatorTransfer;
use dmq_controller::stalls::{Finding, Mode, Observations, StallDetector, TICK, Timeouts};
use dmq_metadata::events::{EventKind, EventSubject, Evidence};
use dmq_metadata::{Command, Image, RecordEvent};
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::{Controller, Tenure};
use crate::brokers::{OffsetProbes, blocking, uptime};
use crate::health::{Health, stage_name};

pub(super) async fn run(
    controller: Controller,
    tenure: Tenure,
    mode: Mode,
    session_timeout: Duration,
) {
    let timeouts = Timeouts::new(session_timeout);
    loop {
        if tenure.handle.view().image.serves_kafka()
            && let Err(error) = detect(&controller, &tenure, mode, timeouts).await
        {
            tracing::error!(error, "failed to check for sick brokers; retrying");
        }
        sleep(TICK).await;
    }
}

/// Returns only if a step panics.
async fn detect(
    controller: &Controller,
    tenure: &Tenure,
    mode: Mode,
    timeouts: Timeouts,
) -> Result<(), String> {
    let handle = &tenure.handle;
    let publisher = Publisher(Arc::clone(&controller.health));
    let mut detector = StallDetector::default();
    let mut transfer = CoordinatorTransfer::default();
    let mut probes = controller.brokers.log_ends.clone().map(OffsetProbes::new);
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let readings = probes.as_ref().map(OffsetProbes::take_readings);
        // The clock comes before the fetches, so that a pause here cannot make them look stale.
        let now = uptime();
        let contacts = controller
            .activity
            .positions()
            .contacts(tenure.term, uptime());
        let view = handle.view();
        let status = handle.status();
        let activity = Arc::clone(&controller.activity);
        // A verdict scans the suspect's partitions.
        let step = move || {
            let mut decision = detector.step(&Observations {
                now,
                image: &view.image,
                mode,
                timeouts,
                is_frozen: status.is_leadership_frozen,
                is_shutdown_delayed: status.is_shutdown_delayed,
                contacts: &contacts,
                readings: &readings.unwrap_or_default(),
            });
            let applied = |broker| activity.positions().applied_offset(broker);
            let transferred = transfer.step(&view.image, applied);
            decision.command = decision.command.or(transferred);
            (detector, transfer, decision)
        };
        let decision;
        (detector, transfer, decision) = blocking(step).await?;
        let view = handle.view();
        for finding in publisher.findings(decision.findings, &view.image, now) {
            tokio::spawn(record(tenure.clone(), finding));
        }
        if let Some(command) = decision.command {
            tokio::spawn(commit(tenure.clone(), command));
        }
        if let Some(probes) = &mut probes {
            probes.ask(&view.image, decision.questions);
        }
    }
}

/// Withdraws what it has published when it is dropped.
struct Publisher(Arc<Health>);

impl Publisher {
    /// Logs and returns only what has changed. The list of peers can change on every tick, so it
    /// does not count.
    fn findings(&self, findings: Vec<Finding>, image: &Image, now: Duration) -> Vec<Finding> {
        let mut new = Vec::new();
        let before = self.0.findings.borrow().clone();
        let verdict = |it: &Finding| (it.broker, it.symptom.name(), it.obstacle);
        for finding in &findings {
            if before.iter().all(|it| verdict(it) != verdict(finding)) {
                tracing::warn!(
                    broker = finding.broker.0,
                    evidence = finding.symptom.to_string(),
                    lasted = ?now.saturating_sub(finding.since),
                    not_quarantined_because = finding.obstacle.map(|it| it.to_string()),
                    "a Kafka broker looks sick"
                );
                new.push(finding.clone());
            }
        }
        for broker in before.iter().map(|it| it.broker) {
            if image.is_active(broker) && findings.iter().all(|it| it.broker != broker) {
                tracing::info!(broker = broker.0, "a Kafka broker is no longer suspected");
            }
        }
        self.0.findings.send_replace(findings);
        new
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        self.0.findings.send_replace(Vec::new());
    }
}

async fn record(tenure: Tenure, finding: Finding) {
    let subject = EventSubject::broker(finding.broker);
    let obstacle = finding
        .obstacle
        .map(|it| format!(", but is not quarantined: {it}"));
    let event = RecordEvent {
        kind: EventKind::BrokerSuspected,
        subject: subject.clone(),
        message: format!(
            "broker {} looks sick{}",
            finding.broker,
            obstacle.unwrap_or_default()
        ),
    };
    let text = finding.symptom.to_string();
    let evidence = vec![Evidence { subject, text }];
    if let Err(error) = tenure
        .commit_with(Command::RecordEvent(event), evidence)
        .await
    {
        tracing::debug!(%error, "failed to record that a broker looks sick");
    }
}

/// Does not retry, because the detector repeats a decision that is still due.
async fn commit(tenure: Tenure, command: Command) {
    match (tenure.commit(command.clone()).await, command) {
        (Ok(()), Command::SetQuarantine(change)) => tracing::info!(
            broker = change.broker_id.0,
            stage = stage_name(change.stage),
            reason = change.reason,
            strikes = change.strikes,
            "changed a broker's quarantine"
        ),
        (Ok(()), _) => {}
        (Err(error), _) => {
            tracing::warn!(%error, "failed to commit a decision about a sick broker");
        }
    }
}
