//! Executes the shell blocks of the Kubernetes guides in order against one SQLite quorum.
//!
//! Each block is tagged after its language, as in ` ```sh verify `, and must be listed in
//! [`GUIDES`]. Checks run once, right after their block, so they fail if a guide's wait returns
//! too early.

use std::fs;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use dmq_harness::checkout;
use dmq_harness::kube::{Namespace, Operator, Quorum, kubectl};
use dmq_harness::terminal::Shell;
use serde_json::Value;

use Action::{Custom, DryRun, Prints, Run, Skip, Voters};

/// What the test does with a shell block.
#[derive(Clone, Copy)]
enum Action {
    /// Runs the block, which must succeed.
    Run,
    /// Runs the block, which must print this text.
    Prints(&'static str),
    /// Runs the block, after which the quorum must have this many voters and pods.
    Voters(u8),
    /// Passes the block to a function that prepares for it, runs it and checks the result.
    Custom(fn(&Session, &str) -> anyhow::Result<()>),
    /// Has the API server validate the block's `kubectl` command, which cannot take effect for this
    /// reason.
    DryRun(&'static str),
    /// Does not run the block, for this reason.
    Skip(&'static str),
}

/// The tags of all shell blocks in a guide, in order.
type Steps = &'static [(&'static str, Action)];

/// The guides in the order in which they run. Each one continues with the quorum that the previous
/// one left.
const GUIDES: [(&str, Steps); 14] = [
    ("install-kubernetes.md", INSTALL),
    ("platforms-kubernetes.md", PLATFORMS),
    ("gitops-kubernetes.md", GITOPS),
    ("kafka-kubernetes.md", KAFKA),
    ("topics-users-kubernetes.md", TOPICS_USERS),
    ("monitor.md", MONITOR),
    ("troubleshoot.md", TROUBLESHOOT),
    ("scale-kubernetes.md", SCALE),
    ("replace-member-kubernetes.md", REPLACE),
    ("recover-kubernetes.md", RECOVER),
    ("upgrade-kubernetes.md", UPGRADE),
    ("secure-kubernetes.md", SECURE),
    ("backup-restore-kubernetes.md", BACKUP),
    ("operate-kubernetes.md", OPERATE),
];

const BUILDS_IMAGES: Action = Skip("needs Docker and a registry or kind; see the image suite");
const PART_OF_TOUR: Action = Skip("e2e::tour runs it");
const NEEDS_BROKERS: Action = Skip("e2e::kafka runs it");
const NEEDS_S3: Action = DryRun("needs a cloud account; e2e::backup uses a fake S3 server");
const NO_PROMETHEUS_OPERATOR: &str = "the test cluster has no Prometheus Operator";

const INSTALL: Steps = &[
    ("images-kind", BUILDS_IMAGES),
    ("images-registry", BUILDS_IMAGES),
    ("operator", Run),
    ("create", Custom(create_quorum)),
    ("wait", Voters(3)),
    ("adopt", Skip("e2e::helm runs it")),
    ("verify", Prints("meta")),
    ("tour:move", PART_OF_TOUR),
    ("tour:roll", PART_OF_TOUR),
    ("tour:remove", PART_OF_TOUR),
];

const PLATFORMS: Steps = &[
    ("openshift", Skip("e2e::postgres installs with this value")),
    ("user", Prints("65532")),
];

const GITOPS: Steps = &[
    ("health", Custom(add_health_checks)),
    ("velero-backup", Skip("the test cluster has no Velero")),
    ("velero-restore", Skip("the test cluster has no Velero")),
];

const KAFKA: Steps = &[
    ("apply", Skip("e2e::kafka applies it with another image")),
    ("wait", NEEDS_BROKERS),
    ("verify", NEEDS_BROKERS),
    ("sizes", NEEDS_BROKERS),
    ("rotate-ca", NEEDS_BROKERS),
    ("delete", NEEDS_BROKERS),
];

const TOPICS_USERS: Steps = &[
    ("create", NEEDS_BROKERS),
    ("wait", NEEDS_BROKERS),
    ("replicas", NEEDS_BROKERS),
    ("password", NEEDS_BROKERS),
    ("export", NEEDS_BROKERS),
];

const MONITOR: Steps = &[
    ("dmqctl-in-pod", Run),
    ("check", Custom(check_health)),
    ("prometheus", Skip("the monitoring suite runs Prometheus")),
    ("backup-metric", Custom(report_backup)),
    ("pod-monitor", DryRun(NO_PROMETHEUS_OPERATOR)),
    ("operator-monitor", Skip(NO_PROMETHEUS_OPERATOR)),
    ("members", Prints("Controller")),
    ("backups", Run),
    ("offline", Run),
];

const TROUBLESHOOT: Steps = &[
    ("describe", Prints("QuorumHealthy")),
    ("plugin", Prints("Controller:")),
    ("status", Prints("Controller:")),
    ("brokers", Run),
    ("replace-database", Voters(3)),
    ("operator", Prints("dmq-operator")),
    ("pending", Prints("log-meta-0")),
    ("logs", Run),
    ("report", Prints("meta-report-")),
];

const SCALE: Steps = &[
    ("up", Run),
    ("up-wait", Voters(5)),
    ("down", Run),
    ("down-wait", Voters(3)),
    ("verify", Prints("TOLERATES")),
];

const REPLACE: Steps = &[
    ("request", Run),
    ("wait", Custom(wait_for_replacement)),
    ("clean-up", Custom(withdraw_replacement)),
    ("verify", Prints("Controller")),
];

const RECOVER: Steps = &[
    ("members", Prints("Running")),
    ("diagnose", Custom(lose_majority)),
    ("request", Run),
    ("wait", Voters(3)),
    ("clean-up", Run),
    ("verify", Prints("Controller:")),
];

const UPGRADE: Steps = &[
    ("operator", Run),
    ("start", Run),
    ("canary", Prints("dmq.io/approved-revision=")),
    ("approve", Custom(approve_upgrade)),
    ("finish", Run),
    ("verify", Prints("Level:")),
    ("certificates", Skip("this quorum has no Kafka listener")),
];

const SECURE: Steps = &[
    ("accounts", Custom(on_single_node)),
    ("tokens", Run),
    ("credentials", Run),
    ("verify", Prints("The certificate for clients is valid")),
    ("insecure", Custom(open_quorum)),
    ("permissive", Run),
    ("enforce", Custom(enforce_authentication)),
    ("rotate-token", Run),
    ("new-token", Run),
    ("rotate-ca", Run),
];

const BACKUP: Steps = &[
    ("s3-secret", NEEDS_S3),
    ("s3-schedule", NEEDS_S3),
    ("pvc", Run),
    ("pvc-schedule", Run),
    ("backup", Run),
    ("list", Prints("Completed")),
    ("delete", Run),
    ("restore", Custom(create_quorum)),
    ("restore-wait", Voters(3)),
    ("verify", Custom(verify_restore)),
];

const OPERATE: Steps = &[
    ("services", Prints("meta-controller")),
    ("drain", Custom(drain)),
    ("uncordon", Run),
    (
        "out-of-service",
        DryRun("slow; e2e::drains sets this taint"),
    ),
    ("plan-only", Custom(on_single_node)),
    ("preview", Prints("Planned steps")),
    ("apply", Run),
    ("restart", Custom(restart_pods)),
    ("expand", DryRun("needs a CSI resizer; see e2e::volumes")),
    ("expand-wait", Prints("log-meta-0")),
    ("hibernate", Run),
    ("resume", Voters(1)),
    ("java-users", Run),
    ("java", Run),
    ("java-services", Prints("broker-0.brokers")),
    ("protect", Run),
    ("delete", Run),
    ("purge", Prints("log-meta-0")),
];

/// Runs `block.sh` with the variables and functions that earlier blocks defined, as if all blocks
/// were typed into one terminal.
const RUNNER: &str = "set -aeo pipefail
source ./state.sh
source ./block.sh
{ export -p; declare -f; } > state.sh
";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn kubernetes_guides_work_as_written() -> anyhow::Result<()> {
    let guides = read_guides()?;
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-guides")?;
    let session = Session::open(namespace.name())?;
    for (position, ((page, steps), blocks)) in GUIDES.into_iter().zip(guides).enumerate() {
        let started = Instant::now();
        if position > 0 {
            session.settle()?;
        }
        for ((tag, action), block) in steps.iter().zip(blocks) {
            println!("--- {page}: {tag}");
            session
                .perform(*action, &block.body)
                .with_context(|| format!("block `{tag}` of {page}"))?;
        }
        println!("FIGURE {page}: {:.1} s", started.elapsed().as_secs_f64());
    }
    namespace.passed();
    Ok(())
}

pub(crate) struct Block {
    tag: String,
    body: String,
}

/// Returns the shell blocks of each guide. Fails if [`GUIDES`] omits a guide or a block.
pub(crate) fn read_guides() -> anyhow::Result<Vec<Vec<Block>>> {
    let directory = checkout().join("docs/guides");
    for entry in fs::read_dir(&directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_listed = GUIDES.iter().any(|(page, _)| *page == name);
        ensure!(
            is_listed || !name.contains("-kubernetes"),
            "add {name} to GUIDES"
        );
    }
    let mut guides = Vec::new();
    for (page, steps) in GUIDES {
        let blocks = shell_blocks(&fs::read_to_string(directory.join(page))?);
        let found: Vec<&str> = blocks.iter().map(|block| block.tag.as_str()).collect();
        let listed: Vec<&str> = steps.iter().map(|(tag, _)| *tag).collect();
        ensure!(
            found == listed,
            "{page} has the shell blocks {found:?}, but this test lists {listed:?}. Tag every \
             block, and either run it or give a reason to skip it"
        );
        guides.push(blocks);
    }
    Ok(guides)
}

/// Returns the fenced blocks of a page, including those indented in lists. Every block counts as a
/// shell block unless it is marked as output or data.
fn shell_blocks(page: &str) -> Vec<Block> {
    let (mut blocks, mut lines) = (Vec::new(), page.lines());
    while let Some(line) = lines.next() {
        let Some(info) = line.trim_start().strip_prefix("```") else {
            continue;
        };
        let indent = line.len() - line.trim_start().len();
        let body: Vec<&str> = lines
            .by_ref()
            .take_while(|line| line.trim() != "```")
            .map(|line| line.get(indent..).unwrap_or_default())
            .collect();
        let (language, tag) = info.split_once(' ').unwrap_or((info, ""));
        if !["text", "yaml", "json"].contains(&language) {
            blocks.push(Block {
                tag: tag.to_owned(),
                body: body.join("\n"),
            });
        }
    }
    blocks
}

/// A reader's terminal, with the test's namespace as the current one.
struct Session {
    shell: Shell,
    quorum: Quorum,
}

impl Session {
    fn open(namespace: &str) -> anyhow::Result<Self> {
        let session = Self {
            shell: Shell::new("")?,
            quorum: Quorum::named(namespace, "meta"),
        };
        let directory = session.shell.dir();
        std::os::unix::fs::symlink(checkout().join("charts"), directory.join("charts"))?;
        fs::write(directory.join("runner.sh"), RUNNER)?;
        fs::write(directory.join("state.sh"), "")?;
        // Switch namespaces in a copy of the kubeconfig, so that other tests are unaffected.
        session.run(&format!(
            "kubectl config view --raw --flatten > kubeconfig
             chmod 600 kubeconfig
             KUBECONFIG=$PWD/kubeconfig
             kubectl config set-context --current --namespace={namespace}"
        ))?;
        Ok(session)
    }

    fn perform(&self, action: Action, block: &str) -> anyhow::Result<()> {
        match action {
            Run => self.run(block).map(drop),
            Prints(text) => self.prints(block, text),
            Voters(count) => self.leaves_voters(block, count),
            Custom(function) => function(self, block),
            DryRun(reason) => {
                println!("dry run: {reason}");
                let wrapper = r#"kubectl() { command kubectl "$@" --dry-run=server; }"#;
                self.run(&format!("(\n{wrapper}\n{block}\n)")).map(drop)
            }
            Skip(reason) => {
                println!("skipped: {reason}");
                Ok(())
            }
        }
    }

    /// Runs a script, which must succeed, and returns its stdout. The timeout guards against the
    /// guides' polling loops, which have none of their own.
    fn run(&self, script: &str) -> anyhow::Result<String> {
        fs::write(self.shell.dir().join("block.sh"), format!("{script}\n"))?;
        let started = Instant::now();
        let output = self.shell.command("timeout 240 bash runner.sh").output()?;
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr);
        let seconds = started.elapsed().as_secs_f64();
        println!("$ {script}\n{stdout}{stderr}({seconds:.1} s)");
        ensure!(output.status.success(), "{}: {stderr}", output.status);
        Ok(stdout)
    }

    fn prints(&self, script: &str, text: &str) -> anyhow::Result<()> {
        let output = self.run(script)?;
        ensure!(output.contains(text), "expected `{text}` in: {output}");
        Ok(())
    }

    fn leaves_voters(&self, script: &str, count: u8) -> anyhow::Result<()> {
        self.run(script)?;
        let status = self.quorum.status()?;
        ensure!(
            status["voters"] == count && status["replicas"] == count,
            "expected {count} voters and pods: {status:#}"
        );
        Ok(())
    }

    /// Waits until the quorum is Ready and no operation is in progress.
    fn settle(&self) -> anyhow::Result<()> {
        self.quorum.wait_settled()?;
        self.quorum.wait_status("the quorum is idle", |status| {
            has_condition(status, "Ready", "True") && status["operation"].is_null()
        })?;
        Ok(())
    }
}

fn has_condition(status: &Value, kind: &str, value: &str) -> bool {
    Quorum::condition(status, kind).is_some_and(|condition| condition.0 == value)
}

/// Creates the quorum, and shortens the pause between pod restarts to save time.
fn create_quorum(session: &Session, block: &str) -> anyhow::Result<()> {
    let patch = "spec: {updateStrategy: {minReadySeconds: 1}}";
    session.run(&format!(
        "{block}\nkubectl patch dmqmc/meta --type merge -p '{patch}'"
    ))?;
    Ok(())
}

/// Scales down to one node first, so that the rolling updates that follow restart only one pod.
/// `e2e::secure` and `e2e::lifecycle` cover the same updates with three nodes.
fn on_single_node(session: &Session, block: &str) -> anyhow::Result<()> {
    session.run("kubectl scale dmqmc/meta --replicas=1")?;
    session.settle()?;
    session.run(block).map(drop)
}

/// Patches a stand-in for Argo CD's ConfigMap, which must keep its other settings.
fn add_health_checks(session: &Session, block: &str) -> anyhow::Result<()> {
    let manifests = session.shell.dir().join("manifests");
    std::os::unix::fs::symlink(checkout().join("manifests"), manifests)?;
    session.run(&format!(
        "ARGOCD_NAMESPACE={}
         kubectl create configmap argocd-cm --from-literal=url=earlier-setting
         {block}",
        session.quorum.namespace()
    ))?;
    let read = "kubectl get configmap argocd-cm -o yaml";
    session.prints(read, "earlier-setting")?;
    session.prints(read, "health.dmq.io_DmqMetadataCluster")
}

/// The volumes share the host's disk, so `dmqctl check` may rightly report that it is nearly full.
fn check_health(session: &Session, block: &str) -> anyhow::Result<()> {
    let output = session.run(&format!("{block} || true"))?;
    ensure!(
        output.starts_with("healthy") || output.contains("disk usage"),
        "{output}"
    );
    Ok(())
}

/// Runs the backup script for quorums outside Kubernetes. An earlier block made `dmqctl` run inside
/// a pod, where only `/tmp` is writable.
fn report_backup(session: &Session, block: &str) -> anyhow::Result<()> {
    let block = block.replace("quorum-", "/tmp/quorum-");
    session.run(&format!("TEXTFILE_DIR=.\n{block}"))?;
    session.prints("cat dmq.prom", "dmq_backup_success_timestamp_seconds")
}

fn wait_for_replacement(session: &Session, block: &str) -> anyhow::Result<()> {
    session.leaves_voters(block, 3)?;
    let status = session.quorum.status()?;
    let old = &status["replacement"]["directoryId"];
    let members = status["members"].as_array().context("no members")?;
    ensure!(
        old.is_string() && members.iter().all(|member| member["directoryId"] != *old),
        "the old member is still listed: {status:#}"
    );
    Ok(())
}

/// A record that is left over would end the wait for the next replacement of the same member.
fn withdraw_replacement(session: &Session, block: &str) -> anyhow::Result<()> {
    session.run(block)?;
    let status = session.quorum.status()?;
    ensure!(status["replacement"].is_null(), "{status:#}");
    Ok(())
}

/// Destroys all volumes except those of `meta-1`, the survivor in the guide's example.
fn lose_majority(session: &Session, block: &str) -> anyhow::Result<()> {
    session.run(
        "kubectl delete pvc log-meta-0 data-meta-0 log-meta-2 data-meta-2 --wait=false
         kubectl delete pod meta-0 meta-2 --grace-period=0 --force",
    )?;
    session.prints(block, "can be recovered from meta-1")
}

fn approve_upgrade(session: &Session, block: &str) -> anyhow::Result<()> {
    session.run(block)?;
    for (name, pod) in session.quorum.pods()? {
        let image = &pod["spec"]["containers"][0]["image"];
        ensure!(
            image.as_str().is_some_and(|it| it.ends_with(":0.7.1")),
            "{name} runs {image}"
        );
    }
    Ok(())
}

/// Checks that the opt-out opens the quorum, and that its status says so.
fn open_quorum(session: &Session, block: &str) -> anyhow::Result<()> {
    session.run(block)?;
    session.run("kubectl exec meta-0 -- dmqctl topics list")?;
    session.prints("kubectl dmq status || true", "docs/guides/secure")
}

/// Checks that the account from the guide's first step is accepted and an invalid token is not.
fn enforce_authentication(session: &Session, block: &str) -> anyhow::Result<()> {
    session.run(block)?;
    let list = "kubectl dmq topics list -q meta";
    session.run(&format!(
        "DMQ_TOKEN=$(awk '/^token:/ {{print $2}}' shop-token.txt) {list}"
    ))?;
    session.prints(
        &format!("DMQ_TOKEN=invalid {list} 2>&1 || true"),
        "UNAUTHENTICATED",
    )
}

/// The recovery guide saved the original cluster ID in `CLUSTER_ID`.
fn verify_restore(session: &Session, block: &str) -> anyhow::Result<()> {
    let original = session.run(r#"echo "${CLUSTER_ID:?}""#)?;
    session.prints(block, original.trim())
}

/// Drains a Kubernetes node. The evicted pod stays Pending, because its volumes are node-local.
fn drain(session: &Session, block: &str) -> anyhow::Result<()> {
    let pods = session.quorum.pods()?;
    let worker = pods["meta-1"]["spec"]["nodeName"].as_str();
    let worker = worker.context("meta-1 is not scheduled")?;
    let drained = session.run(block);
    let drained = drained.and_then(|_| session.quorum.wait_unschedulable("meta-1"));
    if drained.is_err() {
        // Later tests use the same cluster.
        kubectl(&["uncordon", worker])?;
    }
    drained
}

fn restart_pods(session: &Session, block: &str) -> anyhow::Result<()> {
    let before = session.quorum.pod_uids()?;
    session.run(block)?;
    let after = session.quorum.pod_uids()?;
    let is_new = |(pod, old): (&String, &String)| after.get(pod).is_some_and(|new| new != old);
    ensure!(before.iter().all(is_new), "{before:?}, then {after:?}");
    Ok(())
}
