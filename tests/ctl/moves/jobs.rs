//! Jobs outlive the `dmqctl` that submitted them, and other clients can steer them.

use std::fs;

use dmq_api::rest::jobs::{Job, JobState};
use dmq_api::rest::plans::ThrottlesResponse;
use dmq_harness::local::wait_until;
use dmq_harness::terminal::Shell;
use rustix::process::Signal;
use serde_json::Value;

use super::throttles::rates;
use super::{complete, finish, load, moving, start, throttles};
use crate::{has, prints, sample_quorum, start_until};

const DRAIN: &str = "brokers drain 103 --wave-size 1";

/// Serves one quorum with one pod. A port-forward is the node's own port, and records its start.
const KUBECTL: &str = r#"#!/bin/bash
case "$*" in
  port-forward*) echo $$ > pid; echo "$4" > ports; echo "Forwarding from $DMQ_URL -> 1"; exec sleep 600 ;;
  *pods*) echo '{"items":[{"metadata":{"name":"meta-0"},"status":{"phase":"Running"}}]}' ;;
  *) echo '{"items":[{"apiVersion":"dmq.io/v1alpha1","kind":"DmqMetadataCluster",
    "metadata":{"name":"meta","namespace":"test"},"spec":{}}]}' ;;
esac
"#;

fn only_job(shell: &Shell) -> anyhow::Result<Job> {
    let [job]: [Job; 1] = serde_json::from_str(&shell.out("dmqctl jobs list -o json")?)?;
    Ok(job)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn detached_job_is_throttled_paused_resumed_and_waited_for() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    assert_eq!(shell.exits(0, "dmqctl jobs list")?, "No jobs found.\n");
    shell.exits(2, &format!("dmqctl {DRAIN} --detach --max-wait 1m"))?;
    let id = shell.out(&format!("dmqctl {DRAIN} --throttle 1MB --detach -o name"))?;
    let id: u64 = id.trim().parse()?;
    let jobs = |code, verb: &str, more: &str| {
        shell.exits(code, &format!("dmqctl jobs {verb} {id} {more}"))
    };
    let mut watcher = start(&shell, "watcher", &format!("jobs wait {id}")).await?;
    has(
        &shell.out("dmqctl jobs list")?,
        &["running", "drain broker 103", "(catching up)"],
    );
    has(
        &jobs(0, "describe", "")?,
        &["1 in progress and 2 not started", "1.00 MB/s"],
    );
    has(
        &shell.exits(1, "dmqctl jobs get 0")?,
        &["job 0 does not exist"],
    );

    jobs(2, "throttle", "")?;
    has(&jobs(0, "throttle", "2MB")?, &["throttled to 2.00 MB/s"]);
    assert_eq!(rates(&rest).await?, [2_000_000]);
    prints(&watcher, "from 1.00 MB/s to 2.00 MB/s").await?;
    watcher.signal(Signal::INT)?;
    assert_eq!(watcher.wait().await?.code(), Some(1));
    has(&jobs(1, "wait", "--max-wait 0")?, &["It continues"]);
    assert_eq!(only_job(&shell)?.state, JobState::Running);

    jobs(0, "pause", "")?;
    complete(&rest, "orders").await?;
    let waited = shell.exits(0, "dmqctl reassignments wait --max-wait 1m")?;
    has(&waited, &["is paused with 2 moves left"]);
    has(&jobs(1, "wait", "")?, &["is paused", "2 not started"]);
    jobs(0, "throttle", "--no-throttle")?;
    assert_eq!(jobs(0, "resume", "")?, format!("job {id} running\n"));
    let mut wait = start(&shell, "wait", "reassignments wait").await?;
    assert_eq!(throttles(&rest).await?, ThrottlesResponse::default());
    finish(&rest, &mut wait, 1).await?;
    assert_eq!(load(&rest).await?[2].replicas, 0);
    has(&jobs(0, "wait", "--max-wait 0")?, &["completed"]);
    has(&jobs(1, "pause", "")?, &["jobs list"]);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn job_survives_a_kill_but_not_a_cancellation() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    start(&shell, "killed", DRAIN).await?.kill()?;
    complete(&rest, "orders").await?;
    wait_until("the next move starts", async || {
        Ok(moving(&rest).await?.pop())
    })
    .await?;
    let id = only_job(&shell)?.id;
    let again: Value =
        serde_json::from_str(&shell.out(&format!("dmqctl {DRAIN} --detach -o json"))?)?;
    assert!(
        again["jobId"] == id && again["completedMoves"].is_null(),
        "{again}"
    );
    for (verb, part) in [
        ("pause", "is paused"),
        ("cancel", "another client cancelled"),
    ] {
        let mut watcher = start(&shell, verb, DRAIN).await?;
        shell.out(&format!("dmqctl jobs {verb} {id}"))?;
        assert_eq!(watcher.wait().await?.code(), Some(1));
        has(&watcher.output(), &[part, "stays cordoned"]);
    }
    shell.out("dmqctl reassignments wait --max-wait 1m")?;
    assert_eq!(only_job(&shell)?.state, JobState::Cancelled);
    assert_eq!(load(&rest).await?[2].replicas, 2);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn plugin_reopens_its_port_forward_and_reports_whether_it_paused() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    fs::write(shell.dir().join("script"), KUBECTL)?;
    shell.out("install script kubectl")?;
    let line = format!("kubectl-dmq {DRAIN}");
    let mut first = start_until(&shell, "first", &line, " moves done, ").await?;
    shell.out("kill $(< pid)")?;
    let same_port = format!("{}:", quorum.node(1)?.rest_port);
    let is_open = async || {
        Ok(shell
            .out("cat ports")?
            .starts_with(&same_port)
            .then_some(()))
    };
    wait_until("the port-forward is open again", is_open).await?;
    first.signal(Signal::INT)?;
    assert_eq!(first.wait().await?.code(), Some(1));
    assert_eq!(only_job(&shell)?.state, JobState::Paused);

    let mut second = start_until(&shell, "second", &line, " moves done, ").await?;
    quorum.node(1)?.kill()?;
    let interrupt = async || {
        second.signal(Signal::INT)?;
        second.exit_status()
    };
    let status = wait_until("another signal ends the pause", interrupt).await?;
    assert_eq!(status.code(), Some(1));
    has(
        &second.output(),
        &["pause is not confirmed", "It continues"],
    );
    Ok(())
}
