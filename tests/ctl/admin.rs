//! Tests the commands for configs, topics, partitions, quotas and ACLs.

use std::fs;

use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use super::{has, sample_quorum, url};

/// Starts a single node that serves Kafka.
pub(super) async fn kafka_quorum(super_users: Option<&str>) -> anyhow::Result<(Quorum, Shell)> {
    let mut options = QuorumOptions::of(1);
    if let Some(principals) = super_users {
        options = options.with("kafka.super-users", principals);
    }
    let mut quorum = Quorum::start(&options.with_kafka()).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    Ok((quorum, shell))
}

/// Runs `dmqctl`, and returns the rows below the headings with single spaces between their cells.
pub(super) fn rows(shell: &Shell, arguments: &str) -> anyhow::Result<Vec<String>> {
    let printed = shell.out(&format!("dmqctl {arguments}"))?;
    let row = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    Ok(printed.lines().skip(1).map(row).collect())
}

fn names(shell: &Shell, arguments: &str) -> anyhow::Result<Vec<String>> {
    let printed = shell.out(&format!("dmqctl {arguments} -o name"))?;
    Ok(printed.lines().map(str::to_owned).collect())
}

/// Runs `dmqctl` once per case, and checks its exit code and a part of its output.
pub(super) fn check(shell: &Shell, cases: &[(i32, &str, &str)]) -> anyhow::Result<()> {
    for &(status, arguments, part) in cases {
        let printed = shell.exits(status, &format!("dmqctl {arguments}"))?;
        anyhow::ensure!(
            printed.contains(part),
            "expected {part:?} from `{arguments}`:\n{printed}"
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn configs_are_set_shown_with_their_source_and_unset() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    let set = "configs set Topic orders retentionMs=60000 cleanup.policy=compact,delete";
    let dry_run = format!("{set} --dry-run");
    check(
        &shell,
        &[
            (0, &dry_run, "2 configs would change"),
            (0, set, "topic orders: 2 configs changed"),
            (
                0,
                "configs set topics orders 'cleanup.policy=[compact,delete]'",
                "0 configs changed",
            ),
            (
                0,
                "configs set BROKERS default log.retention.bytes=1000",
                "1 config changed",
            ),
            (
                0,
                "configs set user 'java:a' controller_mutation_rate=5",
                "account of the REST API",
            ),
        ],
    )?;
    assert_eq!(
        rows(
            &shell,
            "configs get topics orders retention.ms,retention.bytes preallocate"
        )?,
        [
            "preallocate false Default",
            "retention.bytes 1000 ClusterDefault",
            "retention.ms 60000 Topic"
        ]
    );
    assert!(rows(&shell, "configs get topics orders")?.len() > 20);
    let overrides = |resource| rows(&shell, &format!("configs get {resource} --overrides"));
    assert_eq!(overrides("topics orders")?.len(), 2);
    assert_eq!(
        overrides("brokers default")?,
        ["log.retention.bytes 1000 ClusterDefault"]
    );
    assert!(overrides("brokers 101")?.is_empty());
    assert_eq!(
        overrides("users java:a")?,
        ["controller_mutation_rate 5 User"]
    );
    shell.out("dmqctl configs unset topics orders retention.ms")?;
    assert_eq!(
        overrides("topics orders")?,
        ["cleanup.policy compact,delete Topic"]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn configs_take_secrets_from_files_and_never_show_them() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    fs::write(shell.dir().join("secret"), "\u{feff}hunter2\r\n")?;
    let printed = shell.exits(
        0,
        "echo hunter2 | dmqctl configs set brokers 101 'ssl.keystore.location=/a=b,c' \
         --from-file ssl.key.password=secret --from-file ssl.keystore.password=-; \
         for format in wide json; do dmqctl configs get brokers 101 -o $format; done",
    )?;
    assert!(!printed.contains("hunter2"), "{printed}");
    assert_eq!(
        rows(&shell, "configs get brokers 101 --overrides")?,
        [
            "ssl.key.password (hidden) Broker",
            "ssl.keystore.location /a=b,c Broker",
            "ssl.keystore.password (hidden) Broker"
        ]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn configs_reject_bad_input_and_suggest_the_right_name() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    let meant = "Did you mean retention.ms instead of retnetion.ms?";
    check(
        &shell,
        &[
            (1, "configs get topics orders retnetion.ms", meant),
            (1, "configs set topics orders retnetion.ms=1", meant),
            (
                1,
                "configs set topics orders log.retention.ms=1",
                "unknown config\nDid you mean retention.ms",
            ),
            (1, "configs unset topics orders retnetion.ms", meant),
            (
                1,
                "configs set topics orders flush.ms=1 segment.ms=soon",
                "an integer",
            ),
            (
                1,
                "configs set topics orders flush.ms=1 flushMs=2",
                "more than once",
            ),
            (
                1,
                "configs set topics orders --from-file flush.ms=none",
                "from none",
            ),
            (
                1,
                "configs set users ann producer_byte_rate=1",
                "use `quotas`",
            ),
            (1, "configs get topics nothing", "topics list"),
            (1, "configs get topics ../brokers/101", "../brokers/101"),
            (1, "configs get brokers one", "broker ID"),
            (1, "configs get groups shop", "does not serve Kafka"),
            (
                1,
                "quotas set --user ann request_percentage=1",
                "does not serve Kafka",
            ),
            (
                1,
                "acls add --cluster --allow-principal User:a",
                "does not serve Kafka",
            ),
            (2, "configs get topics ..", "cannot be empty"),
            (2, "configs get queues orders", "client-metrics"),
            (2, "configs get clients shop", "use `quotas`"),
            (2, "configs set topics orders retention.ms", "KEY=VALUE"),
            (2, "configs set topics orders", "required"),
        ],
    )?;
    assert!(rows(&shell, "configs get topics orders --overrides")?.is_empty());
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn configs_with_kafka_need_force_for_an_unknown_broker_name() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(None).await?;
    let meant = "Did you mean log.retention.ms";
    check(
        &shell,
        &[
            (1, "configs set brokers 1 log.retension.ms=1", meant),
            (1, "configs set brokers 1 retention.ms=1", meant),
            (1, "configs unset brokers 1 log.retension.ms", meant),
            (1, "configs set brokers 1 my.plugin.key=1", "--force"),
            (
                1,
                "configs set brokers 1 log.retention.hours=1",
                "dynamically",
            ),
            (0, "configs get brokers 1 --overrides", "No configs found"),
            (
                0,
                "configs set brokers 1 my.plugin.key=1 --force",
                "1 config changed",
            ),
            (0, "configs get brokers 1 my.plugin.key", "(hidden)"),
            (
                0,
                "configs unset brokers 1 my.plugin.key",
                "1 config changed",
            ),
            (
                0,
                "configs set brokers 1 listener.name.a.max.connections=9",
                "1 config changed",
            ),
            (
                0,
                "configs set group 'a/b?c#ü %' share.auto.offset.reset=earliest",
                "changed",
            ),
            (
                0,
                "configs set Client-Metrics all match=client_id=a,client_software_name=b",
                "changed",
            ),
        ],
    )?;
    assert_eq!(
        rows(&shell, "configs get groups 'a/b?c#ü %' --overrides")?,
        ["share.auto.offset.reset earliest Group"]
    );
    assert!(rows(&shell, "configs get groups a/b --overrides")?.is_empty());
    assert_eq!(
        rows(&shell, "configs get client-metrics all match")?,
        ["match client_id=a,client_software_name=b ClientMetrics"]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn topics_alter_adds_partitions_and_changes_the_replication_factor() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    check(
        &shell,
        &[
            (
                0,
                "topics alter audit -p 3 --dry-run",
                "would grow from 1 to 3",
            ),
            (
                0,
                "topics alter audit -p 3 -r 3 --dry-run",
                "would grow from 1 to 3",
            ),
            (1, "topics alter audit -p 3 -r 9", "9"),
            (1, "topics alter audit -p 20000", "at most 10000"),
            (1, "topics alter orders -p 2", "cannot be removed"),
            (1, "topics alter nothing -p 2", "topics list"),
            (2, "topics alter audit", "--partitions"),
            (2, "topics alter audit", "--replication-factor"),
            (2, "topics alter audit -r 0", "invalid value"),
            (2, "topics alter audit -p many", "many"),
            (
                2,
                "topics alter audit -p 2 --throttle 1MB",
                "--replication-factor",
            ),
            (0, "topics create __consumer_offsets -r 1", "created"),
            (
                1,
                "topics alter __consumer_offsets -p 2 --strict",
                "no longer find",
            ),
        ],
    )?;
    assert_eq!(
        rows(&shell, "partitions list --topic audit")?,
        ["audit 0 InSync 101 101,102 101,102 -"]
    );
    check(
        &shell,
        &[
            (0, "topics alter audit --partitions 2", "grew from 1 to 2"),
            (0, "topics alter audit --partitions 2", "already has 2"),
            // Fake brokers never catch up, so only a lower factor can complete.
            (
                0,
                "topics alter audit -p 3 --replication-factor 1",
                "grew from 2 to 3",
            ),
        ],
    )?;
    let topic: Value = serde_json::from_str(&shell.out("dmqctl topics get audit -o json")?)?;
    let replicas = |number: usize| {
        topic["partitions"][number]["replicas"]
            .as_array()
            .map(Vec::len)
    };
    assert_eq!(
        [0, 1, 2, 3].map(replicas),
        [Some(1), Some(1), Some(1), None]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn partitions_are_filtered_by_broker_and_state() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    assert!(!shell.out("dmqctl partitions list")?.contains("ADDING"));
    let moves = json!([{ "topicName": "sessions", "partitionId": 0, "replicas": [102] }]);
    let (rest, body) = (quorum.rest(1)?, json!({ "partitions": moves }));
    assert_eq!(rest.put("/reassignments", &body).await?.json["failed"], 0);
    shell.out("dmqctl configs set topics orders min.insync.replicas=2")?;
    quorum.fence_broker().await?;
    for (flags, expected) in [
        ("--broker 103", "orders:1 orders:2 sessions:1"),
        ("--broker 9", ""),
        ("--moving", "sessions:0"),
        ("--reassigning --offline", "sessions:0 sessions:1"),
        ("--under-min-isr --topic orders", "orders:1 orders:2"),
        ("--under-min-isr --broker 101", "orders:2"),
    ] {
        let listed = names(&shell, &format!("partitions list {flags}"))?;
        assert_eq!(listed.join(" "), expected, "{flags}");
    }
    let moving = rows(&shell, "partitions list --moving")?.concat();
    assert!(
        moving.starts_with("sessions 0 Reassigning 101 ") && moving.ends_with(" 101 102 101 -"),
        "{moving}"
    );
    check(
        &shell,
        &[
            (0, "topics get orders", "UnderMinIsr"),
            (0, "topics get sessions", "ADDING  REMOVING"),
            (0, "partitions list -o wide", "ELIGIBLE  MIN-ISR  ADDING"),
            (0, "partitions list -o json", "\"UNDER_MIN_ISR\""),
            (1, "partitions list --topic nothing", "topics list"),
            (2, "partitions list --broker one", "--broker"),
        ],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn preferred_elections_cover_only_partitions_that_need_one() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let topic = json!({ "topicName": "big", "assignments": vec![[101, 102]; 1200] });
    quorum.post("/topics", &topic).await?;
    let item = |number: u32| json!({ "topicName": "big", "partitionId": number, "brokerId": 102 });
    for numbers in [0..600, 600..1100] {
        let body = json!({ "partitions": numbers.map(item).collect::<Vec<_>>() });
        assert_eq!(quorum.post("/elections", &body).await?["failed"], 0);
    }
    assert_eq!(
        names(&shell, "partitions elect --topic big --partition 7")?,
        ["big:7"]
    );
    check(
        &shell,
        &[
            (
                0,
                "partitions elect --topic big --dry-run",
                "1099 elected, 101 not needed",
            ),
            (
                0,
                "partitions elect --all",
                "1099 elected, 107 not needed, 0 failed",
            ),
            (0, "partitions elect --all -o json", "\"notNeeded\": 1206"),
            (
                1,
                "partitions elect --topic big --partition 1200",
                "no partition 1200",
            ),
            (1, "partitions elect --topic nothing", "topics list"),
            (2, "partitions elect", "--topic"),
            (2, "partitions elect --all --partition 1", "--partition"),
        ],
    )?;
    quorum.fence_broker().await?;
    has(
        &shell.exits(1, "dmqctl partitions elect --topic orders")?,
        &[
            "0 elected, 2 not needed, 1 failed",
            "orders:2",
            "broker 103",
        ],
    );
    Ok(())
}

/// Creates the topic `risky`, and fences the only replica in its ISR. Broker 101 has the other.
async fn lose_only_in_sync_replica(quorum: &mut Quorum) -> anyhow::Result<()> {
    let topic = json!({ "topicName": "risky", "assignments": [[103, 101]] });
    let topic = quorum.post("/topics", &topic).await?;
    let partition = &topic["partitions"][0];
    let broker = quorum.rest(1)?.get("/brokers/103").await?.json;
    let shrink = json!({
        "brokerId": 103, "brokerEpoch": broker["brokerEpoch"],
        "partitions": [{
            "topicName": "risky", "partitionId": 0, "isr": [103],
            "leaderEpoch": partition["leaderEpoch"], "partitionEpoch": partition["partitionEpoch"],
        }],
    });
    assert_eq!(
        quorum.post("/partitions:alter", &shrink).await?["failed"],
        0
    );
    quorum.fence_broker().await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn unclean_election_with_kafka_needs_only_the_flag() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1).with_kafka()).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    lose_only_in_sync_replica(&mut quorum).await?;
    let elect = "partitions elect --unclean --topic risky";
    let (dry_run, list) = (
        format!("{elect} --dry-run"),
        "partitions list --topic risky",
    );
    check(
        &shell,
        &[
            (1, "partitions elect --topic risky", "1 failed"),
            (0, &dry_run, "1 elected"),
            (0, list, "Offline"),
            (0, elect, "lose the records"),
            (0, elect, "0 elected, 1 not needed"),
            (1, "partitions elect --unclean --all", "sessions:1"),
        ],
    )?;
    assert_eq!(
        rows(&shell, list)?,
        ["risky 0 UnderMinIsr 101 103,101 101 -"]
    );
    assert!(rows(&shell, "configs get topics risky --overrides")?.is_empty());
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn unclean_election_warns_and_prints_the_commands_that_allow_it() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    lose_only_in_sync_replica(&mut quorum).await?;
    let preferred = shell.exits(1, "dmqctl partitions elect --topic risky")?;
    assert!(!preferred.contains("unclean"), "{preferred}");
    let printed = shell.exits(1, "dmqctl partitions elect --unclean --topic risky")?;
    has(&printed, &["warning", "lose the records", "1 failed"]);
    let offline = "partitions list --offline --topic risky";
    assert_eq!(names(&shell, offline)?, ["risky:0"]);
    for command in printed.lines().filter(|line| line.starts_with("  dmqctl")) {
        shell.out(command)?;
    }
    assert!(names(&shell, offline)?.is_empty());
    assert_eq!(
        rows(&shell, "configs get topics risky --overrides")?,
        ["unclean.leader.election.enable false Topic"]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn quotas_are_set_listed_and_unset() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(None).await?;
    check(
        &shell,
        &[
            (
                0,
                "quotas set --user bob request_percentage=1 --dry-run",
                "would change",
            ),
            (
                0,
                "quotas set --user ann producer_byte_rate=1e6,request_percentage=12.5",
                "user ann: 2 quotas changed",
            ),
            (
                0,
                "quotas set --user ann --client-defaults consumer_byte_rate=5",
                "user ann and the default client-id: 1 quota changed",
            ),
            (
                0,
                "quotas set --ip 127.0.0.1 connection_creation_rate=9",
                "1 quota",
            ),
            (
                0,
                "quotas set --user-defaults controller_mutation_rate=3",
                "1 quota",
            ),
            (
                0,
                "quotas set --user default request_percentage=1 --dry-run",
                "--user-defaults",
            ),
            (
                0,
                "quotas unset --user ann request_percentage",
                "1 quota changed",
            ),
            (
                0,
                "configs get users default --overrides",
                "No configs found",
            ),
        ],
    )?;
    assert_eq!(rows(&shell, "quotas list")?.len(), 4);
    let mut of_ann = rows(&shell, "quotas list --user ann")?;
    of_ann.sort();
    assert_eq!(
        of_ann,
        [
            "ann - - producer_byte_rate 1000000",
            "ann <default> - consumer_byte_rate 5"
        ]
    );
    assert_eq!(
        rows(&shell, "quotas list --user-defaults")?,
        ["<default> - - controller_mutation_rate 3"]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn quotas_reject_bad_input() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(None).await?;
    check(
        &shell,
        &[
            (
                1,
                "quotas set --user ann producer_bytes_rate=1",
                "producer_byte_rate",
            ),
            (
                1,
                "quotas unset --user ann producer_bytes_rate",
                "producer_byte_rate",
            ),
            (
                1,
                "quotas set --user ann producer_byte_rate=lots",
                "greater than 0",
            ),
            (
                1,
                "quotas set --user ann request_percentage=1MB",
                "greater than 0",
            ),
            (1, "quotas set --user ann producer_byte_rate=1Mb", "bits"),
            (
                1,
                "quotas set --ip localhost connection_creation_rate=1",
                "IPv4",
            ),
            (1, "quotas set producer_byte_rate=1", "no entity"),
            (
                2,
                "quotas set --user ann --ip-defaults producer_byte_rate=1",
                "--ip-defaults",
            ),
            (2, "quotas set --user ann producer_byte_rate", "QUOTA=VALUE"),
            (0, "quotas list", "No quotas found"),
        ],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn acls_are_added_listed_and_removed() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(Some("User:broker")).await?;
    let consumer = "--allow-principal User:ann --consumer --topic orders --group shop";
    let (add, remove) = (
        format!("acls add {consumer}"),
        format!("acls remove {consumer}"),
    );
    let (try_add, try_remove) = (format!("{add} --dry-run"), format!("{remove} --dry-run"));
    let deny = "acls add --deny-principal User:bob --deny-host 127.0.0.1 --operation Write \
                --topic ord --resource-pattern-type PREFIXED";
    check(
        &shell,
        &[
            (0, &try_add, "Would add 3"),
            (0, &add, "Added 3 ACLs; 0 already"),
            (0, &add, "Added 0 ACLs; 3 already"),
            (0, &try_remove, "Would remove 3"),
            (0, deny, "Added 1"),
            (1, "acls add --allow-principal ann --topic a", "User:ann"),
            (1, "acls add --topic a", "no principal"),
            (
                1,
                "acls remove --topic orders --operation read",
                "no principal",
            ),
            (1, "acls remove --allow-principal User:ann", "no resource"),
            (1, "acls remove --topic orders", "--force"),
            (
                0,
                "acls remove --topic orders --allow-principal User:ann",
                "Nothing was removed",
            ),
            (
                2,
                "acls add --allow-principal User:a --topic a --operation reed",
                "READ",
            ),
            (
                2,
                "acls add --allow-principal User:a --topic a --consumer",
                "--group",
            ),
        ],
    )?;
    assert_eq!(
        rows(&shell, "acls list --principal User:ann")?,
        [
            "GROUP LITERAL shop User:ann * READ ALLOW",
            "TOPIC LITERAL orders User:ann * DESCRIBE ALLOW",
            "TOPIC LITERAL orders User:ann * READ ALLOW"
        ]
    );
    assert_eq!(rows(&shell, "acls list --topic orders")?.len(), 2);
    let applying = "acls list --topic orders --resource-pattern-type match";
    assert_eq!(rows(&shell, applying)?.len(), 3);
    check(&shell, &[(0, &remove, "Removed 3")])?;
    assert_eq!(
        rows(&shell, "acls list")?,
        ["TOPIC PREFIXED ord User:bob 127.0.0.1 WRITE DENY"]
    );
    let last = shell.exits(
        0,
        "dmqctl acls remove --topic ord --resource-pattern-type any --force",
    )?;
    assert!(
        last.contains("Removed 1") && !last.contains("warning"),
        "{last}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn acls_of_a_principal_are_removed_together() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(Some("User:broker")).await?;
    shell.out(
        "dmqctl acls add --allow-principal User:ann,User:anna --consumer --topic a --group g
         dmqctl acls add --deny-principal User:ann --deny-host 127.0.0.1 --topic b \
         --resource-pattern-type prefixed",
    )?;
    let remove = |flags: &str| format!("acls remove --principal User:ann {flags}");
    check(
        &shell,
        &[
            (2, &remove("--operation read"), "cannot be used with"),
            (0, "acls remove --principal ann", "no ACL matched"),
            (0, &remove("--dry-run"), "Would remove 4"),
            (0, &remove("--group g"), "Removed 1"),
            (0, &remove(""), "without its DENY ACLs"),
            (0, &remove("-o json"), "no ACL matched"),
        ],
    )?;
    let left = rows(&shell, "acls list")?;
    assert!(
        left.len() == 3 && left.iter().all(|row| row.contains("User:anna")),
        "{left:?}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn acl_lists_are_split_or_rejected() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(Some("User:broker")).await?;
    let lists = "--deny-principal User:eve,User:CN=a,OU=b --topic a,b";
    check(
        &shell,
        &[
            (0, &format!("acls add {lists}"), "Added 4"),
            (
                2,
                "acls add --deny-principal User:eve --group a,b",
                "repeat the flag",
            ),
        ],
    )?;
    assert_eq!(
        rows(
            &shell,
            "acls list --topic b --principal User:CN=a,OU=b,User:ann"
        )?,
        ["TOPIC LITERAL b User:CN=a,OU=b * ALL DENY"]
    );
    check(&shell, &[(0, &format!("acls remove {lists}"), "Removed 4")])
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn acls_do_not_turn_the_authorizer_on_or_off_by_accident() -> anyhow::Result<()> {
    let (mut quorum, shell) = kafka_quorum(Some("User:broker")).await?;
    let add = "acls add --allow-principal User:ann --cluster";
    let remove = "acls remove --allow-principal User:ann --cluster";
    let force = format!("{remove} --force");
    check(&shell, &[(0, add, "Added 1")])?;
    let node = quorum.node(1)?;
    node.stop().await?;
    // An empty value is rejected, so this is a list without items.
    node.set("kafka.super-users", ";");
    node.start()?;
    node.wait_until_ready().await?;
    check(
        &shell,
        &[
            (1, remove, "turns the authorizer off"),
            (0, &force, "the authorizer is off"),
            (1, add, "kafka.super-users"),
            (0, "acls list", "No ACLs found"),
        ],
    )?;
    let rest = quorum.rest(1)?;
    wait_until("the node raises an alarm", async || {
        let alarms = &rest.get("/quorum").await?.json["alarms"];
        Ok((*alarms == json!(["KAFKA_AUTHORIZER_OFF"])).then_some(()))
    })
    .await?;
    let log = quorum.node(1)?.log();
    assert!(log.contains("the last ACL was deleted"), "{log}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn acls_do_not_close_the_cluster_to_brokers_that_are_not_super_users() -> anyhow::Result<()> {
    let (mut quorum, shell) = kafka_quorum(Some("User:broker")).await?;
    shell.out("dmqctl acls add --allow-principal User:ann --topic a")?;
    let node = quorum.node(1)?;
    node.stop().await?;
    node.set("kafka.super-users", ";");
    node.set("kafka.allow-everyone-if-no-acl-found", "true");
    node.start()?;
    node.wait_until_ready().await?;
    let on_cluster = "acls add --allow-principal User:ann --cluster";
    let on_topic = "acls add --allow-principal User:ann --topic b";
    check(
        &shell,
        &[
            (1, on_cluster, "lock the brokers out"),
            (0, on_topic, "Added 1"),
        ],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn acl_that_closes_open_resources_gets_a_warning() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with("kafka.super-users", "User:broker");
    let options = options.with("kafka.allow-everyone-if-no-acl-found", "true");
    let mut quorum = Quorum::start(&options.with_kafka()).await?;
    let open = Shell::new(&url(&mut quorum, 1)?)?;
    let (_quorum, strict) = kafka_quorum(Some("User:broker")).await?;
    for (shell, flags, warns) in [
        (&open, "User:a --topic pay --dry-run", true),
        (&open, "User:a --topic pay", true),
        (&open, "User:b --topic pay", false),
        (
            &open,
            "User:b --topic pay --resource-pattern-type prefixed",
            true,
        ),
        (&open, "User:b --topic payments", false),
        (&open, "'User:*' --topic public", false),
        (&open, "User:c --topic '*' --operation read", true),
        (&open, "User:c --topic other", false),
        (&open, "User:c --cluster", true),
        (&strict, "User:a --topic pay", false),
        (&strict, "User:a --topic '*'", true),
    ] {
        let printed = shell.exits(0, &format!("dmqctl acls add --allow-principal {flags}"))?;
        assert_eq!(
            printed.contains("this change closes"),
            warns,
            "{flags}: {printed}"
        );
    }
    Ok(())
}
