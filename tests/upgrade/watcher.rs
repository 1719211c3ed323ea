//! At feature level 7, a job exists only in the controller's memory, so `dmqctl` submits it again.

use std::path::PathBuf;

use anyhow::Context as _;
use dmq_api::rest::jobs::Job;
use dmq_harness::local::{Process, Quorum, QuorumOptions, start_fake_brokers, wait_until};
use dmq_harness::terminal::Shell;
use rustix::process::Signal;
use serde_json::json;

const DRAIN: &str = "dmqctl brokers drain 103 --wave-size 1";

#[tokio::test]
#[ignore = "needs real nodes of an earlier release: cargo xtask test upgrade"]
async fn watcher_submits_a_lost_job_again_unless_it_was_cancelled() -> anyhow::Result<()> {
    let old = std::env::var_os("DMQ_RELEASE_4_BIN").context("run `cargo xtask test upgrade`")?;
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1).with_long_sessions()).await?;
    let node = quorum.node(1)?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    node.set_program(Some(&PathBuf::from(old)));
    node.start()?;
    quorum.registered().await?;
    quorum.node(1)?.set_program(None);
    restart(&mut quorum).await?;
    start_fake_brokers(&quorum.rest(1)?).await?;
    let topic = json!({"topicName": "t", "assignments": vec![[103]; 3]});
    quorum.post("/topics", &topic).await?;

    let detached = shell.exits(0, &format!("{DRAIN} --throttle 1MB --detach"))?;
    assert!(detached.contains("below feature level 8"), "{detached}");
    let mut command = shell.command(&format!("exec {DRAIN}"));
    let mut watcher = Process::start(&mut command, shell.dir().join("log"))?;
    let first = watched_job(&shell, &watcher).await?;
    restart(&mut quorum).await?;
    let second = watched_job(&shell, &watcher).await?;
    assert_ne!(first.id, second.id);
    assert_eq!(
        (second.pending_moves, second.throttle),
        (2, Some(1_000_000))
    );

    // The watcher never sees the cancelled job, only the reverted move.
    watcher.signal(Signal::STOP)?;
    shell.out("dmqctl reassignments cancel --all")?;
    restart(&mut quorum).await?;
    watcher.signal(Signal::CONT)?;
    assert_eq!(
        watcher.wait().await?.code(),
        Some(1),
        "{}",
        watcher.output()
    );
    assert_eq!(
        shell.out("dmqctl jobs list; dmqctl reassignments list")?,
        ""
    );
    Ok(())
}

async fn restart(quorum: &mut Quorum) -> anyhow::Result<()> {
    let node = quorum.node(1)?;
    node.kill()?;
    node.start()?;
    node.wait_until_ready().await?;
    quorum.controller().await.map(drop)
}

async fn watched_job(shell: &Shell, watcher: &Process) -> anyhow::Result<Job> {
    let job = wait_until("the watcher follows a job", async || {
        let mut jobs: Vec<Job> = serde_json::from_str(&shell.out("dmqctl jobs list -o json")?)?;
        let is_watched = |job: &Job| watcher.output().contains(&format!("Job {} is", job.id));
        Ok(jobs
            .pop()
            .filter(|job| job.running_moves == 1 && is_watched(job)))
    });
    job.await.with_context(|| watcher.output())
}
