//! The procedures of the manual, with the points at which faults strike.

use std::fs;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::CLUSTER_ID;
use dmq_harness::local::Process;

use super::advice::{Recovery, recommended_broker};
use super::round::{BROKERS, Overlap, POINTS, Procedure};
use super::trial::{BLOCKED_AFTER, TIMEOUT, Trial, items};

/// Makes the copies last for some seconds, in several waves.
const SLOWLY: &str = "--strict --throttle 60KB --wave-size 3";
/// This flag waives the guarantee, so it is passed only once the faults have ended.
const ACCEPT_RISK: &str = "--accept-lower-min-isr";
const ACCEPT_DOWNTIME: &str = "--accept-downtime";

impl Trial<'_> {
    pub(super) async fn perform(&mut self, overlap: &Overlap) -> anyhow::Result<()> {
        match overlap.procedure {
            Procedure::Drain(id) => {
                Box::pin(self.move_replicas(&format!("brokers drain {id}"))).await?;
                let all = self.replicas().await?;
                ensure!(
                    all.values().all(|it| !it.contains(&id)),
                    "the drain left {all:?}"
                );
                self.insist(&format!("dmqctl brokers uncordon {id}"))
                    .await
                    .map(drop)
            }
            Procedure::Rebalance => Box::pin(self.move_replicas("rebalance")).await,
            Procedure::ReplicationFactor(factor) => {
                let alter = format!(
                    "topics alter {} --replication-factor {factor}",
                    self.topic(0)
                );
                Box::pin(self.move_replicas(&alter)).await?;
                let all = self.replicas().await?;
                ensure!(
                    all.values().all(|it| it.len() == factor),
                    "the change left {all:?}"
                );
                Ok(())
            }
            Procedure::RollingRestart => Box::pin(self.restart_brokers(overlap.brokers)).await,
            Procedure::UpgradeQuorum => Box::pin(self.upgrade_quorum()).await,
            Procedure::ScaleQuorum => Box::pin(self.scale_quorum()).await,
            Procedure::Rebuild { times } => Box::pin(self.lose_and_rebuild(times)).await,
        }
    }

    /// `move-replicas.md` and `remove-broker.md`.
    async fn move_replicas(&mut self, arguments: &str) -> anyhow::Result<()> {
        // The brokers share the disk of the machine, however full that is.
        let line = format!("dmqctl {arguments} --max-disk-percent 100");
        self.step(&format!("$ {line} {SLOWLY}"));
        let mut command = self.command(&format!("{line} {SLOWLY}"));
        let mut process = Process::start(&mut command, self.shell.dir().join("moves.log"))?;
        let started = Instant::now();
        while process.exit_status()?.is_none()
            && items(&self.query("reassignments list").await?).is_empty()
        {
            ensure!(
                started.elapsed() < TIMEOUT,
                "no move starts: {}",
                process.output()
            );
            self.tick().await?;
        }
        for point in 1..POINTS {
            self.reach(point).await?;
            self.tick().await?;
        }
        let started = Instant::now();
        let can_copy = self.faulty_brokers().len() < BROKERS;
        while can_copy && process.exit_status()?.is_none() && started.elapsed() < BLOCKED_AFTER {
            self.tick().await?;
        }
        self.step(&format!("the command has printed:\n{}", process.output()));
        let is_stuck = process.exit_status()?.is_none();
        drop(process);
        // The guide advises planning again without a broker that does not return soon.
        if is_stuck && let [id] = self.faulty_brokers()[..] {
            self.show(&format!("dmqctl reassignments cancel --broker {id}"))
                .await?;
            self.show(&format!("{line} --no-throttle --max-wait 5s"))
                .await?;
        }
        self.heal().await?;
        let resume = format!("{line} --no-throttle --max-wait 2m");
        let resumed = self.show(&resume).await?;
        if !resumed.succeeded {
            let flag = if resumed.text.contains(ACCEPT_RISK) {
                ACCEPT_RISK
            } else {
                ""
            };
            self.insist(&format!("{resume} {flag}")).await?;
        }
        self.insist("dmqctl reassignments wait").await.map(drop)
    }

    /// `restart-brokers.md`. Faults strike while a broker is starting.
    async fn restart_brokers(&mut self, brokers: [usize; 3]) -> anyhow::Result<()> {
        for (point, id) in (1..).zip(brokers) {
            let mut probe = format!("dmqctl brokers wait --safe-to-restart {id}");
            let first = self.attempt(&format!("{probe} --max-wait 0")).await?;
            if first.text.contains(ACCEPT_DOWNTIME) {
                probe = format!("{probe} {ACCEPT_DOWNTIME}");
            }
            self.pass(&probe).await?;
            self.stop_broker(id).await?;
            Box::pin(self.restore_brokers(&[id])).await?;
            self.reach(point).await?;
            let started = Instant::now();
            while !self.is_up(id) && !self.faulty_brokers().contains(&id) {
                ensure!(started.elapsed() < TIMEOUT, "broker {id} does not start");
                self.tick().await?;
            }
            self.pass(&format!("dmqctl brokers wait --caught-up {id}"))
                .await?;
        }
        Ok(())
    }

    /// Waits for a restart probe, and ends the faults if they block it.
    async fn pass(&mut self, probe: &str) -> anyhow::Result<()> {
        let probe = format!("{probe} --max-wait 5");
        if !self.show(&probe).await?.succeeded {
            self.heal().await?;
            self.insist(&probe).await?;
        }
        Ok(())
    }

    /// `upgrade.md`, on a quorum that runs the previous release.
    async fn upgrade_quorum(&mut self) -> anyhow::Result<()> {
        let controller = self.cluster.quorum.leading().await?;
        let mut order = self.cluster.quorum.others(controller);
        order.push(controller);
        for (point, id) in (1..).zip(order) {
            self.step(&format!("upgrading node {id}"));
            self.restore_if_lost(id)?;
            let wait = "dmqctl quorum wait --max-wait 5";
            self.insist(&format!("{wait} --safe-to-restart {id}"))
                .await?;
            let node = self.cluster.quorum.node(id)?;
            node.stop().await?;
            node.set_program(None);
            node.start()?;
            self.reach(point).await?;
            self.insist(&format!("{wait} --caught-up {id}")).await?;
        }
        let features = self.query("features get").await?;
        let level = &features["supportedMax"];
        self.retry_until(
            &format!("dmqctl features set --level {level}"),
            "features get",
            |it| it["featureLevel"] == *level,
        )
        .await
    }

    /// `scale.md`, from three nodes to five and back.
    async fn scale_quorum(&mut self) -> anyhow::Result<()> {
        for (point, id) in [(1, 4), (2, 5)] {
            self.step(&format!("adding node {id}"));
            self.cluster.quorum.configure_alone(id, &[1, 2, 3])?;
            let flags = self.node_flags(id);
            let format = format!("dmq-metadata format --join --cluster-id {CLUSTER_ID} {flags}");
            self.insist(&format).await?;
            let node = self.cluster.quorum.node(id)?;
            node.start()?;
            let add = format!("dmqctl quorum add 127.0.0.1:{} --voter", node.rest_port);
            let _adding =
                Process::start(&mut self.command(&add), self.shell.dir().join("add.log"))?;
            self.reach(point).await?;
            self.insist(&add).await?;
        }
        for id in [5, 4] {
            self.step(&format!("removing node {id}"));
            self.retry_until(
                &format!("dmqctl quorum remove {id}"),
                "quorum members",
                |all| items(all).iter().all(|member| member["id"] != id),
            )
            .await?;
            self.restore_if_lost(id)?;
            self.cluster.quorum.retire(id)?;
            self.reach(3).await?;
        }
        Ok(())
    }

    /// Retries a command that fails once it has taken effect, until a query shows that effect.
    async fn retry_until(
        &mut self,
        line: &str,
        query: &str,
        is_done: impl Fn(&serde_json::Value) -> bool,
    ) -> anyhow::Result<()> {
        let started = Instant::now();
        while !self.show(line).await?.succeeded && !is_done(&self.query(query).await?) {
            ensure!(started.elapsed() < TIMEOUT, "`{line}` keeps failing");
            self.restore_node()?;
            self.tick().await?;
        }
        Ok(())
    }

    fn restore_if_lost(&mut self, node: u32) -> anyhow::Result<()> {
        if self.outages.lost_node() == Some(node) {
            self.restore_node()?;
        }
        Ok(())
    }

    fn node_flags(&self, id: u32) -> String {
        let quorum = &self.cluster.quorum;
        let (config, data) = (quorum.configuration_file(id), quorum.dir().join("data"));
        format!(
            "--node-id {id} --config {} --log-dir {}",
            config.display(),
            data.display()
        )
    }

    /// `rebuild-kafka.md`. The recovery stays unconfirmed for as long as a broker is absent.
    async fn lose_and_rebuild(&mut self, times: usize) -> anyhow::Result<()> {
        for time in 1..=times {
            self.destroy_quorum()?;
            self.reach_without_quorum(1).await?;
            Box::pin(self.rebuild_quorum()).await?;
            self.reach(2).await?;
            let started = Instant::now();
            while self.advance_recovery().await? == Recovery::Checking {
                ensure!(
                    started.elapsed() < TIMEOUT,
                    "a running broker stays unchecked"
                );
                self.tick().await?;
            }
            let up: Vec<usize> = (0..BROKERS).filter(|id| self.is_up(*id)).take(3).collect();
            if !up.is_empty() {
                Box::pin(self.start_writing(&self.topic(time), &[up])).await?;
                // A rebuild may lose a topic that no broker has seen.
                if !self.fill(2 * BLOCKED_AFTER).await? {
                    self.heal().await?;
                }
            }
            self.reach(3).await?;
        }
        Ok(())
    }

    pub(super) fn destroy_quorum(&mut self) -> anyhow::Result<()> {
        self.restore_node()?;
        self.step("destroying all nodes and their disks");
        let quorum = &mut self.cluster.quorum;
        for node in quorum.nodes() {
            node.kill()?;
        }
        Ok((1..=3).try_for_each(|id| fs::remove_dir_all(quorum.data_directory(id)))?)
    }

    pub(super) async fn rebuild_quorum(&mut self) -> anyhow::Result<()> {
        let dir = |id: usize| self.cluster.brokers[id].log_dirs()[0].clone();
        let has_copy = |id: &usize| {
            !self.outages.is_wiped(*id) && dir(*id).join("__cluster_metadata-0").exists()
        };
        let ids: Vec<usize> = (0..BROKERS).filter(has_copy).collect();
        let copies: Vec<String> = ids
            .iter()
            .map(|id| dir(*id).display().to_string())
            .collect();
        let rebuild = format!(
            "dmq-metadata kafka rebuild --output rebuilt {}",
            copies.join(" ")
        );
        let mut report = self.show(&rebuild).await?;
        if !report.succeeded && report.text.contains("--from-broker") {
            let id = recommended_broker(&report.text).context("the rebuild lists no history")?;
            report = self.show(&format!("{rebuild} --from-broker {id}")).await?;
        }
        ensure!(report.succeeded, "the rebuild failed: {}", report.text);
        for id in 1..=3 {
            let restore = format!(
                "dmq-metadata restore --all-nodes rebuilt {}",
                self.node_flags(id)
            );
            let restored = self.attempt(&restore).await?;
            ensure!(restored.succeeded, "`{restore}` failed: {}", restored.text);
        }
        fs::remove_file(self.shell.dir().join("rebuilt"))?;
        self.cluster.quorum.start_all()
    }
}
