//! Tests the guards against mistakes: topic policies, checks of changes to topics, and `--force`.

use dmq_harness::local::{Quorum, QuorumOptions};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use super::admin::{check, rows};
use super::{has, sample_quorum, url};

/// Returns a command line that runs `dmqctl` on a terminal, and types `keys`.
fn typed(keys: &str, arguments: &str) -> String {
    format!("echo {keys} | script -qec 'dmqctl {arguments}' /dev/null")
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn policies_are_merged_listed_enforced_and_deleted() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    let set = |flags: &str| format!("policies set 'ord*' {flags}");
    check(
        &shell,
        &[
            (0, &set("--protected --dry-run"), "would be set"),
            (0, "policies list", "No policies found"),
            (0, &set("--protected --min-retention 1d"), "policy ord* set"),
            (
                0,
                &set("--min-replicas 3"),
                "orders needs at least 3 replicas",
            ),
            (0, &set("--min-replicas 3"), "unchanged"),
            (0, "policies list", "at least 3 replicas"),
            (1, "topics delete orders", "policies list"),
            (1, "topics delete orders --dry-run", "POLICY_VIOLATION"),
            (1, "policies set 'a*b' --protected", "prefix"),
        ],
    )?;
    assert_eq!(rows(&shell, "policies list")?[0], "ord* true - 3 - 1d -");
    assert_eq!(shell.out("dmqctl policies list -o name")?, "ord*\n");
    let screen = shell.exits(1, &typed("y", "topics delete orders"))?;
    assert!(!screen.contains("Proceed?"), "{screen}");

    shell.out(&format!(
        "dmqctl {}",
        set("--unset min-replicas,min-retention")
    ))?;
    let listed: Value = serde_json::from_str(&shell.out("dmqctl policies list -o json")?)?;
    let policy = json!({"pattern": "ord*", "protected": true});
    assert_eq!(listed, json!({"policies": [policy], "violations": []}));
    let deleted = shell.exits(0, "dmqctl policies delete 'ord*' typo")?;
    has(&deleted, &["ord* deleted", "typo does not exist"]);
    shell.out("dmqctl topics delete orders").map(drop)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn harmful_change_asks_on_a_terminal_and_only_warns_in_a_script() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    shell.out("dmqctl topics create keys -c cleanup.policy=compact")?;
    shell.out("dmqctl configs set topics audit retention.ms=-1")?;
    let state = || {
        shell.out(
            "dmqctl topics list; dmqctl configs get brokers default
             for name in $(dmqctl topics list -o name); do dmqctl configs get topics $name; done",
        )
    };
    for (arguments, part) in [
        (
            "configs set topics orders retention.ms=7",
            "604800000 (7d) to 7 (7ms)",
        ),
        (
            "configs set topics orders retention.bytes=9",
            "-1 (unlimited) to 9",
        ),
        (
            "configs unset topics audit retention.ms",
            "(unlimited) to 604800000",
        ),
        (
            "configs set topics keys cleanup.policy=delete",
            "ends compaction",
        ),
        (
            "configs set brokers default log.retention.ms=5",
            "every topic",
        ),
        ("topics alter sessions -p 20", "from 2 to 20 partitions"),
        ("topics alter audit -r 1", "from 2 replicas to 1"),
        (
            "configs set brokers default min.insync.replicas=3",
            "above the replication factor",
        ),
        ("topics delete orders", "bytes at risk: unknown"),
    ] {
        let (before, parts) = (state()?, ["in cluster dmq", part]);
        let run = |code, flag: &str| shell.exits(code, &format!("dmqctl {arguments} {flag}"));
        has(&run(0, "--dry-run")?, &parts);
        has(&run(1, "--strict")?, &parts);
        has(&run(1, "--dry-run --strict")?, &parts);
        has(
            &shell.exits(1, &typed("n", arguments))?,
            &[part, "Proceed?"],
        );
        assert_eq!(state()?, before, "{arguments}");
        has(&run(0, "")?, &parts);
        assert_ne!(state()?, before, "{arguments}");
    }
    for (keys, arguments, asks) in [
        ("n", "configs set topics keys retention.ms=-1", false),
        ("n", "topics delete keys --yes", false),
        ("y", "topics delete audit", true),
    ] {
        let screen = shell.exits(0, &typed(keys, arguments))?;
        assert_eq!(screen.contains("Proceed?"), asks, "{screen}");
    }
    assert_eq!(shell.out("dmqctl topics list -o name")?, "sessions\n");
    check(
        &shell,
        &[
            (1, "topics delete audit --dry-run", "topics list"),
            (0, "topics delete audit --dry-run --if-exists", "not exist"),
        ],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn internal_topic_grows_only_once_its_protection_is_lifted() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1).with_kafka()).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    let grow = "topics alter __consumer_offsets -p 2";
    check(
        &shell,
        &[
            (0, "topics create __consumer_offsets", "created"),
            (1, grow, "POLICY_VIOLATION"),
            (
                0,
                "policies set __consumer_offsets --protected=false",
                "set",
            ),
            (0, grow, "no longer find"),
        ],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn live_broker_with_replicas_is_unregistered_only_by_force() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    for path in ["/brokers/102", "/brokers/102?force=false"] {
        let rejected = rest.delete(path).await?;
        assert_eq!(rejected.status, 409);
        has(&rejected.json["detail"].to_string(), &["force=true"]);
    }
    check(
        &shell,
        &[
            (1, "brokers unregister 102", "--force"),
            (0, "brokers unregister 102 --force", "102 unregistered"),
            (1, "check", "restart it if it is still running"),
        ],
    )?;
    quorum.fence_broker().await?;
    rest.delete("/brokers/103").await?.success().map(drop)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn delayed_deletion_is_listed_undone_and_purged() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    check(
        &shell,
        &[
            (2, "topics delete orders --delay 5", "add a unit"),
            (1, "topics delete orders --delay 8d", "at most 7 days"),
            (0, "topics delete orders --delay 2d --dry-run", "within 2d"),
            (0, "policies set '*' --deletion-delay 3d", "3d"),
            (0, "topics delete orders", "brings it back within 3d"),
            (0, "topics delete orders --if-exists", "does not exist"),
            (0, "topics list --deleted", "TIME-LEFT"),
            (
                1,
                "topics create orders --if-not-exists",
                "topics purge orders",
            ),
            (0, "events --kind TOPIC_DELETED", "replication factor"),
            (0, "topics undelete orders", "topic orders undeleted"),
            (1, "topics purge orders", "not waiting to be purged"),
            (0, "topics delete orders", "deleted"),
            (0, "topics purge orders --dry-run", "would be purged"),
        ],
    )?;
    shell.exits(1, &typed("n", "topics purge orders"))?;
    assert_eq!(
        shell.out("dmqctl topics list --deleted -o name")?,
        "orders\n"
    );
    shell.exits(0, &typed("y", "topics purge orders"))?;
    check(&shell, &[(1, "topics undelete orders", "no such topic")])
}
