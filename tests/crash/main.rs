//! Injects a kill, an I/O error, a full disk or a delay into real nodes at each crash point, a
//! named location between two durable steps. `dmq_log::crash_point` lists the points. A point that
//! never fires fails the test.
//!
//! By default an eighth of the points run, rotating daily. Use
//! `DMQ_CRASH_POINTS=all cargo xtask test crash` to run all of them, or
//! `DMQ_CRASH_POINTS=<name>,<name>` to select some.

#![allow(
    clippy::print_stdout,
    reason = "reports the result of each crash point"
)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Instant;

use anyhow::{Context as _, bail, ensure};
use dmq_harness::local::{
    CrashPhase, CrashPoint, Load, OnError, Quorum, QuorumOptions, chosen_crash_points,
    finish_and_check, server_binary, start_fake_brokers, wait_until,
};
use serde_json::json;

const ACTIONS: [&str; 4] = ["kill", "eio", "enospc", "sleep"];
/// Room for 64 single-block frames.
const SEGMENT_BYTES: &str = "262144";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Leader,
    Follower,
}

/// One fault, injected at one crash point on a node with a given role.
#[derive(Clone, Copy, Debug)]
struct Case {
    point: &'static CrashPoint,
    role: Role,
    action: &'static str,
}

impl Case {
    fn text(&self) -> String {
        format!("{}={}", self.point.name, self.action)
    }

    /// Returns the line that the process logs when the crash point fires.
    fn mark(&self) -> String {
        format!("crash point {}: {}", self.point.name, self.action)
    }

    /// Whether the process must exit, or `None` if either outcome is allowed.
    fn ends(&self) -> Option<bool> {
        match (self.action, self.point.on_error) {
            ("kill", _) | ("eio" | "enospc", OnError::Exits) => Some(true),
            ("eio" | "enospc", OnError::Either) => None,
            _ => Some(false),
        }
    }
}

/// The results of a run over several crash points. Each failure includes a replay command.
#[derive(Default)]
struct Results {
    passed: usize,
    failed: Vec<String>,
}

impl Results {
    fn add(&mut self, name: &str, what: &str, started: Instant, result: anyhow::Result<()>) {
        let seconds = started.elapsed().as_secs_f64();
        match result {
            Ok(()) => {
                self.passed += 1;
                println!("{name}, {what}: recovered ({seconds:.1} s)");
            }
            Err(error) => {
                println!("{name}, {what}: FAILED ({seconds:.1} s)");
                self.failed.push(format!(
                    "{name}, {what}: {error:#}\nreplay: DMQ_CRASH_POINTS={name} cargo xtask test crash"
                ));
            }
        }
    }

    fn end(self) -> anyhow::Result<()> {
        println!("{} passed, {} failed", self.passed, self.failed.len());
        if self.failed.is_empty() {
            return Ok(());
        }
        bail!("{}", self.failed.join("\n\n"))
    }
}

/// Returns the crash points selected for this run that belong to one of `passages`.
fn points(passages: &[CrashPhase]) -> anyhow::Result<Vec<&'static CrashPoint>> {
    let (chosen, why) = chosen_crash_points()?;
    let of_these = |point: &&CrashPoint| passages.contains(&point.phase);
    let points: Vec<_> = chosen.into_iter().filter(of_these).collect();
    println!("{passages:?}: {} points, {why}", points.len());
    Ok(points)
}

fn cases(point: &'static CrashPoint, roles: &[Role]) -> Vec<Case> {
    let of_role = |&role| {
        ACTIONS.map(|action| Case {
            point,
            role,
            action,
        })
    };
    roles.iter().flat_map(of_role).collect()
}

/// Prepares nodes with small segments and snapshot thresholds, so that every crash point is reached
/// within seconds.
async fn prepare(snapshots: bool) -> anyhow::Result<Quorum> {
    let mut options = QuorumOptions::default().with_long_sessions();
    if snapshots {
        options = options
            .with("dmq.kraft.raft.snapshot-bytes", "16384")
            .with("dmq.kraft.raft.kept-entries", "16");
    }
    let mut quorum = Quorum::prepare(&options).await?;
    for id in 1..=3 {
        let file = point_file(&quorum, id);
        let node = quorum.node(id)?;
        node.set_environment("DMQ_CRASH_POINT_FILE", &file.display().to_string());
        node.set_environment("DMQ_SEGMENT_BYTES", SEGMENT_BYTES);
    }
    Ok(quorum)
}

fn point_file(quorum: &Quorum, id: u32) -> PathBuf {
    quorum.dir().join(format!("point-{id}"))
}

async fn load(quorum: &mut Quorum) -> anyhow::Result<Load> {
    let controller = quorum.controller().await?;
    let ports: Vec<u16> = quorum.nodes().iter().map(|node| node.rest_port).collect();
    let load = Load::start(&quorum.rest(controller)?, &ports, 3).await?;
    load.progress(20).await?;
    Ok(load)
}

/// Arms the crash point. Returns how often it has already fired, so that the caller can detect the
/// next time.
fn arm(quorum: &mut Quorum, id: u32, case: &Case) -> anyhow::Result<usize> {
    let before = marks(quorum, id, case)?;
    let file = point_file(quorum, id);
    let whole = file.with_extension("new");
    fs::write(&whole, case.text())?;
    fs::rename(whole, file)?;
    Ok(before)
}

fn marks(quorum: &mut Quorum, id: u32, case: &Case) -> anyhow::Result<usize> {
    Ok(quorum.node(id)?.log().matches(&case.mark()).count())
}

async fn fired(quorum: &mut Quorum, id: u32, case: &Case, before: usize) -> anyhow::Result<()> {
    wait_until(&format!("{} fires on node {id}", case.text()), async || {
        Ok((marks(quorum, id, case)? > before).then_some(()))
    })
    .await
}

/// Waits for the process to exit, and checks that its exit status matches the injected fault.
async fn expect_exit(quorum: &mut Quorum, id: u32, case: &Case) -> anyhow::Result<()> {
    let status = quorum.node(id)?.wait_for_exit().await?;
    let code = status.code();
    match case.action {
        "kill" => ensure!(code.is_none(), "unexpected {status}"),
        _ => ensure!(code.is_some_and(|code| code != 0), "unexpected {status}"),
    }
    Ok(())
}

/// Waits until the node exits or the load makes progress. Returns whether the node exited.
async fn wait_for_exit_or_progress(
    quorum: &mut Quorum,
    id: u32,
    load: &Load,
) -> anyhow::Result<bool> {
    let goal = load.acknowledged() + 60;
    wait_until("the node exits or writes continue", async || {
        let ended = quorum.node(id)?.check().is_err();
        let on = load.acknowledged() >= goal;
        Ok((ended || on).then_some(ended))
    })
    .await
}

/// Checks that writes continue after the crash point fires and that the node catches up, restarting
/// it if it exited.
async fn recovers(quorum: &mut Quorum, id: u32, case: &Case, load: &Load) -> anyhow::Result<()> {
    let has_exited = match case.ends() {
        Some(ends) => ends,
        None => wait_for_exit_or_progress(quorum, id, load).await?,
    };
    if has_exited {
        expect_exit(quorum, id, case).await?;
        load.progress(10).await?;
        quorum.node(id)?.start()?;
    }
    load.progress(20).await?;
    quorum.node(id)?.check()?;
    caught_up(quorum).await
}

async fn caught_up(quorum: &mut Quorum) -> anyhow::Result<()> {
    let controller = quorum.controller().await?;
    let state = quorum
        .rest(controller)?
        .get("/controller")
        .await?
        .success()?;
    quorum.applied(state.number("appliedIndex")?).await
}

async fn term(quorum: &mut Quorum) -> anyhow::Result<u64> {
    let controller = quorum.controller().await?;
    let state = quorum
        .rest(controller)?
        .get("/controller")
        .await?
        .success()?;
    state.number("term")
}

async fn case_under_writes(quorum: &mut Quorum, case: &Case, load: &Load) -> anyhow::Result<()> {
    let controller = quorum.controller().await?;
    let id = match case.role {
        Role::Leader => controller,
        Role::Follower => quorum.others(controller)[0],
    };
    let term_before = term(quorum).await?;
    let before = arm(quorum, id, case)?;
    if case.point.phase == CrashPhase::Election {
        // A transfer makes every node persist a new term. There may be no response if the
        // controller is the node that crashes.
        let target = quorum.others(controller)[1];
        let body = json!({ "target": target });
        let path = "/quorum/leader:transfer";
        drop(quorum.rest(controller)?.post(path, &body).await);
    }
    fired(quorum, id, case, before).await?;
    recovers(quorum, id, case, load).await?;
    let term_after = term(quorum).await?;
    if case.action == "sleep" && case.point.phase != CrashPhase::Election {
        ensure!(
            term_after <= term_before + 1,
            "a 500 ms delay raised the term from {term_before} to {term_after}"
        );
    }
    Ok(())
}

/// Runs all cases of one crash point against a single quorum under continuous load.
async fn point_under_writes(
    point: &'static CrashPoint,
    snapshots: bool,
    results: &mut Results,
) -> anyhow::Result<()> {
    let mut quorum = prepare(snapshots).await?;
    quorum.start_all()?;
    let load = load(&mut quorum).await?;
    for case in cases(point, &[Role::Leader, Role::Follower]) {
        let started = Instant::now();
        let result = case_under_writes(&mut quorum, &case, &load).await;
        let what = format!("{:?}, {}", case.role, case.action);
        let result = result.with_context(|| quorum.logs());
        let failed = result.is_err();
        results.add(point.name, &what, started, result);
        if failed {
            return Ok(());
        }
    }
    if point.phase == CrashPhase::Allocation {
        check_full_disk(&mut quorum, point, &load).await?;
    }
    finish_and_check(&mut quorum, load).await
}

/// Keeps the controller's disk full. Another node must take over and accept writes, and the old
/// controller must catch up once space is available.
async fn check_full_disk(
    quorum: &mut Quorum,
    point: &'static CrashPoint,
    load: &Load,
) -> anyhow::Result<()> {
    let (role, action) = (Role::Leader, "enospc");
    let case = Case {
        point,
        role,
        action,
    };
    let controller = quorum.controller().await?;
    let before = marks(quorum, controller, &case)?;
    let file = point_file(quorum, controller);
    fs::write(&file, format!("{}+", case.text()))?;
    fired(quorum, controller, &case, before).await?;
    let rest = quorum.rest(controller)?;
    wait_until("another node is leader", async || {
        let view = rest.get("/controller").await?.success()?;
        let leader = view.json["leaderId"].as_u64();
        let has_alarm = view.json["alarms"] == json!(["NO_SPACE"]);
        Ok(
            (has_alarm && leader.is_some_and(|leader| leader != u64::from(controller)))
                .then_some(()),
        )
    })
    .await
    .with_context(|| quorum.logs())?;
    load.progress(20).await?;
    rest.get("/topics?limit=1").await?.success()?;
    quorum.node(controller)?.check()?;
    fs::remove_file(&file)?;
    caught_up(quorum).await
}

async fn run_points(passages: &[CrashPhase], snapshots: bool) -> anyhow::Result<()> {
    let mut results = Results::default();
    for point in points(passages)? {
        let started = Instant::now();
        let result = point_under_writes(point, snapshots, &mut results).await;
        results.add(point.name, "final consistency check", started, result);
    }
    results.end()
}

#[tokio::test]
#[ignore = "needs a server with crash points: cargo xtask test crash"]
async fn writes_and_elections_survive_crash_points() -> anyhow::Result<()> {
    run_points(&[CrashPhase::Writes, CrashPhase::Election], true).await
}

#[tokio::test]
#[ignore = "needs a server with crash points: cargo xtask test crash"]
async fn segment_allocation_survives_crash_points() -> anyhow::Result<()> {
    run_points(&[CrashPhase::Allocation], false).await
}

async fn install_case(quorum: &mut Quorum, case: &Case, load: &Load) -> anyhow::Result<()> {
    let controller = quorum.controller().await?;
    let offline = quorum.others(controller)[0];
    let last_index = quorum.rest(offline)?.get("/quorum").await?.success()?;
    let last_index = last_index.number("lastIndex")?;
    quorum.node(offline)?.kill()?;
    wait_until("the others have purged the missing entries", async || {
        for id in quorum.others(offline) {
            let state = quorum.rest(id)?.get("/quorum").await?.success()?;
            // Allow for entries that the node received between the query and the kill.
            if state.number("logStartIndex")? <= last_index + 200 {
                return Ok(None);
            }
        }
        Ok(Some(()))
    })
    .await?;
    let before = arm(quorum, offline, case)?;
    quorum.node(offline)?.start()?;
    fired(quorum, offline, case, before).await?;
    recovers(quorum, offline, case, load).await
}

#[tokio::test]
#[ignore = "needs a server with crash points: cargo xtask test crash"]
async fn snapshot_install_survives_crash_points() -> anyhow::Result<()> {
    let mut results = Results::default();
    for point in points(&[CrashPhase::Install])? {
        let begun = Instant::now();
        let mut quorum = prepare(true).await?;
        quorum.start_all()?;
        let load = load(&mut quorum).await?;
        for case in cases(point, &[Role::Follower]) {
            let started = Instant::now();
            let result = install_case(&mut quorum, &case, &load).await;
            let result = result.with_context(|| quorum.logs());
            let failed = result.is_err();
            results.add(point.name, case.action, started, result);
            if failed {
                break;
            }
        }
        let result = finish_and_check(&mut quorum, load).await;
        results.add(point.name, "final consistency check", begun, result);
    }
    results.end()
}

async fn bootstrap_case(case: &Case) -> anyhow::Result<()> {
    let mut quorum = prepare(true).await?;
    let id = match case.role {
        // The node with the lowest id initialises the quorum and campaigns first.
        Role::Leader => 1,
        Role::Follower => 2,
    };
    let before = arm(&mut quorum, id, case)?;
    quorum.start_all()?;
    fired(&mut quorum, id, case, before).await?;
    // If either outcome is allowed, check which one occurred.
    let ended = match case.ends() {
        Some(ends) => ends,
        None => quorum.node(id)?.check().is_err(),
    };
    if ended {
        expect_exit(&mut quorum, id, case).await?;
        quorum.node(id)?.start()?;
    }
    let load = load(&mut quorum).await?;
    caught_up(&mut quorum).await?;
    finish_and_check(&mut quorum, load).await
}

#[tokio::test]
#[ignore = "needs a server with crash points: cargo xtask test crash"]
async fn bootstrap_survives_crash_points() -> anyhow::Result<()> {
    let mut results = Results::default();
    for point in points(&[CrashPhase::Bootstrap])? {
        // Formatting does not depend on the node's later role.
        let roles: &[Role] = if point.name.starts_with("format") {
            &[Role::Leader]
        } else {
            &[Role::Leader, Role::Follower]
        };
        for case in cases(point, roles) {
            let started = Instant::now();
            let what = format!("{:?}, {}", case.role, case.action);
            results.add(point.name, &what, started, bootstrap_case(&case).await);
        }
    }
    results.end()
}

/// Returns a stopped node with one topic, as the starting point for every recovery case.
async fn stopped() -> anyhow::Result<Quorum> {
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1)).await?;
    quorum
        .node(1)?
        .set_environment("DMQ_SEGMENT_BYTES", SEGMENT_BYTES);
    quorum.start_all()?;
    quorum.controller().await?;
    let rest = quorum.rest(1)?;
    start_fake_brokers(&rest).await?;
    let topic = json!({ "topicName": "kept", "numPartitions": 1, "replicationFactor": 1 });
    rest.post("/topics", &topic).await?.success()?;
    quorum.node(1)?.stop().await?;
    Ok(quorum)
}

fn recover(directory: &Path, point: Option<&str>) -> anyhow::Result<Output> {
    let log_dir = directory.parent().context("no parent directory")?;
    let mut command = Command::new(server_binary()?);
    command
        .arg("recover")
        .arg("--node-id=1")
        .arg(format!("--log-dir={}", log_dir.display()))
        .arg("--force-cluster-id=dmq");
    if let Some(point) = point {
        command.env("DMQ_CRASH_POINT", point);
    }
    Ok(command.output()?)
}

/// Empties the log directory and restores the saved copy of the node's data.
fn restore_copy(saved: &Path, directory: &Path) -> anyhow::Result<()> {
    let log_dir = directory.parent().context("no parent directory")?;
    for entry in fs::read_dir(log_dir)? {
        fs::remove_dir_all(entry?.path())?;
    }
    copy(saved, directory)
}

fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

async fn recovery_case(quorum: &mut Quorum, saved: &Path, case: &Case) -> anyhow::Result<()> {
    let directory = quorum.data_directory(1);
    restore_copy(saved, &directory)?;
    let first = recover(&directory, Some(&case.text()))?;
    let printed = String::from_utf8_lossy(&first.stderr).into_owned();
    ensure!(printed.contains(&case.mark()), "never fired: {printed}");
    match case.action {
        "kill" => ensure!(first.status.code().is_none(), "{}", first.status),
        "sleep" => ensure!(first.status.success(), "{}", first.status),
        _ => ensure!(
            first.status.code() == Some(3),
            "{}: {printed}",
            first.status
        ),
    }
    let second = recover(&directory, None)?;
    ensure!(
        second.status.success(),
        "{}: {}",
        second.status,
        String::from_utf8_lossy(&second.stderr)
    );
    quorum.node(1)?.start()?;
    quorum.controller().await?;
    let path = "/topics/kept?consistency=linearizable";
    quorum.rest(1)?.get(path).await?.success()?;
    let state = quorum.rest(1)?.get("/quorum").await?.success()?;
    let incarnation = state.json["incarnation"].as_str().unwrap_or_default();
    ensure!(incarnation.starts_with("2-"), "{}", state.text);
    quorum.node(1)?.kill()
}

#[tokio::test]
#[ignore = "needs a server with crash points: cargo xtask test crash"]
async fn forced_recovery_survives_crash_points() -> anyhow::Result<()> {
    let mut results = Results::default();
    let points = points(&[CrashPhase::Recover])?;
    if points.is_empty() {
        return Ok(());
    }
    let mut quorum = stopped().await?;
    let saved = quorum.dir().join("saved");
    copy(&quorum.data_directory(1), &saved)?;
    for point in points {
        for case in cases(point, &[Role::Leader]) {
            let started = Instant::now();
            let result = recovery_case(&mut quorum, &saved, &case).await;
            results.add(point.name, case.action, started, result);
        }
    }
    results.end()
}

/// `cargo install` and the Dockerfile build only these packages, so the features that `dmq-testkit`
/// enables must not leak into them.
#[test]
#[ignore = "needs cargo: cargo xtask test crash"]
fn production_binaries_have_no_crash_points() -> anyhow::Result<()> {
    let tests = features_with(&["--package", "dmq-testkit"])?;
    let ships = features_with(&["--package", "dmq-node", "--package", "dmq-operator"])?;
    ensure!(tests.contains("crash-points"), "{tests}");
    ensure!(!ships.contains("crash-points"), "{ships}");
    Ok(())
}

/// Returns the enabled features of every crate in a build of `packages`.
fn features_with(packages: &[&str]) -> anyhow::Result<String> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .current_dir(dmq_harness::checkout())
        .args(["tree", "--edges", "normal,build", "--prefix", "none"])
        .args(["--format", "{f}"])
        .args(packages)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
