//! Compares what the product reports with what clients see, and follows its advice.

use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_harness::kafka::CLUSTER_ID;
use serde_json::Value;

use super::round::BROKERS;
use super::trial::{BLOCKED_AFTER, TIMEOUT, Trial, items};

/// Several times as long as a session, a follower's lag limit and a producer's request together.
const UNNOTICED_MAX: Duration = Duration::from_secs(90);

/// How far a recovery has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Recovery {
    Confirmed,
    /// A broker that is up has not fetched yet.
    Checking,
    /// Only brokers that are down have not fetched.
    BrokersAbsent,
    BrokersHeld,
}

impl Trial<'_> {
    /// Waits until either every partition accepts writes, or `check` reports a problem. Returns
    /// that report.
    pub(super) async fn expect_writes_or_alarm(&mut self) -> anyhow::Result<Option<String>> {
        let (started, before) = (Instant::now(), self.counts().await?);
        loop {
            self.tick().await?;
            let check = self.attempt("dmqctl check").await?;
            if !check.succeeded {
                return Ok(Some(check.text));
            }
            let stalled = self.stalled(&before).await?;
            if stalled.is_empty() {
                return Ok(None);
            }
            ensure!(
                started.elapsed() < UNNOTICED_MAX,
                "`check` keeps reporting `healthy` while writes to {stalled:?} fail"
            );
        }
    }

    /// Ends all faults, and follows the advice until the cluster is healthy and accepts writes.
    pub(super) async fn heal(&mut self) -> anyhow::Result<()> {
        let faulty = self.faulty_brokers();
        if !faulty.is_empty() {
            if let Some(report) = Box::pin(self.expect_writes_or_alarm()).await? {
                Box::pin(self.mitigate(&report, &faulty)).await?;
            }
            Box::pin(self.restore_brokers(&faulty)).await?;
        }
        self.restore_node()?;
        Box::pin(self.finish_recovery()).await?;
        Box::pin(self.expect_all_partitions()).await?;
        let started = Instant::now();
        while let Some(id) = (0..BROKERS).find(|id| !self.is_up(*id)) {
            ensure!(
                started.elapsed() < TIMEOUT,
                "the cluster does not heal: broker {id} does not start"
            );
            self.tick().await?;
        }
        let (started, mut changed, mut last) = (Instant::now(), Instant::now(), String::new());
        while let Some(report) = Box::pin(self.expect_writes_or_alarm()).await? {
            ensure!(
                started.elapsed() < TIMEOUT,
                "the cluster does not heal: {report}"
            );
            if report.contains("is quarantined") {
                // The controller must end a first automatic quarantine by itself. Rounds repeat
                // faults so often that its backoff would soon exceed the timeout.
                self.release(|it| it["isAutomatic"] == false || it["strikes"] != 0)
                    .await?;
            }
            Box::pin(self.restart_stale_brokers(&report)).await?;
            if report != last {
                self.step(&report);
                (changed, last) = (Instant::now(), report);
            } else if changed.elapsed() > 2 * BLOCKED_AFTER {
                for command in advised_commands(&report) {
                    self.show(command).await?;
                }
                changed = Instant::now();
            }
        }
        self.step("healthy");
        Ok(())
    }

    /// The nodes keep so few records that a paused broker soon cannot replay a move.
    async fn restart_stale_brokers(&mut self, report: &str) -> anyhow::Result<()> {
        for id in 0..BROKERS {
            if report.contains(&format!("broker {id} gets no metadata and stays fenced")) {
                self.step(&format!("restarting broker {id}, as `check` advises"));
                self.stop_broker(id).await?;
                self.cluster.brokers[id].start()?;
                self.cluster.brokers[id].wait_until_ready().await?;
            }
        }
        Ok(())
    }

    /// Ends the quarantines and probations that match.
    pub(super) async fn release(&mut self, matches: fn(&Value) -> bool) -> anyhow::Result<()> {
        for broker in items(&self.query("brokers list").await?) {
            if broker.get("quarantine").is_some_and(matches) {
                let id = &broker["id"];
                self.step(&format!("releasing broker {id}: {}", broker["quarantine"]));
                self.insist(&format!("dmqctl brokers release {id}")).await?;
            }
        }
        Ok(())
    }

    /// Follows the advice of `check` while these brokers still have their faults.
    async fn mitigate(&mut self, report: &str, faulty: &[usize]) -> anyhow::Result<()> {
        self.step(report);
        for id in faulty {
            let quarantine = format!("dmqctl brokers quarantine {id}");
            if report.contains("a manual quarantine") && report.contains(&quarantine) {
                self.show(&format!("{quarantine} --yes")).await?;
            }
        }
        if report.contains(crate::directories::REBALANCE_ADVICE) {
            let flags = "--max-disk-percent 100 --no-throttle --max-wait 15s";
            self.show(&format!("dmqctl rebalance {flags}")).await?;
        }
        // The other choice is to wait, which is right unless the absent disks are gone for good.
        let is_final = (0..BROKERS).all(|id| self.is_up(id) || self.outages.is_wiped(id));
        if is_final && report.contains("or give those up with") {
            // Afterwards, the wiped disks would seem to have the last copy of what the election lost.
            Box::pin(self.settle_disks(faulty)).await?;
            self.show("dmqctl partitions elect --unclean --all").await?;
        }
        Ok(())
    }

    /// Confirms a recovery if every broker follows the quorum, as the guide says.
    pub(super) async fn advance_recovery(&mut self) -> anyhow::Result<Recovery> {
        let status = self.query("kafka status").await?;
        let unchecked = items(&status["uncheckedBrokers"]);
        let is_expected = |id: usize| self.is_up(id) && unchecked.iter().any(|it| *it == id);
        if status["isController"] != true || (0..BROKERS).any(is_expected) {
            return Ok(Recovery::Checking);
        }
        let is_unconfirmed = status["recoveryUnconfirmed"] == true;
        if is_unconfirmed && !unchecked.is_empty() {
            return Ok(Recovery::BrokersAbsent);
        }
        if !items(&status["heldBrokers"]).is_empty() {
            return Ok(Recovery::BrokersHeld);
        }
        if is_unconfirmed {
            self.confirm_recovery().await?;
        }
        Ok(Recovery::Confirmed)
    }

    /// Takes the next step that `kafka status` names, until no broker is held.
    async fn finish_recovery(&mut self) -> anyhow::Result<()> {
        let (started, mut unheld, mut has_rebuilt) = (Instant::now(), Instant::now(), false);
        loop {
            match self.advance_recovery().await? {
                Recovery::Confirmed => return Ok(()),
                Recovery::Checking | Recovery::BrokersAbsent => unheld = Instant::now(),
                // A broker of which the rebuild had no copy is held until it has started.
                Recovery::BrokersHeld if unheld.elapsed() < BLOCKED_AFTER => {}
                Recovery::BrokersHeld => {
                    let status = self.show("dmqctl kafka status").await?.text;
                    if advises_rebuild(&status) && !has_rebuilt {
                        self.destroy_quorum()?;
                        Box::pin(self.rebuild_quorum()).await?;
                        has_rebuilt = true;
                    } else {
                        self.confirm_recovery().await?;
                        // Advice that goes in circles is a failure, but lost records are a worse one.
                        Box::pin(self.expect_all_partitions()).await?;
                        ensure!(
                            !advises_rebuild(&status),
                            "the cluster does not heal: the advised rebuild leads to the same advice"
                        );
                    }
                    unheld = Instant::now();
                }
            }
            ensure!(
                started.elapsed() < TIMEOUT,
                "the cluster does not heal: brokers stay held or unchecked"
            );
            self.tick().await?;
        }
    }

    async fn confirm_recovery(&mut self) -> anyhow::Result<()> {
        self.step("confirming the recovery");
        let confirm = format!("dmqctl kafka confirm-recovery --force-cluster-id {CLUSTER_ID}");
        self.insist(&confirm).await.map(drop)
    }
}

/// Leaves out a release, which would hide an automatic quarantine that never ends.
fn advised_commands(report: &str) -> Vec<&str> {
    let quoted = report.split('`').skip(1).step_by(2);
    quoted
        .filter(|it| it.starts_with("dmqctl ") && !it.contains("brokers release"))
        .collect()
}

fn advises_rebuild(status: &str) -> bool {
    let mut steps = status
        .lines()
        .filter_map(|line| line.strip_prefix("Next step"));
    steps.any(|step| step.contains("rebuild the quorum"))
}

/// Returns a broker of the history that `kafka rebuild` recommends, or else of the one that clients
/// last wrote to. That is the newest, and listed first, because no round restores an old backup.
pub(super) fn recommended_broker(report: &str) -> Option<usize> {
    let with = |text: &str| report.lines().find(|line| line.contains(text));
    let line = with("probably has your records").or_else(|| with("  - broker"))?;
    let mut numbers = line.split(|it: char| !it.is_ascii_digit());
    numbers.find_map(|number| number.parse().ok())
}
