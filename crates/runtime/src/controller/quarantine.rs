//! Feeds the [`StallDetector`], publishes its findings and commits its decisions.

use std::sync::Arc;
use std::time::Duration;

use dmq_controller::stalls::{
    Contacts, Finding, Mode, Observations, StallDetector, TICK, Timeouts,
};
use dmq_metadata::{Command, Term};
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::brokers::{BrokerClient, OffsetProbes, blocking, uptime};
use crate::handle::Handle;
use crate::health::{Health, stage_name};

/// Returns what the brokers have sent to this node in a term.
pub type ContactSource = Box<dyn Fn(Term) -> Contacts + Send + Sync>;

pub struct QuarantineRunner {
    pub handle: Handle,
    pub health: Arc<Health>,
    pub brokers: BrokerClient,
    pub mode: Mode,
    pub session_timeout: Duration,
    pub contacts: ContactSource,
}

impl QuarantineRunner {
    /// Runs forever, on every node that has a Kafka listener.
    pub async fn run(self) {
        loop {
            if let Err(error) = self.lead(self.handle.status().term).await {
                tracing::error!(error, "failed to check for sick brokers; retrying");
            }
            self.health.findings.send_replace(Vec::new());
            self.health.probe_denial.send_replace(None);
            sleep(TICK).await;
        }
    }

    /// Returns when this node is not the controller in `term`. No observation outlasts the term.
    async fn lead(&self, term: Term) -> Result<(), String> {
        let mut detector = StallDetector::default();
        let mut probes = self.brokers.log_ends.clone().map(OffsetProbes::new);
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.reset();
        while self.leads(term) {
            let readings = probes.as_ref().map(OffsetProbes::take_readings);
            // The clock comes before the fetches, so that a pause here cannot make them look stale.
            let now = uptime();
            let contacts = (self.contacts)(term);
            let view = self.handle.view();
            let mode = self.mode;
            let timeouts = Timeouts::new(self.session_timeout);
            let status = self.handle.status();
            // A verdict scans the suspect's partitions.
            let step = move || {
                let decision = detector.step(&Observations {
                    now,
                    image: &view.image,
                    mode,
                    timeouts,
                    is_frozen: status.is_leadership_frozen,
                    is_shutdown_delayed: status.is_shutdown_delayed,
                    contacts: &contacts,
                    readings: &readings.unwrap_or_default(),
                });
                (detector, decision)
            };
            let (stepped, decision) = blocking(step).await?;
            detector = stepped;
            self.publish(decision.findings, now);
            if let Some(command) = decision.command.filter(|_| self.leads(term)) {
                tokio::spawn(commit(self.handle.clone(), command));
            }
            if let Some(probes) = &mut probes {
                let view = self.handle.view();
                probes.ask(&view.image, decision.questions);
                self.publish_denial(probes.denial(&view.image));
            }
            ticks.tick().await;
        }
        Ok(())
    }

    fn leads(&self, term: Term) -> bool {
        let status = self.handle.status();
        status.is_caught_up_leader()
            && status.term == term
            && self.handle.view().image.serves_kafka()
    }

    /// Logs only what has changed. The list of peers can change on every tick, so it does not count.
    fn publish(&self, findings: Vec<Finding>, now: Duration) {
        let before = self.health.findings.borrow().clone();
        let verdict = |it: &Finding| (it.broker, it.evidence.name(), it.obstacle);
        for finding in &findings {
            if before.iter().all(|it| verdict(it) != verdict(finding)) {
                tracing::warn!(
                    broker = finding.broker.0,
                    evidence = finding.evidence.to_string(),
                    lasted = ?now.saturating_sub(finding.since),
                    not_quarantined_because = finding.obstacle.map(|it| it.to_string()),
                    "a Kafka broker looks sick"
                );
            }
        }
        let view = self.handle.view();
        for broker in before.iter().map(|it| it.broker) {
            if view.image.is_active(broker) && findings.iter().all(|it| it.broker != broker) {
                tracing::info!(broker = broker.0, "a Kafka broker is no longer suspected");
            }
        }
        self.health.findings.send_replace(findings);
    }

    fn publish_denial(&self, denial: Option<String>) {
        if self
            .health
            .probe_denial
            .send_replace(denial.clone())
            .is_none()
            && let Some(denial) = denial
        {
            tracing::warn!("{denial}");
        }
    }
}

/// Does not retry, because the detector repeats a decision that is still due.
async fn commit(handle: Handle, command: Command) {
    match (
        super::longest_log::commit(&handle, command.clone()).await,
        command,
    ) {
        (Ok(()), Command::SetQuarantine(change)) => tracing::info!(
            broker = change.broker_id.0,
            stage = stage_name(change.stage),
            reason = change.reason,
            strikes = change.strikes,
            "changed a broker's quarantine"
        ),
        (Ok(()), _) => {}
        (Err(error), _) => tracing::warn!(error, "failed to commit a decision about a sick broker"),
    }
}
