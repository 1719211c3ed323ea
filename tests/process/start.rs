//! A node that is starting, alone or empty either returns correct data or reports that it is not
//! ready.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{
    HttpResponse, Quorum, QuorumOptions, Rest, start_fake_brokers, wait_until,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

const TOPICS: usize = 9;
/// Routes that read metadata.
const READS: [&str; 7] = [
    "/topics",
    "/topics/topic-0",
    "/topics/topic-0/partitions/0",
    "/brokers",
    "/brokers/101",
    "/cluster",
    "/features",
];

async fn with_topics() -> anyhow::Result<Quorum> {
    let options = QuorumOptions::default().with_long_sessions();
    let mut quorum = Quorum::start(&options).await?;
    let controller = quorum.controller().await?;
    let rest = quorum.rest(controller)?;
    start_fake_brokers(&rest).await?;
    let mut last = 0;
    for topic in 0..TOPICS {
        let name = format!("topic-{topic}");
        let body = json!({ "topicName": name, "numPartitions": 1, "replicationFactor": 1 });
        last = rest.post("/topics", &body).await?.success()?.index()?;
    }
    quorum.applied(last).await?;
    for id in 1..=3 {
        stored(&mut quorum, id, last).await?;
    }
    Ok(quorum)
}

/// Waits until the node has persisted both the entry at `last` and the commit hint for it. The
/// others may commit the entry first, and on a busy host responses do not wait for the note.
async fn stored(quorum: &mut Quorum, id: u32, last: u64) -> anyhow::Result<()> {
    let note = quorum.data_directory(id).join("committed");
    wait_until("the entry and commit hint are on disk", async || {
        let seen = quorum.seen_by(id).await.context("no response")?;
        // The index follows the 8-byte format tag, the directory id and the term.
        let noted = std::fs::read(&note)?.get(32..40).map(<[u8; 8]>::try_from);
        let noted = u64::from_le_bytes(noted.context("the note is too short")??);
        let is_stored = seen["durableIndex"].as_u64() >= Some(last) && noted >= last;
        Ok(is_stored.then_some(()))
    })
    .await
}

/// Returns `true` for a correct response and `false` for `NOT_READY`. Fails on anything else.
fn is_served(path: &str, response: &HttpResponse) -> anyhow::Result<bool> {
    if response.status == 503 {
        let is_rejection =
            response.code() == "NOT_READY" && response.json["retriable"] == json!(true);
        ensure!(is_rejection, "{path}: {}", response.text);
        return Ok(false);
    }
    ensure!(
        response.status == 200,
        "{path}: {} {}",
        response.status,
        response.text
    );
    let count = |list: &Value| list.as_array().map(Vec::len);
    let right = match path {
        "/topics" => response.json["total"] == json!(TOPICS),
        "/brokers" => count(&response.json) == Some(3),
        "/cluster" => count(&response.json["topics"]) == Some(TOPICS),
        "/features" => response.json["featureLevel"] != json!(0),
        _ => true,
    };
    ensure!(right, "{path}: {}", response.text);
    Ok(true)
}

/// Checks every read route and the metrics once. Returns the routes that served data, or `None` if
/// the node is not listening yet.
async fn probe_reads(rest: &Rest) -> anyhow::Result<Option<BTreeSet<&'static str>>> {
    let mut known = BTreeSet::new();
    for path in READS {
        let Ok(response) = rest.get(path).await else {
            return Ok(None);
        };
        if is_served(path, &response)? {
            known.insert(path);
        }
    }
    let get = reqwest::Method::GET;
    let metrics = rest.send(get, "/metrics", None, &[]).await?.text;
    let gauge = "dmq_controller_global_topic_count ";
    let shown = metrics.lines().find_map(|line| line.strip_prefix(gauge));
    ensure!(
        shown.is_none_or(|shown| shown == TOPICS.to_string()),
        "{shown:?} topics"
    );
    Ok(Some(known))
}

async fn wait_for_all_reads(rest: &Rest) -> anyhow::Result<()> {
    wait_until("the node serves all reads", async || {
        let known = probe_reads(rest).await?;
        Ok(known.filter(|known| known.len() == READS.len()).map(drop))
    })
    .await
}

async fn state(rest: &Rest) -> Option<String> {
    let response = rest.get("/controller").await.ok()?;
    response.json["state"].as_str().map(str::to_owned)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn node_restarted_alone_serves_its_committed_state() -> anyhow::Result<()> {
    let mut quorum = with_topics().await?;
    for id in 1..=3 {
        quorum.node(id)?.kill()?;
    }
    for id in 1..=3 {
        quorum.node(id)?.start()?;
        let rest = quorum.rest(id)?;
        wait_for_all_reads(&rest).await?;
        let ready = rest
            .send(reqwest::Method::GET, "/readyz", None, &[])
            .await?;
        ensure!(
            ready.status == 503,
            "ready without a leader: {}",
            ready.text
        );
        quorum.node(id)?.kill()?;
    }
    quorum.start_all()?;
    for id in 1..=3 {
        wait_for_all_reads(&quorum.rest(id)?).await?;
    }
    Ok(())
}

#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn only_the_snapshot_thread_runs_at_lower_priority() -> anyhow::Result<()> {
    /// The position of `nice` among the fields after the process name; see proc(5).
    const NICE: usize = 16;
    let mut quorum = with_topics().await?;
    let pid = quorum.node(1)?.pid()?;
    let name_and_nice = |dir: std::path::PathBuf| {
        let stat = std::fs::read_to_string(dir.join("stat")).ok()?;
        let (name, fields) = stat.split_once('(')?.1.split_once(") ")?;
        let nice: i32 = fields.split(' ').nth(NICE)?.parse().ok()?;
        Some((name.to_owned(), nice))
    };
    let (_, usual) = name_and_nice(format!("/proc/{pid}").into()).context("no process")?;
    wait_until("only the snapshot thread is niced", async || {
        let threads = std::fs::read_dir(format!("/proc/{pid}/task"))?;
        let threads = threads.filter_map(|thread| name_and_nice(thread.ok()?.path()));
        let others: Vec<_> = threads.filter(|(_, nice)| *nice != usual).collect();
        let lower = [("snapshots".to_owned(), (usual + 10).min(19))];
        Ok((others == lower || usual == 19).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn node_without_a_saved_commit_index_waits_for_a_leader() -> anyhow::Result<()> {
    let mut quorum = with_topics().await?;
    for id in 1..=3 {
        quorum.node(id)?.stop().await?;
        std::fs::remove_file(quorum.data_directory(id).join("committed"))?;
    }
    quorum.node(1)?.start()?;
    let rest = quorum.rest(1)?;
    // Once the node starts a pre-vote, it has loaded all its data.
    wait_until("the node starts a pre-vote", async || {
        let known = probe_reads(&rest).await?.unwrap_or_default();
        ensure!(known.is_empty(), "{known:?}");
        Ok((state(&rest).await.as_deref() == Some("PRE_CANDIDATE")).then_some(()))
    })
    .await?;
    ensure!(probe_reads(&rest).await?.context("no response")?.is_empty());
    quorum.start_all()?;
    wait_for_all_reads(&rest).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn empty_node_serves_no_reads_and_logs_missing_peers() -> anyhow::Result<()> {
    let mut quorum = Quorum::prepare(&QuorumOptions::default()).await?;
    for id in [2, 3] {
        quorum.node(id)?.start()?;
    }
    let port = quorum.node(1)?.peer_port;
    for id in [2, 3] {
        let rest = quorum.rest(id)?;
        let known = wait_until("the node is up", async || probe_reads(&rest).await).await?;
        ensure!(known.is_empty(), "{known:?}");
        wait_until("node 1 is logged as missing", async || {
            let missing = format!("waiting for node 1 at 127.0.0.1:{port}");
            Ok(quorum.node(id)?.log().contains(&missing).then_some(()))
        })
        .await?;
    }
    quorum.node(1)?.start()?;
    quorum.controller().await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn only_empty_nodes_log_the_empty_node_warning() -> anyhow::Result<()> {
    const WARNING: &str = "this node is empty, but the quorum exists";
    let mut quorum = Quorum::of_three().await?;
    for id in 1..=3 {
        quorum.node(id)?.stop().await?;
        quorum.node(id)?.start()?;
        quorum.node(id)?.wait_until_ready().await?;
    }
    for id in 1..=3 {
        let log = quorum.node(id)?.log();
        ensure!(!log.contains(WARNING), "node {id}: {log}");
    }
    for id in [1, 2] {
        quorum.node(id)?.stop().await?;
        std::fs::remove_dir_all(quorum.data_directory(id))?;
        quorum.node(id)?.start()?;
        let names_next_step = wait_until("the empty node warns", async || {
            let log = quorum.node(id)?.log();
            let warning = log.lines().find(|line| line.contains(WARNING));
            Ok(warning.map(|line| line.contains("/quorum/observers")))
        })
        .await?;
        ensure!(names_next_step, "node {id}");
        quorum.node(id)?.stop().await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn server_survives_sighup_and_warns_about_misspelt_env_vars() -> anyhow::Result<()> {
    let mut quorum = Quorum::prepare(&QuorumOptions::default()).await?;
    let node = quorum.node(1)?;
    node.set_environment("DMQ_KRAFT_RAFT_ELECTION_TIMEOUT", "500");
    node.set_environment("DMQ_SERVICE_HOST", "10.0.0.1");
    node.start()?;
    let rest = node.rest()?;
    wait_until("the node is up", async || Ok(state(&rest).await)).await?;
    let log = node.log();
    ensure!(
        log.contains("DMQ_KRAFT_RAFT_ELECTION_TIMEOUT has no effect"),
        "{log}"
    );
    ensure!(
        log.contains("did you mean DMQ_KRAFT_RAFT_ELECTION_TIMEOUT_MS?"),
        "{log}"
    );
    ensure!(!log.contains("DMQ_SERVICE_HOST"), "{log}");
    let pid = Pid::from_raw(node.pid()?.cast_signed()).context("no process id")?;
    kill_process(pid, Signal::HUP)?;
    wait_until("the node logs the signal", async || {
        node.check()?;
        Ok(node.log().contains("SIGHUP").then_some(()))
    })
    .await?;
    ensure!(state(&rest).await.is_some());
    ensure!(node.stop().await?.success());
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn nodes_form_a_quorum_over_ipv6() -> anyhow::Result<()> {
    let mut quorum = Quorum::prepare(&QuorumOptions::default()).await?;
    let ports: Vec<u16> = quorum.nodes().iter().map(|node| node.peer_port).collect();
    let entries = (1..).zip(&ports);
    let entries: Vec<String> = entries
        .map(|(id, port)| format!("{{id: {id}, host: '::1', port: {port}}}"))
        .collect();
    for node in quorum.nodes() {
        node.set(
            "dmq.kraft.cluster.nodes",
            &format!("[{}]", entries.join(", ")),
        );
    }
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let port = quorum.node(controller)?.rest_port;
    let over_ipv6 = Rest::at("[::1]", port)?
        .get("/controller")
        .await?
        .success()?;
    assert_eq!(
        over_ipv6.json["leaderUrl"],
        json!(format!("http://[::1]:{port}"))
    );
    Ok(())
}
