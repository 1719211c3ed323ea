//! Commands that apply to some brokers or topics, or only to leaders.

use dmq_harness::local::{Rest, wait_until};
use serde_json::json;

use super::{complete, finish, load, moving, replicas, start, throttles, write_plan};
use crate::{has, prints, sample_quorum};

async fn leaders(rest: &Rest) -> anyhow::Result<Vec<u64>> {
    Ok(load(rest).await?.iter().map(|it| it.leaders).collect())
}

async fn elect(rest: &Rest, topic: &str, partition: u32, id: u32) -> anyhow::Result<()> {
    let item = json!({"topicName": topic, "partitionId": partition, "brokerId": id});
    let response = rest
        .post("/elections", &json!({"partitions": [item]}))
        .await?;
    assert_eq!(response.json["failed"], 0);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn dead_target_holds_up_no_other_move_and_its_moves_are_cancelled() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let rows: [(&str, u32, &[u32]); 2] = [("audit", 0, &[101, 103]), ("orders", 1, &[102, 101])];
    write_plan(&shell, "plan.json", &rows)?;
    let execute = "reassignments execute plan.json --wave-size 1 --throttle 1MB";
    let mut first = start(&shell, "first", execute).await?;
    quorum.fence_broker().await?;
    prints(&first, "`reassignments cancel --broker 103`").await?;
    let have_started = async || Ok((moving(&rest).await?.len() == 2).then_some(()));
    wait_until("the other move starts", have_started).await?;
    first.kill()?;

    for command in [execute, "reassignments wait"] {
        let overdue = shell.exits(1, &format!("dmqctl {command} --max-wait 200ms"))?;
        has(
            &overdue,
            &[
                "within 0.2 s (--max-wait)",
                "  audit:0 waits for broker 103 (fenced)",
            ],
        );
    }
    assert_eq!(
        (
            moving(&rest).await?.len(),
            throttles(&rest).await?.topics.len()
        ),
        (2, 2)
    );

    let cancel = "dmqctl reassignments cancel";
    has(
        &shell.exits(1, &format!("{cancel} --broker 9"))?,
        &["broker 9 is not registered"],
    );
    assert_eq!(
        shell.out(&format!(
            "{cancel} --broker 103 --exclude-topic 'a*' -o name"
        ))?,
        ""
    );
    let cancelled = shell.exits(0, &format!("{cancel} --broker 103"))?;
    has(
        &cancelled,
        &["1 reassignment cancelled", "Left 1 move away"],
    );
    assert_eq!(replicas(&rest, "audit", 0).await?, [101, 102]);
    assert_eq!(
        shell.out(&format!("{cancel} --topic 'ord*' -o name"))?,
        "orders:1\n"
    );
    shell.out("dmqctl reassignments wait --max-wait 0")?;
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn demoted_broker_leads_nothing_until_it_is_uncordoned() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    // Broker 103 stands in for the preferred replica.
    elect(&rest, "orders", 1, 103).await?;
    shell.out("dmqctl brokers demote 103 --dry-run")?;
    assert!(leaders(&rest).await? == [3, 0, 3] && !load(&rest).await?[2].cordoned);
    let failed = shell.exits(1, "dmqctl brokers demote 103 --save-rollback undo.json")?;
    has(
        &failed,
        &[
            "leadership of 1 partition",
            "sessions:1 is led by broker 103",
        ],
    );
    assert_eq!(leaders(&rest).await?, [4, 1, 1]);
    let partial = shell.exits(0, "dmqctl brokers demote 103 --exclude-topic sessions")?;
    has(&partial, &["leads no partition of the selected topics"]);
    shell.out("dmqctl topics delete sessions")?;
    has(
        &shell.exits(0, "dmqctl brokers demote 103")?,
        &["broker 103 demoted", "brokers uncordon"],
    );

    shell.out("dmqctl rebalance --leaders-only")?;
    assert_eq!(leaders(&rest).await?, [2, 2, 0]);
    let undone = shell.exits(0, "dmqctl reassignments execute undo.json")?;
    has(&undone, &["Broker 103 is demoted, so it is not elected"]);
    shell.out("dmqctl rebalance --leaders-only")?;
    assert_eq!(leaders(&rest).await?[2], 0);

    shell.out("dmqctl brokers uncordon 103 && dmqctl rebalance --leaders-only")?;
    let brokers = load(&rest).await?;
    assert!(brokers.iter().all(|it| it.leaders >= 1), "{brokers:?}");
    assert_eq!(
        brokers.iter().map(|it| it.replicas).collect::<Vec<_>>(),
        [3, 3, 2]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn demotion_neither_waits_for_nor_stops_another_command() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    write_plan(&shell, "plan.json", &[("orders", 1, &[102, 103, 101])])?;
    let execute = "reassignments execute plan.json --throttle 1MB";
    let mut execute = start(&shell, "execute", execute).await?;
    shell.out("dmqctl brokers demote 102 --max-wait 1m")?;
    assert_eq!(
        (
            leaders(&rest).await?[1],
            throttles(&rest).await?.topics.len()
        ),
        (0, 1)
    );
    complete(&rest, "orders").await?;
    assert!(execute.wait().await?.success(), "{}", execute.output());
    assert_eq!(leaders(&rest).await?[1], 0);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn patterns_and_exclusions_select_the_topics_that_move() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    for name in ["logs-a", "logs-b", "logs-old"] {
        let topic = json!({"topicName": name, "assignments": vec![[103]; 3]});
        rest.post("/topics", &topic).await?.success()?;
    }
    for command in ["rebalance --topic 'logs-*'", "topics alter 'logs-*' -r 2"] {
        let line = format!("dmqctl {command} --exclude-topic '*-old' --dry-run -o name");
        let topics = shell.out(&format!("{line} | cut -d: -f1 | uniq"))?;
        assert_eq!(topics, "logs-a\nlogs-b\n");
    }
    has(
        &shell.exits(1, "dmqctl topics alter 'logs-*' -p 4")?,
        &["not a pattern"],
    );
    let lower = shell.exits(1, "dmqctl topics alter '*' -r 1 --strict")?;
    has(&lower, &["'*' lowers the replication factor of 2 topics"]);
    let named = shell.exits(0, "dmqctl topics alter orders -r 1 --dry-run")?;
    assert!(!named.contains("lowers the replication factor"), "{named}");
    let typo = shell.exits(
        1,
        "dmqctl reassignments cancel --all --exclude-topic logs-olf",
    )?;
    has(&typo, &["logs-olf", "topics list"]);

    let drain = "brokers drain 103 --topic 'logs-*' --exclude-topic logs-old";
    let mut drain = start(&shell, "drain", drain).await?;
    finish(&rest, &mut drain, 6).await?;
    has(
        &drain.output(),
        &[
            "6 partitions reassigned",
            "no replica of the selected topics",
        ],
    );
    assert_eq!(load(&rest).await?[2].replicas, 6);
    Ok(())
}
