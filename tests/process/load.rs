//! Runs the load client against a quorum. A controller shutdown or crash delays writes but fails
//! none.

use std::future::pending;
use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, ensure};
use dmq_api::client::Client;
use dmq_api::rest::topics::CreateTopicRequest;
use dmq_harness::load::{self, Meter, Options};
use dmq_harness::local::{Quorum, QuorumOptions, start_fake_brokers, wait_until};
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, oneshot};

/// Captures the load client's output.
#[derive(Clone, Default)]
struct CapturedOutput(Arc<Mutex<Vec<u8>>>);

impl Write for CapturedOutput {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("not poisoned").write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl CapturedOutput {
    fn lines(&self) -> anyhow::Result<Vec<Value>> {
        let bytes = self.0.lock().expect("not poisoned").clone();
        let text = String::from_utf8(bytes)?;
        text.lines()
            .map(|line| serde_json::from_str(line).with_context(|| line.to_owned()))
            .collect()
    }

    fn number(&self, field: &str) -> anyhow::Result<u64> {
        let lines = self.lines()?;
        let last = lines.last().context("no output yet")?;
        last[field]
            .as_u64()
            .with_context(|| format!("{field} in {last}"))
    }

    /// Waits for `more` additional acknowledgements.
    async fn progress(&self, more: u64) -> anyhow::Result<()> {
        let acked = || self.number("ackedTotal").unwrap_or(0);
        let goal = acked() + more;
        wait_until(&format!("{goal} writes are acknowledged"), async || {
            Ok((acked() >= goal).then_some(()))
        })
        .await
        .with_context(|| format!("{:?}", self.lines().map(|lines| lines.last().cloned())))
    }
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn retrying_client_sees_no_failed_write_during_failover() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    let nodes = quorum
        .nodes()
        .iter()
        .map(|node| format!("http://127.0.0.1:{}", node.rest_port));
    let mut options =
        <Options as clap::Parser>::try_parse_from(["dmq-load", "--node=http://unused:1"])?;
    options.nodes = nodes.collect();
    let (meter, printed) = (Arc::new(Meter::default()), CapturedOutput::default());
    let (stop, stopped) = oneshot::channel::<()>();
    let running = tokio::spawn({
        let (meter, printed) = (Arc::clone(&meter), printed.clone());
        async move {
            let stopped = async { drop(stopped.await) };
            load::run(&options, meter, printed, stopped).await
        }
    });
    printed.progress(200).await?;
    let gap_since = |began| meter.window(began, meter.now()).longest_gap;

    let began = meter.now();
    let controller = quorum.controller().await?;
    quorum.node(controller)?.stop().await?;
    printed.progress(200).await?;
    println!("gap during a graceful shutdown: {:?}", gap_since(began));
    quorum.node(controller)?.start()?;
    quorum.controller().await?;

    let began = meter.now();
    let controller = quorum.controller().await?;
    quorum.node(controller)?.kill()?;
    printed.progress(200).await?;
    println!("gap during a crash: {:?}", gap_since(began));

    drop(stop);
    running.await??;
    ensure!(
        printed.number("failedTotal")? == 0,
        "{:?}",
        printed.lines()?.last()
    );
    let lines = printed.lines()?;
    let times: Vec<_> = lines
        .iter()
        .filter_map(|line| line["unixMs"].as_u64())
        .collect();
    ensure!(times.is_sorted() && times.len() == lines.len());
    Ok(())
}

/// The load generator has its own client, so this repeats the failures with the public `dmq-api`
/// client.
#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn public_client_retries_writes_across_a_shutdown_and_a_crash() -> anyhow::Result<()> {
    let options = QuorumOptions::default().with_long_sessions();
    let mut quorum = Quorum::start(&options).await?;
    let controller = quorum.controller().await?;
    start_fake_brokers(&quorum.rest(controller)?).await?;
    let ports = quorum.rest_ports();
    let client = Client::new(ports.iter().map(|port| format!("http://127.0.0.1:{port}")))?;
    let created = AtomicU64::new(0);
    let create_forever = async |writer: u32| -> anyhow::Result<()> {
        for count in 0_u64.. {
            let request = CreateTopicRequest {
                topic_name: Some(format!("t{writer}-{count}")),
                num_partitions: Some(1),
                replication_factor: Some(3),
                ..CreateTopicRequest::default()
            };
            client.create_topic(&request).await?;
            created.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    };
    let progress = async || {
        let goal = created.load(Ordering::Relaxed) + 100;
        let reached = async || Ok((created.load(Ordering::Relaxed) >= goal).then_some(()));
        wait_until("100 more topics are created", reached).await
    };
    let failures = async {
        progress().await?;
        let controller = quorum.controller().await?;
        quorum.node(controller)?.stop().await?;
        progress().await?;
        quorum.node(controller)?.start()?;
        let controller = quorum.controller().await?;
        quorum.node(controller)?.kill()?;
        progress().await
    };
    tokio::select! {
        result = failures => result,
        result = create_forever(0) => result,
        result = create_forever(1) => result,
    }
}

/// A frozen node keeps its connections open but never responds. The brokers must reconnect before
/// their sessions expire, or topic creation fails.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn brokers_stay_alive_when_their_node_freezes() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    let controller = quorum.controller().await?;
    let target = quorum.node(controller)?.rest_port;
    let service = TcpListener::bind("127.0.0.1:0").await?;
    let node = format!("--node=http://{}", service.local_addr()?);
    let freeze = Arc::new(Notify::new());
    tokio::spawn(relay(service, target, Arc::clone(&freeze)));
    let options = <Options as clap::Parser>::try_parse_from(["dmq-load", &node])?;
    let printed = CapturedOutput::default();
    let scenario = async {
        printed.progress(100).await?;
        freeze.notify_waiters();
        printed.progress(300).await
    };
    tokio::select! {
        result = scenario => result?,
        ended = load::run(&options, Arc::default(), printed.clone(), pending()) => ended?,
    }
    ensure!(
        printed.number("failedTotal")? == 0,
        "{:?}",
        printed.lines()?.last()
    );
    Ok(())
}

/// Proxies connections to `target`. Those open when `freeze` fires stay open but stop forwarding.
async fn relay(service: TcpListener, target: u16, freeze: Arc<Notify>) -> std::io::Result<()> {
    loop {
        let (mut caller, _) = service.accept().await?;
        let mut node = TcpStream::connect(("127.0.0.1", target)).await?;
        let freeze = Arc::clone(&freeze);
        tokio::spawn(async move {
            tokio::select! {
                _ = tokio::io::copy_bidirectional(&mut caller, &mut node) => {}
                () = freeze.notified() => pending().await,
            }
        });
    }
}
