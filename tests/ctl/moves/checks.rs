//! Checks: a warning in a script, a question on a terminal, and a failure with `--strict`.

use std::fs;

use dmq_harness::local::{Quorum, QuorumOptions, Rest};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use super::{catch_up, finish, load, moving, replicas, start, write_plan};
use crate::{has, sample_quorum, url};

async fn add_broker(rest: &Rest, id: u32, rack: Option<&str>) -> anyhow::Result<()> {
    let broker = json!({"id": id, "host": "127.0.0.1", "port": id, "rack": rack});
    let registered = rest.post("/brokers", &broker).await?.success()?;
    let heartbeat = json!({"brokerEpoch": registered.number("brokerEpoch")?});
    let path = format!("/brokers/{id}/heartbeat");
    assert_eq!(rest.post(&path, &heartbeat).await?.json["isFenced"], false);
    Ok(())
}

/// Brokers 1 and 3 are in one rack, and 2 and 4 in another. The topic `t` is on 1 and 2.
async fn two_racks() -> anyhow::Result<(Quorum, Shell, Rest)> {
    let options = QuorumOptions::of(1).with("broker.session-timeout-ms", "3600000");
    let mut quorum = Quorum::start(&options).await?;
    quorum.controller().await?;
    let (shell, rest) = (Shell::new(&url(&mut quorum, 1)?)?, quorum.rest(1)?);
    for (id, rack) in [(1, "a"), (2, "b"), (3, "a"), (4, "b")] {
        add_broker(&rest, id, Some(rack)).await?;
    }
    let topic = json!({"topicName": "t", "assignments": vec![[1, 2]; 4]});
    rest.post("/topics", &topic).await?.success()?;
    Ok((quorum, shell, rest))
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn plan_file_that_loses_replicas_or_racks_needs_a_confirmation() -> anyhow::Result<()> {
    let (_quorum, shell, rest) = two_racks().await?;
    write_plan(&shell, "both.json", &[("t", 0, &[1]), ("t", 1, &[1, 3])])?;
    let both = "dmqctl reassignments execute both.json";
    let preview = shell.exits(0, &format!("{both} --dry-run"))?;
    for part in [
        "fewer replicas; t:0",
        "fewer racks; t:1",
        "Sizes are unknown",
    ] {
        assert_eq!(preview.matches(part).count(), 1, "{preview}");
    }
    let plan: Value = serde_json::from_str(&shell.out(&format!("{both} --dry-run -o json"))?)?;
    assert!(plan["checks"][1].is_string() && plan["warnings"] == plan["checks"]);
    shell.exits(1, &format!("{both} --dry-run --strict"))?;
    let before = load(&rest).await?;
    let strict = shell.exits(1, &format!("{both} --strict --save-rollback undo.json"))?;
    has(&strict, &["fewer replicas", "--strict"]);
    assert!(load(&rest).await? == before && !shell.dir().join("undo.json").exists());

    let cut = "dmqctl reassignments execute cut.json";
    let typed =
        |keys: &str, flag: &str| format!("echo {keys} | script -qec '{cut} {flag}' /dev/null");
    for (partition, line, code, asks) in [
        (0, typed("", ""), 1, true),
        (0, typed("n", ""), 1, true),
        (0, typed("y", ""), 0, true),
        (1, typed("n", "--yes"), 0, false),
        (2, cut.to_owned(), 0, false),
    ] {
        write_plan(&shell, "cut.json", &[("t", partition, &[1])])?;
        let screen = shell.exits(code, &line)?;
        has(&screen, &["fewer replicas"]);
        assert_eq!(screen.contains("Proceed? [y/N]"), asks, "{screen}");
        let is_cut = replicas(&rest, "t", partition).await? == [1];
        assert_eq!(is_cut, code == 0, "{screen}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn check_of_a_later_plan_stops_only_a_strict_command() -> anyhow::Result<()> {
    let (_quorum, shell, rest) = two_racks().await?;
    for (flag, code) in [("--strict", 1), ("--yes", 0)] {
        shell.out("dmqctl brokers uncordon 3")?;
        let mut drain = start(
            &shell,
            flag,
            &format!("brokers drain 1 --wave-size 1 {flag}"),
        )
        .await?;
        // The other moves can now only go to the rack that already has a replica.
        shell.out("dmqctl brokers cordon 3")?;
        assert_eq!(catch_up(&rest, &mut drain, 1).await?.code(), Some(code));
        has(&drain.output(), &["will span fewer racks"]);
        assert_eq!(load(&rest).await?[3].replicas == 0, code == 1);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn broker_without_a_rack_stops_a_strict_command() -> anyhow::Result<()> {
    let (_quorum, shell, rest) = two_racks().await?;
    let topic = json!({"topicName": "wide", "assignments": vec![[1, 2, 3]; 12]});
    rest.post("/topics", &topic).await?.success()?;
    add_broker(&rest, 5, None).await?;
    let preview = shell.exits(0, "dmqctl rebalance --dry-run")?;
    assert_eq!(preview.matches("broker.rack").count(), 1, "{preview}");
    for command in ["rebalance", "topics alter t -p 5 -r 3"] {
        let rejected = shell.exits(1, &format!("dmqctl {command} --strict"))?;
        has(&rejected, &["broker.rack", "--strict"]);
    }
    assert_eq!(rest.get("/topics/t").await?.number("numPartitions")?, 4);
    assert_eq!(load(&rest).await?[4].replicas, 0);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn rollback_file_must_belong_to_the_plan() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let drain =
        |file: &str| format!("brokers drain 103 --wave-size 1 --strict --save-rollback {file}");
    write_plan(&shell, "other.json", &[("audit", 0, &[102, 101])])?;
    fs::write(shell.dir().join("notes.txt"), "not a plan")?;
    for file in ["other.json", "notes.txt"] {
        let rejected = shell.exits(1, &format!("dmqctl {}", drain(file)))?;
        has(&rejected, &[file, "does not undo 3 moves"]);
    }
    assert!(moving(&rest).await?.is_empty() && !load(&rest).await?[2].cordoned);

    start(&shell, "first", &drain("undo.json")).await?.kill()?;
    let saved = fs::read(shell.dir().join("undo.json"))?;
    let mut resumed = start(&shell, "resumed", &drain("undo.json")).await?;
    finish(&rest, &mut resumed, 1).await?;
    assert_eq!(fs::read(shell.dir().join("undo.json"))?, saved);
    Ok(())
}
