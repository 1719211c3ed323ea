//! Tests of `dmqctl features` and of membership changes with `dmqctl quorum`.

use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use dmq_harness::terminal::Shell;
use reqwest::Method;
use serde_json::{Value, json};

use super::{one_node, url, write};

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    let has_all = parts.iter().all(|part| text.contains(part));
    assert!(has_all, "expected {parts:?} in\n{text}");
}

fn json_output(shell: &Shell, line: &str) -> anyhow::Result<Value> {
    let text = shell.out(&format!("{line} -o json"))?;
    Ok(serde_json::from_str(&text)?)
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn dmqctl_gets_sets_and_dry_runs_features() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&one_node()).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    let broker = json!({"id": 7, "host": "127.0.0.1", "port": 9092, "features": {"flags": ["a"]}});
    write(&mut quorum, Method::POST, "/brokers", &broker).await?;
    let features = quorum.rest(1)?.get("/features").await?.json;
    assert_eq!(json_output(&shell, "dmqctl features get")?, features);
    let table = shell.out("dmqctl features get")?;
    has(&table, &["Level", "Supported", "Flags"]);

    let flags = |line| anyhow::Ok(json_output(&shell, line)?["flags"].take());
    let dry_run = "dmqctl features set --on a --dry-run";
    has(&shell.exits(0, dry_run)?, &["Nothing was changed"]);
    assert_eq!(flags(dry_run)?, json!(["a"]));
    assert_eq!(flags("dmqctl features get")?, json!([]));
    assert_eq!(flags("dmqctl features set --on a")?, json!(["a"]));
    assert_eq!(flags("dmqctl features get")?, json!(["a"]));
    for line in ["set --on b", "set --on b --dry-run"] {
        let rejection = shell.exits(1, &format!("dmqctl features {line}"))?;
        has(&rejection, &["broker 7 does not support it"]);
    }
    for level in [1, 999] {
        shell.exits(1, &format!("dmqctl features set --level {level}"))?;
    }
    shell.exits(2, "dmqctl features set")?;
    let both = shell.exits(1, "dmqctl features set --on a --off a")?;
    has(&both, &["flag a", "--on", "--off"]);
    assert_eq!(flags("dmqctl features set --off a")?, json!([]));
    assert_eq!(json_output(&shell, "dmqctl features get")?, features);
    Ok(())
}

/// Waits until `quorum describe` shows these voters and observers.
async fn members_are(shell: &Shell, voters: &[u64], observers: &[u64]) -> anyhow::Result<()> {
    let what = format!("the voters are {voters:?} and the observers {observers:?}");
    wait_until(&what, async || {
        let view = json_output(shell, "dmqctl quorum describe")?;
        let ids = |role: &str| -> Vec<u64> {
            let members = view[role].as_array().into_iter().flatten();
            members.filter_map(|member| member["id"].as_u64()).collect()
        };
        Ok((ids("voters") == voters && ids("observers") == observers).then_some(()))
    })
    .await
}

/// Runs a membership change. Retries if an observer lags or the controller changes, which can
/// happen on a busy host.
async fn change(shell: &Shell, line: &str) -> anyhow::Result<String> {
    wait_until(line, async || match shell.out(line) {
        Ok(printed) => Ok(Some(printed)),
        Err(error) if error.to_string().contains("NOT_CAUGHT_UP") => Ok(None),
        Err(error) if error.to_string().contains("STALE_MEMBERSHIP") => Ok(None),
        Err(error) => Err(error),
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn dmqctl_adds_and_removes_members() -> anyhow::Result<()> {
    let options = QuorumOptions {
        standby: 2,
        ..one_node()
    };
    let mut quorum = Quorum::start(&options).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    for id in [2, 3] {
        quorum.add(id).await?;
    }
    let (second, third) = (url(&mut quorum, 2)?, url(&mut quorum, 3)?);
    let printed = change(&shell, &format!("dmqctl quorum add {second}")).await?;
    assert_eq!(printed, "voters: 1; observers: 2\n");
    change(&shell, &format!("dmqctl quorum add {third}")).await?;
    members_are(&shell, &[1], &[2, 3]).await?;
    change(&shell, &format!("dmqctl quorum add {second} --voter")).await?;
    members_are(&shell, &[1, 2], &[3]).await?;
    let table = shell.out("dmqctl quorum describe")?;
    has(&table, &["Controller", "Voters", "Observers"]);

    let printed = change(&shell, "dmqctl quorum remove 3").await?;
    assert_eq!(printed, "node 3 removed\n");
    members_are(&shell, &[1, 2], &[]).await?;
    change(&shell, "dmqctl quorum remove 2").await?;
    members_are(&shell, &[1], &[]).await?;
    has(
        &shell.exits(1, "dmqctl quorum remove 2")?,
        &["not a member"],
    );
    shell.exits(1, "dmqctl quorum remove 1")?;
    members_are(&shell, &[1], &[]).await
}
