//! Tests the listings, units in values, and creating and deleting topics.

use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use super::admin::{check, kafka_quorum, rows};
use super::{has, sample_quorum, start_until, url, wait_for_output};

fn json_of(shell: &Shell, arguments: &str) -> anyhow::Result<Value> {
    let printed = shell.out(&format!("dmqctl {arguments} -o json"))?;
    Ok(serde_json::from_str(&printed)?)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn topic_with_an_unfinished_replication_factor_change_shows_a_range() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    shell.out("dmqctl topics create mixed --replica-assignment '102:101, 101:103'")?;
    assert_eq!(
        rows(&shell, "partitions list --topic mixed")?,
        [
            "mixed 0 InSync 102 102,101 102,101 -",
            "mixed 1 InSync 101 101,103 101,103 -"
        ]
    );
    assert_eq!(rows(&shell, "topics list --prefix m")?, ["mixed 2 2 -"]);
    // What `topics alter -r 3` leaves behind if it is interrupted after its first move.
    let first = json!({ "topicName": "mixed", "partitionId": 0, "replicas": [102, 101, 103] });
    let (rest, body) = (quorum.rest(1)?, json!({ "partitions": [first] }));
    assert_eq!(rest.put("/reassignments", &body).await?.json["failed"], 0);
    assert_eq!(rows(&shell, "topics list --prefix m")?, ["mixed 2 2-3 -"]);
    has(&shell.out("dmqctl topics get mixed")?, &["Replicas:  2-3"]);
    let range = json!({ "min": 2, "max": 3 });
    assert_eq!(json_of(&shell, "topics get mixed")?["replicaRange"], range);
    let listed = json_of(&shell, "topics list --prefix m")?;
    assert_eq!(listed[0]["replicaRange"], range);
    assert_eq!(listed[0]["replicationFactor"], 3);

    let create = |flags: &str| format!("topics create other --replica-assignment {flags}");
    check(
        &shell,
        &[
            (2, &create("101 -p 2"), "cannot be used with"),
            (2, &create("101:x"), "not a broker ID"),
            (1, &create("101:102,103"), "same number of replicas"),
            (1, &create("101:101"), "more than once"),
            (1, &create("101:9"), "registered"),
        ],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn unknown_sizes_are_explained_only_on_a_terminal() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    for command in [
        "brokers list",
        "brokers get 101",
        "topics list",
        "topics get orders",
        "partitions list",
    ] {
        let shown = shell.on_terminal(120, &format!("dmqctl {command}"))?;
        has(&shown, &["SIZE", "  -\n", "Sizes are unknown"]);
        assert_eq!(shell.out(&format!("dmqctl {command} 2>&1 >/dev/null"))?, "");
    }
    let size = &json_of(&shell, "brokers get 101")?["size"];
    assert!(
        size["bytes"].is_null() && size["error"].is_string(),
        "{size}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn deleting_an_internal_topic_is_a_check() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    let create = "topics create __consumer_offsets";
    let topic = json_of(&shell, create)?;
    let id = topic["topicId"].as_str().unwrap_or_default();
    let (by_name, by_id) = (
        "topics delete __consumer_offsets",
        format!("topics delete id:{id}"),
    );
    let warning = "committed offsets";
    let on_terminal = format!("echo n | script -qec 'dmqctl {by_name}' /dev/null");
    has(&shell.exits(1, &on_terminal)?, &[warning, "Proceed?"]);
    check(
        &shell,
        &[
            (1, &format!("{by_name} --strict"), warning),
            (1, &format!("{by_id} --strict"), warning),
            (0, &by_id, warning),
            (1, &by_id, "UNKNOWN_TOPIC_ID"),
            (0, &format!("{by_name} --strict --if-exists"), "not exist"),
            (1, "topics delete orders --strict", "all its records"),
        ],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn values_with_units_are_stored_as_numbers() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1).with_kafka()).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    let additional = "configs set brokers default additional.topic.config.names=my.wait.ms";
    let create = "topics create a -c retention.ms=7d -c retention.bytes=-1 -c my.wait.ms=5s";
    let set = "configs set topics a segmentBytes=1GiB my.wait.ms=6s";
    check(
        &shell,
        &[
            (0, additional, "1 config changed"),
            (0, create, "retention.ms=604800000"),
            (0, "configs get topics a my.wait.ms", "5s"),
            (0, set, "segment.bytes=1073741824"),
            (1, "configs set topics a flush.ms=1MB", "not a size"),
            (1, "configs set topics a segment.bytes=4GiB", "4294967296"),
            (1, "topics create b -c segment.bytes=1M", "ambiguous"),
        ],
    )?;
    assert_eq!(
        rows(&shell, "configs get topics a --overrides")?,
        [
            "my.wait.ms 6s Topic",
            "retention.bytes -1 Topic",
            "retention.ms 604800000 Topic",
            "segment.bytes 1073741824 Topic"
        ]
    );

    // `topics create` has its own list of the configs with a unit, which must not fall behind.
    let names = shell.out("dmqctl configs get topics orders -o name")?;
    let flags = names
        .lines()
        .filter_map(|name| match name.rsplit('.').next()? {
            "ms" => Some(format!("-c {name}=1h")),
            "bytes" => Some(format!("-c {name}=1MiB")),
            _ => None,
        });
    let flags: Vec<String> = flags.collect();
    assert!(flags.len() >= 20, "{flags:?}");
    shell.out(&format!("dmqctl topics create all {}", flags.join(" ")))?;
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn quota_with_a_unit_is_stored_as_a_number() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(None).await?;
    shell.out("dmqctl quotas set --user ann producer_byte_rate=10MB/s")?;
    assert_eq!(
        rows(&shell, "quotas list")?,
        ["ann - - producer_byte_rate 10000000"]
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn cluster_defaults_are_suggested_and_used_on_request() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1).with_kafka()).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    shell.out("dmqctl brokers cordon 103")?;
    shell.out("dmqctl configs set brokers default num.partitions=4")?;
    check(
        &shell,
        &[
            (
                1,
                "topics create xa",
                "add --cluster-defaults for the cluster's default of 1",
            ),
            (0, "topics create xa --cluster-defaults", "created"),
            (0, "topics create xb --cluster-defaults -p 2", "created"),
            (0, "topics create xc -r 1", "created"),
        ],
    )?;
    assert_eq!(
        rows(&shell, "topics list --prefix x")?,
        ["xa 4 1 -", "xb 2 1 -", "xc 1 1 -"]
    );
    assert!(
        !shell
            .exits(1, "dmqctl topics create d -r 3")?
            .contains("built-in")
    );

    let (_quorum, shell) = sample_quorum(1).await?;
    check(
        &shell,
        &[(
            1,
            "topics create a --cluster-defaults",
            "only a Kafka cluster",
        )],
    )
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn first_topic_is_created_by_following_the_errors_advice() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&QuorumOptions::of(1)).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    let fake = "dmqctl brokers fake";
    let topic = json!({ "topicName": "a", "numPartitions": 1, "replicationFactor": 1 });
    for path in ["/topics", "/topics?validateOnly=true"] {
        let problem = quorum.rest(1)?.post(path, &topic).await?.json;
        has(&problem["detail"].to_string(), &["POST /brokers", fake]);
    }
    for flags in ["", "-r 1", "--replica-assignment 1"] {
        let printed = shell.exits(1, &format!("dmqctl topics create a {flags}"))?;
        has(&printed, &["INVALID_REPLICA", fake]);
        assert!(!printed.contains("lower"), "{printed}");
    }
    let caught_up = "dmqctl brokers wait --caught-up 103 --max-wait 2m";
    let mut first = start_until(&shell, "first", fake, "Running fake brokers").await?;
    shell.out(caught_up)?;
    shell.out("dmqctl topics create a")?;
    first.kill()?;
    let rest = quorum.rest(1)?;
    let brokers_and_isrs = async || {
        let health = rest.get("/broker-health").await?.json;
        anyhow::Ok(json!([
            health["onlineBrokers"],
            health["underReplicatedPartitions"]
        ]))
    };
    wait_until("the brokers are fenced", async || {
        Ok((brokers_and_isrs().await?[0] == 0).then_some(()))
    })
    .await?;
    let printed = shell.exits(1, "dmqctl topics create b")?;
    assert!(!printed.contains("lower"), "{printed}");

    let _second = start_until(&shell, "second", fake, "Running fake brokers").await?;
    wait_until("the brokers rejoin the ISR", async || {
        Ok((brokers_and_isrs().await? == json!([3, 0])).then_some(()))
    })
    .await?;
    shell.out(caught_up)?;
    let printed = shell.exits(1, "dmqctl topics create c -r 4")?;
    has(&printed, &["lower --replication-factor"]);
    assert!(!printed.contains(fake), "{printed}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn fake_brokers_stay_out_of_real_clusters() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    check(&shell, &[(1, "brokers fake", "broker 101 is registered")])?;
    let (_quorum, shell) = kafka_quorum(None).await?;
    check(
        &shell,
        &[(1, "brokers fake", "cannot join a Kafka cluster")],
    )?;
    let advice = "controller.quorum.bootstrap.servers";
    wait_for_output(&shell, "dmqctl topics create a", &[advice]).await
}
