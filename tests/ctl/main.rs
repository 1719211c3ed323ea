//! Runs `dmqctl` against real nodes, with output to a pipe and to a terminal.

mod admin;
mod connect;
mod events;
mod guards;
mod health;
mod members;
mod moves;
mod outages;
mod provision;
mod quarantine;
mod restarts;
mod topics;
mod users;

use std::fs;

use anyhow::Context as _;
use dmq_harness::local::{
    Process, Quorum, QuorumOptions, READER_TOKEN, free_port, reader_account, wait_until,
};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

/// Starts a quorum with sample data, and returns a shell that points `dmqctl` at the last node
/// only.
async fn sample_quorum(nodes: u32) -> anyhow::Result<(Quorum, Shell)> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(nodes)).await?;
    let shell = Shell::new(&url(&mut quorum, nodes)?)?;
    Ok((quorum, shell))
}

fn url(quorum: &mut Quorum, node: u32) -> anyhow::Result<String> {
    Ok(format!("127.0.0.1:{}", quorum.node(node)?.rest_port))
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    assert!(
        parts.iter().all(|part| text.contains(part)),
        "expected {parts:?} in\n{text}"
    );
}

/// Starts a program that logs to the file `log`, and waits until it has printed `part`.
async fn start_until(shell: &Shell, log: &str, line: &str, part: &str) -> anyhow::Result<Process> {
    let mut command = shell.command(&format!("exec {line}"));
    let process = Process::start(&mut command, shell.dir().join(log))?;
    prints(&process, part).await?;
    Ok(process)
}

/// Waits until the output of a process contains `part`.
async fn prints(process: &Process, part: &str) -> anyhow::Result<()> {
    let probe = async || Ok(process.output().contains(part).then_some(()));
    let seen = wait_until(&format!("the process prints {part:?}"), probe).await;
    seen.with_context(|| process.output())
}

/// Retries a command until its output contains all of `parts`, because a busy host may trigger an
/// election.
async fn wait_for_output(shell: &Shell, line: &str, parts: &[&str]) -> anyhow::Result<()> {
    wait_until(&format!("`{line}` prints {parts:?}"), async || {
        let printed = shell.out(&format!("{line} 2>&1 || true"))?;
        Ok(parts
            .iter()
            .all(|part| printed.contains(part))
            .then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn kafka_commands_report_a_cluster_without_the_listener() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    has(
        &shell.out("dmqctl kafka status")?,
        &["disabled", "kafka.port"],
    );
    has(
        &shell.exits(1, "dmqctl kafka confirm-recovery")?,
        &["does not serve Kafka"],
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn topics_are_created_and_deleted_through_a_follower() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(3).await?;
    let create = "dmqctl topics create 007 -p 2 -c retention.ms=60000";
    for _ in 0..2 {
        assert_eq!(
            shell.out(&format!("{create} --idempotency-key one"))?,
            "topic 007 created\n"
        );
    }
    has(
        &shell.exits(1, create)?,
        &["TOPIC_ALREADY_EXISTS", "--if-not-exists"],
    );
    has(
        &shell.out(&format!("{create} --if-not-exists"))?,
        &["exists already"],
    );
    let rest = quorum
        .rest(3)?
        .get("/topics/007?consistency=linearizable")
        .await?
        .json;
    assert_eq!(
        serde_json::from_str::<Value>(&shell.out("dmqctl topics get 007 -o JSON")?)?,
        rest
    );
    assert_eq!(
        serde_yaml::from_str::<Value>(&shell.out("dmqctl topics get 007 -o yaml")?)?,
        rest
    );
    has(
        &shell.out("dmqctl topics get 007 -o wide")?,
        &["retention.ms=60000", "LEADER-EPOCH"],
    );
    assert_eq!(
        shell.out("dmqctl topics list --prefix 0")?,
        "NAME  PARTITIONS  REPLICAS  SIZE\n007   2           3         -\n"
    );

    has(
        &shell.exits(2, "dmqctl topics delete ../brokers/101")?,
        &["../brokers/101", "A-Z"],
    );
    assert_eq!(
        shell.out("dmqctl topics delete 007")?,
        "topic 007 deleted\n"
    );
    has(
        &shell.exits(1, "dmqctl topics delete 007")?,
        &["topics list"],
    );
    has(
        &shell.out("dmqctl topics delete 007 --if-exists")?,
        &["does not exist"],
    );
    assert_eq!(
        shell.out("dmqctl topics list -o name")?,
        "audit\norders\nsessions\n"
    );
    has(
        &shell.out("dmqctl quorum snapshot")?,
        &["snapshot taken at index"],
    );
    wait_for_output(
        &shell,
        "dmqctl quorum transfer 2",
        &["node 2 is the controller"],
    )
    .await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn replica_added_by_reassignment_is_not_under_replicated() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let rest = quorum.rest(1)?;
    let topic = serde_json::json!({ "topicName": "moving", "assignments": [[101]] });
    rest.post("/topics", &topic).await?.success()?;
    let moves = serde_json::json!({ "partitions": [{ "topicName": "moving", "partitionId": 0, "replicas": [102] }] });
    assert_eq!(rest.put("/reassignments", &moves).await?.json["failed"], 0);
    let list = "dmqctl partitions list --under-replicated --topic moving -o name";
    assert_eq!(shell.out(list)?, "");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn lists_are_complete_and_adapt_to_terminal_or_pipe() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    quorum.fence_broker().await?;
    assert_eq!(
        shell.out("dmqctl partitions list --offline -o name")?,
        "sessions:1\n"
    );
    for topic in ["", "--topic orders"] {
        assert_eq!(
            shell.out(&format!(
                "dmqctl partitions list --under-replicated {topic} -o name"
            ))?,
            "orders:1\norders:2\n"
        );
    }
    has(
        &shell.exits(1, "dmqctl check")?,
        &[
            "unhealthy",
            "offline partitions: 1",
            "under-replicated partitions: 2",
        ],
    );
    has(&shell.out("dmqctl brokers get 103")?, &["103  Fenced"]);
    has(
        &shell.on_terminal(80, "dmqctl brokers list")?,
        &["101  Online", "\x1b[33mFenced"],
    );
    assert!(
        !shell
            .on_terminal(80, "NO_COLOR=1 dmqctl brokers list")?
            .contains('\x1b')
    );

    let long = "z".repeat(200);
    shell.out(&format!("dmqctl topics create {long} -p 10000 -r 1"))?;
    let narrow = shell.on_terminal(40, "dmqctl topics list 2>/dev/null")?;
    assert!(
        narrow.lines().all(|line| line.chars().count() <= 40) && narrow.contains("z…  10000"),
        "{narrow}"
    );
    has(&shell.out("dmqctl topics list")?, &[&long]);
    assert_eq!(
        shell.out("dmqctl partitions list -o name")?.lines().count(),
        10_006
    );
    assert_eq!(
        shell.exits(0, "dmqctl partitions list -o name | head -n 1")?,
        "audit:0\n"
    );
    let rest = quorum.rest(1)?;
    for number in 0..1000 {
        rest.post(
            "/topics?ack=applied",
            &json!({"topicName": format!("t{number}"), "assignments": [[101]]}),
        )
        .await?
        .success()?;
    }
    assert_eq!(
        shell.out("dmqctl topics list -o name")?.lines().count(),
        1004
    );
    let complete = "source <(dmqctl completion bash); COMP_WORDS=(dmqctl topics cr); COMP_CWORD=2; _dmqctl dmqctl cr topics; echo $COMPREPLY";
    assert_eq!(shell.out(complete)?, "create\n");
    Ok(())
}

/// Waits until `check` reports exactly these reasons. Ignores disk warnings, because the test host
/// may be low on space.
async fn wait_for_check(shell: &Shell, expected: &[&str]) -> anyhow::Result<()> {
    wait_until(&format!("`check` reports {expected:?}"), async || {
        let output = shell.command("dmqctl check -o json --timeout 2").output()?;
        let mut reasons: Vec<String> = serde_json::from_value(
            serde_json::from_slice::<Value>(&output.stdout)?["reasons"].take(),
        )?;
        assert_eq!(output.status.code(), Some(i32::from(!reasons.is_empty())));
        reasons.retain(|reason| !reason.starts_with("disk usage on"));
        let fits = reasons.len() == expected.len()
            && reasons
                .iter()
                .zip(expected)
                .all(|(reason, part)| reason.contains(part));
        Ok(fits.then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn dmqctl_reports_and_tolerates_node_failures() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(3).await?;
    wait_for_check(&shell, &[]).await?;
    let line = format!("exec dmqctl watch --url {}", url(&mut quorum, 1)?);
    let watch = Process::start(&mut shell.command(&line), shell.dir().join("watch"))?;
    let seen = async |part: &str| prints(&watch, part).await;
    seen("present  controller").await?;

    quorum.node(1)?.kill()?;
    // `check` must fail immediately, even if the controller heard from the node a moment ago.
    shell.exits(1, "dmqctl check")?;
    shell.out("dmqctl topics create after && dmqctl topics delete audit")?;
    seen("added    topic/after").await?;
    seen("deleted  topic/audit").await?;
    seen(&format!(
        "controller  node {} in term",
        quorum.controller_among(&[2, 3]).await?
    ))
    .await?;
    wait_for_check(&shell, &["node 1 is not responding"]).await?;
    let status = ["Voters:              1,2,3", "Failures tolerated:  0"];
    wait_for_output(&shell, "dmqctl quorum status", &status).await?;
    let members = [
        "1   Follower    Down",
        "Controller  Up",
        env!("CARGO_PKG_VERSION"),
        "%",
    ];
    wait_for_output(&shell, "dmqctl quorum members", &members).await?;

    quorum.node(2)?.kill()?;
    wait_for_check(&shell, &["no majority", "node 3 has no controller"]).await?;
    wait_for_output(&shell, "dmqctl topics list --timeout 2s", &["--local"]).await?;
    let waits = "dmqctl topics list --timeout 3 || true";
    has(&shell.on_terminal(100, waits)?, &["Waiting for the quorum"]);
    assert!(!shell.exits(0, waits)?.contains("Waiting"));
    has(&shell.out("dmqctl topics list --local")?, &["orders"]);
    let stale = shell.on_terminal(100, "dmqctl brokers list --local --timeout 3600")?;
    has(&stale, &["101  Online", "Sizes are unknown"]);
    quorum.node(3)?.kill()?;
    wait_for_check(&shell, &["--url or DMQ_URL"]).await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn context_stores_url_and_token_together() -> anyhow::Result<()> {
    let shell = Shell::new("")?;
    let options = QuorumOptions::of(1);
    let mut quorum =
        Quorum::prepare(&options.with("auth.file", reader_account(shell.dir())?)).await?;
    quorum.start_all()?;
    quorum.node(1)?.wait_until_ready().await?;
    let (url, closed) = (url(&mut quorum, 1)?, format!("127.0.0.1:{}", free_port()?));
    let status = "dmqctl quorum status";
    shell.out(&format!(
        "DMQ_URL={closed},{url} DMQ_TOKEN={READER_TOKEN} {status}"
    ))?;
    fs::write(
        shell.dir().join("token"),
        format!("\u{feff}{READER_TOKEN}\r\n"),
    )?;
    shell.out(&format!("dmqctl contexts set shop --url {url} --token-file token; dmqctl contexts use shop; {status}"))?;
    shell.out(&format!(
        "DMQ_URL={closed} DMQ_TOKEN=other {status} --context shop"
    ))?;
    has(
        &shell.exits(1, &format!("{status} --url {url}"))?,
        &["UNAUTHENTICATED", "DMQ_TOKEN"],
    );
    has(&shell.exits(1, "dmqctl topics create a")?, &["FORBIDDEN"]);

    let file = shell.dir().join("contexts.yaml");
    let text = fs::read_to_string(&file)?;
    fs::write(&file, text.replace("urls", "ulrs"))?;
    has(
        &shell.exits(1, "dmqctl contexts delete shop")?,
        &["contexts.yaml", "ulrs"],
    );
    fs::write(&file, format!("\u{feff}{}", text.replace('\n', "\r\n")))?;
    has(&shell.out("dmqctl contexts list")?, &["shop  *"]);
    shell.out("dmqctl contexts delete shop")?;
    has(
        &shell.exits(1, "dmqctl contexts use shop")?,
        &["no context 'shop'"],
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn progress_is_shown_only_on_a_terminal() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let shows = |line: &str, step: &str| {
        has(&shell.on_terminal(100, line)?, &[step]);
        assert_eq!(shell.out(&format!("{line} 2>&1 >/dev/null"))?, "");
        anyhow::Ok(())
    };
    shows(
        "dmq-metadata backup --url http://$DMQ_URL --force file",
        "2/3 downloading",
    )?;
    let cluster = shell.out("dmqctl quorum status -o name")?;
    quorum.node(1)?.stop().await?;
    shows(
        &format!(
            "dmq-metadata log verify {}",
            quorum.data_directory(1).display()
        ),
        "verifying the log",
    )?;
    let data = quorum.dir().join("data");
    shows(
        &format!(
            "DMQ_KRAFT_RAFT_LOG_DIR={} dmq-metadata recover --node-id 1 --force-cluster-id {}",
            data.display(),
            cluster.trim()
        ),
        "2/2 writing",
    )
}

/// The proxied links need their own threads, because shell commands block this one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn watch_fails_over_from_a_partitioned_node() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::default().with_links()).await?;
    let shell = Shell::new(&url(&mut quorum, 3)?)?;
    let watch = start_until(&shell, "watch", "dmqctl watch", "present").await?;
    quorum.links().cut_off(&[3]);
    let majority = url(&mut quorum, 1)?;
    shell.out(&format!("dmqctl topics create after --url {majority}"))?;
    prints(&watch, "topic/after").await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn watch_reports_a_recovery_and_continues() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let watch = start_until(&shell, "watch", "dmqctl watch", "present").await?;
    quorum.node(1)?.kill()?;
    shell.out(&format!(
        "dmq-metadata recover --node-id 1 --force-cluster-id dmq --log-dir {}",
        quorum.dir().join("data").display()
    ))?;
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    shell.out("dmqctl topics delete audit")?;
    prints(&watch, "deleted  topic/audit").await?;
    has(&watch.output(), &["now watching incarnation 2-"]);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn addresses_of_different_quorums_are_rejected() -> anyhow::Result<()> {
    let (mut ours, shell) = sample_quorum(1).await?;
    let mut theirs =
        Quorum::start(&QuorumOptions::of(1).with("dmq.kraft.cluster.id", "other")).await?;
    let both = format!("{},{}", url(&mut ours, 1)?, url(&mut theirs, 1)?);
    let parts = ["different quorums", "cluster dmq", "cluster other"];
    has(
        &shell.exits(1, &format!("dmqctl check --url {both}"))?,
        &parts,
    );
    wait_for_output(
        &shell,
        &format!("dmqctl topics create a --url {both}"),
        &parts,
    )
    .await?;

    // A frozen node accepts the connection and never responds.
    theirs.node(1)?.pause()?;
    let list = format!("dmqctl topics list --timeout 3600 --url {both}");
    has(
        &shell.exits(0, &list)?,
        &["orders", "did not respond in time"],
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn removed_node_is_reported_and_serves_no_local_reads() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(3).await?;
    quorum.set_voters(&[1, 2]).await?.success()?;
    let removed = "was removed from the quorum";
    wait_for_output(&shell, "dmqctl topics list", &[removed, "orders"]).await?;
    let local = shell.exits(1, "dmqctl topics list --local --timeout 1")?;
    assert!(
        local.contains(removed) && !local.contains("orders"),
        "{local}"
    );
    Ok(())
}
