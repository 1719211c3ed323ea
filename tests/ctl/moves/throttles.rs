//! Throttles of commands that run at the same time, or that were interrupted.

use std::collections::BTreeSet;

use dmq_api::rest::plans::ThrottlesResponse;
use dmq_harness::local::{Rest, wait_until};
use rustix::process::Signal;
use serde_json::Value;

use super::{complete, finish, moving, start, throttles, write_plan};
use crate::{has, prints, sample_quorum, wait_for_output};

const MB: u64 = 1_000_000;

pub(super) async fn rates(rest: &Rest) -> anyhow::Result<Vec<u64>> {
    let brokers = throttles(rest).await?.brokers;
    let rates: BTreeSet<u64> = brokers.iter().filter_map(|it| it.leader_rate).collect();
    Ok(rates.into_iter().collect())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn second_throttle_is_checked_reported_and_taken_back() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    write_plan(&shell, "a.json", &[("audit", 0, &[101, 103])])?;
    write_plan(&shell, "b.json", &[("sessions", 0, &[102])])?;
    let mut first = start(&shell, "a", "reassignments execute a.json --throttle 1MB").await?;
    let second = "reassignments execute b.json --throttle 50MB";
    let check = "replaces the throttle of 1.00 MB/s with 50.0 MB/s for 1 move in progress";
    has(
        &shell.exits(1, &format!("dmqctl {second} --strict"))?,
        &[check],
    );
    assert_eq!(rates(&rest).await?, [MB]);

    let mut second = start(&shell, "b", second).await?;
    has(&second.output(), &[check]);
    prints(&first, "changed the throttle from 1.00 MB/s to 50.0 MB/s").await?;
    assert_eq!(rates(&rest).await?, [50 * MB]);
    complete(&rest, "sessions").await?;
    assert!(second.wait().await?.success(), "{}", second.output());
    assert_eq!(rates(&rest).await?, [MB]);
    prints(&first, "changed the throttle from 50.0 MB/s to 1.00 MB/s").await?;

    let names = "leader.replication.throttled.rate follower.replication.throttled.rate";
    shell.out(&format!("dmqctl configs unset brokers 103 {names}"))?;
    prints(&first, "removed the throttle of these moves").await?;
    assert_eq!(throttles(&rest).await?.brokers.len(), 2);
    finish(&rest, &mut first, 1).await?;
    assert_eq!(throttles(&rest).await?, ThrottlesResponse::default());
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn command_that_removes_a_throttle_names_its_rate() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let drain = "brokers drain 103 --wave-size 1";
    let throttled = format!("dmqctl {drain} --throttle 1500KB --max-wait 0");
    let removed = ["Removed the throttle of 1.50 MB/s", "--throttle 1500KB"];
    shell.exits(1, &throttled)?;
    let mut resumed = start(&shell, "resumed", drain).await?;
    resumed.signal(Signal::TERM)?;
    resumed.wait().await?;
    has(
        &resumed.output(),
        &["Keeping the throttle of 1.50 MB/s", "again to resume"],
    );
    has(
        &shell.exits(0, "dmqctl reassignments cancel --all")?,
        &removed,
    );
    // A paused job keeps its rate, even if it has no throttle in effect.
    write_plan(&shell, "empty.json", &[])?;
    shell.exits(1, &throttled)?;
    for command in ["wait", "execute empty.json"] {
        complete(&rest, "orders").await?;
        shell.out(&format!("dmqctl reassignments {command}"))?;
        assert_eq!(throttles(&rest).await?, ThrottlesResponse::default());
        shell.exits(1, &format!("dmqctl {drain} --max-wait 0"))?;
        assert_eq!(rates(&rest).await?, [1_500_000]);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn interrupted_drain_is_shown_and_resumes_with_its_throttle() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let drain = "brokers drain 103 --wave-size 1";
    let mut first = start(&shell, "first", &format!("{drain} --throttle 1MB")).await?;
    first.signal(Signal::INT)?;
    assert_eq!(first.wait().await?.code(), Some(1));
    let list = shell.exits(0, "dmqctl reassignments list")?;
    has(&list, &["SIZE  COPIED  AGE", "throttled to 1.00 MB/s"]);
    let rows: Value = serde_json::from_str(&shell.out("dmqctl reassignments list -o json")?)?;
    assert!(
        rows[0]["ageMs"].is_u64() && rows[0]["bytes"].is_null(),
        "{rows}"
    );

    complete(&rest, "orders").await?;
    let left = [
        "(drain broker 103",
        "is paused with 2 moves left, throttled to 1.00 MB/s",
        "`jobs resume ",
    ];
    wait_for_output(&shell, "dmqctl reassignments list", &left).await?;
    assert_eq!(shell.out("dmqctl reassignments list")?, "");
    // A nearly full disk on the test host makes `check` fail.
    has(&shell.exits(0, "dmqctl check || true")?, &left);
    let verdict = shell.out("dmqctl check || true")?;
    assert!(!verdict.contains("throttle"), "{verdict}");
    let check: Value = serde_json::from_str(&shell.out("dmqctl check -o json || true")?)?;
    has(&check["notes"].to_string(), &left);
    assert!(!check["notes"].to_string().contains("`brokers drain"));
    let reasons = check["reasons"].to_string();
    assert!(
        !reasons.contains("cordoned") && !reasons.contains("throttle"),
        "{check}"
    );

    let mut resumed = start(&shell, "resumed", &format!("{drain} --strict")).await?;
    has(&resumed.output(), &["Keeping the throttle of 1.00 MB/s"]);
    resumed.kill()?;
    let (row, set) = (moving(&rest).await?.remove(0), throttles(&rest).await?);
    let pair = format!(
        "{}:{}",
        row.partition.partition_id, row.partition.adding_replicas[0]
    );
    assert_eq!(set.topics[0].follower, pair);
    assert_eq!(rates(&rest).await?, [MB]);

    let mut faster = start(&shell, "faster", &format!("{drain} --throttle 2MB")).await?;
    let is_raised = async || Ok((rates(&rest).await? == [2 * MB]).then_some(()));
    wait_until("the rate is raised", is_raised).await?;
    faster.kill()?;
    let mut unlimited = start(&shell, "unlimited", &format!("{drain} --no-throttle")).await?;
    has(
        &unlimited.output(),
        &["lifts the limit of 2.00 MB/s from 1 move"],
    );
    assert_eq!(throttles(&rest).await?, ThrottlesResponse::default());
    finish(&rest, &mut unlimited, 1).await?;
    assert_eq!(
        shell.exits(0, "dmqctl reassignments list")?,
        "No reassignments found.\n"
    );
    Ok(())
}
