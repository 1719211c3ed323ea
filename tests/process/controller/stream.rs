//! Tests of `GET /changes` with readers that resume, fall behind or connect in large numbers.

use anyhow::{Context as _, ensure};
use dmq_api::rest::PREFIX;
use dmq_api::rest::changes::{ChangeEvent, EventKind};
use dmq_harness::local::{Quorum, QuorumOptions, WAIT_TIMEOUT};
use reqwest::Method;
use serde_json::{Value, json};

use super::mirror::{Mirror, events};
use super::{one_node, url, write};

/// A client of a `follow=true` stream.
struct Reader {
    response: reqwest::Response,
    unread: Vec<u8>,
}

impl Reader {
    async fn open(quorum: &mut Quorum, node: u32, from: u64) -> anyhow::Result<Self> {
        quorum.node(node)?.wait_until_ready().await?;
        let http = dmq_api::client::http_builder()
            .timeout(WAIT_TIMEOUT)
            .build()?;
        let base = url(quorum, node)?;
        let request = http.get(format!("{base}{PREFIX}/changes?from={from}&follow=true"));
        Ok(Self {
            response: request.send().await?.error_for_status()?,
            unread: Vec::new(),
        })
    }

    /// Returns the next event, or `None` if the stream ended cleanly.
    async fn next(&mut self) -> anyhow::Result<Option<ChangeEvent>> {
        let mut searched = 0;
        while !self.unread[searched..].contains(&b'\n') {
            searched = self.unread.len();
            let Some(chunk) = self.response.chunk().await? else {
                ensure!(self.unread.is_empty(), "the last event is truncated");
                return Ok(None);
            };
            self.unread.extend_from_slice(&chunk);
        }
        let mut values = serde_json::Deserializer::from_slice(&self.unread).into_iter();
        let event = values.next().context("empty line")??;
        let end = values.byte_offset();
        self.unread.drain(..=end);
        Ok(Some(event))
    }

    /// Applies events until the mirror reaches `index`, and returns them.
    async fn read(&mut self, mirror: &mut Mirror, index: u64) -> anyhow::Result<Vec<ChangeEvent>> {
        let mut read = Vec::new();
        while mirror.index < index {
            let event = self.next().await?.context("the stream ended")?;
            ensure!(event.kind != EventKind::End, "{event:?}");
            mirror.apply(&event)?;
            read.push(event);
        }
        Ok(read)
    }
}

/// Performs a variety of writes, appends their indexes to `indexes`, and returns the last one.
async fn change(quorum: &mut Quorum, indexes: &mut Vec<u64>) -> anyhow::Result<u64> {
    let (kept, broker) = (format!("kept-{}", indexes.len()), 200 + indexes.len());
    let topic = |name| json!({"topicName": name, "numPartitions": 90, "replicationFactor": 2});
    let (grow, configs) = (
        format!("/topics/{kept}/partitions"),
        format!("/configs/topics/{kept}"),
    );
    let (retention, forget) = (
        json!({"set": {"retention.ms": 1000}}),
        format!("/brokers/{broker}"),
    );
    let register = json!({"id": broker, "host": "127.0.0.1", "port": 9092});
    for (method, path, body) in [
        (Method::POST, "/topics", topic(&*kept)),
        (Method::POST, "/topics", topic("passing")),
        (Method::POST, "/brokers", register),
        (Method::POST, &grow, json!({"count": 100})),
        (Method::PATCH, &configs, retention),
        (Method::DELETE, &forget, Value::Null),
        (Method::DELETE, "/topics/passing", Value::Null),
    ] {
        indexes.push(write(quorum, method, path, &body).await?.index()?);
    }
    indexes.last().copied().context("no write")
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn change_stream_resumes_on_another_node_without_a_gap() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::default()).await?;
    let first = quorum.controller().await?;
    let mut mirror = Mirror::from_snapshot(&quorum.rest(first)?).await?;
    let (from, mut written) = (mirror.index + 1, Vec::new());
    change(&mut quorum, &mut written).await?;
    let mut reader = Reader::open(&mut quorum, first, from).await?;
    let last = change(&mut quorum, &mut written).await?;
    let mut read = reader.read(&mut mirror, last).await?;

    change(&mut quorum, &mut written).await?;
    quorum.node(first)?.kill()?;
    while let Ok(Some(event)) = reader.next().await {
        mirror.apply(&event)?;
        read.push(event);
    }
    change(&mut quorum, &mut written).await?;
    let controller = quorum.controller().await?;
    let follower = 6 - first - controller;
    let mut reader = Reader::open(&mut quorum, follower, mirror.index + 1).await?;
    quorum.fence_broker().await?;
    let last = change(&mut quorum, &mut written).await?;
    read.extend(reader.read(&mut mirror, last).await?);

    let rest = quorum.rest(controller)?;
    mirror.check_against(&rest).await?;
    let mut whole = events(&rest.get(&format!("/changes?from={from}")).await?.text)?;
    whole.retain(|event| event.kind == EventKind::Changes);
    read.retain(|event| event.kind == EventKind::Changes);
    ensure!(read == whole, "the nodes returned different changes");
    written.retain(|index| read.iter().all(|event| event.index != *index));
    ensure!(written.is_empty(), "the reader missed {written:?}");

    // On a graceful shutdown, the node ends the stream with a final event.
    quorum.node(follower)?.stop().await?;
    let end = last_event(&mut reader, &mut mirror).await?;
    assert_eq!(end.error.context("no reason")?.code, "STOPPING");
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn every_node_accepts_committed_positions_and_rejects_later_ones() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::default()).await?;
    for node in 1..=3 {
        quorum.node(node)?.wait_until_ready().await?;
        let rest = quorum.rest(node)?;
        // A follower learns of this commit only with the controller's next message.
        let topic = json!({"topicName": format!("on-{node}"), "assignments": [[101]]});
        let written = write(&mut quorum, Method::POST, "/topics", &topic)
            .await?
            .index()?;
        let response = rest
            .get(&format!("/changes?from={}", written + 1))
            .await?
            .success()?;
        let progress = events(&response.text)?.pop().context("no event")?;
        ensure!(progress.index >= written, "{progress:?}");
        assert_eq!(progress.index, response.index()?);

        let rejected = rest.get("/changes?from=500000").await?;
        assert_eq!((rejected.status, rejected.code()), (410, "COMPACTED"));
    }
    Ok(())
}

async fn last_event(reader: &mut Reader, mirror: &mut Mirror) -> anyhow::Result<ChangeEvent> {
    loop {
        let event = reader.next().await?.context("no last event")?;
        mirror.apply(&event)?;
        if event.kind == EventKind::End {
            ensure!(reader.next().await?.is_none(), "event after the end event");
            return Ok(event);
        }
    }
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn stalled_reader_is_disconnected_without_blocking_others() -> anyhow::Result<()> {
    let mut quorum =
        Quorum::with_sample_data(one_node().with("server.kept-changes", "2000")).await?;
    let rest = quorum.rest(1)?;
    let mut behind = Mirror::from_snapshot(&rest).await?;
    let mut current = Mirror::from_snapshot(&rest).await?;
    let mut slow = Reader::open(&mut quorum, 1, behind.index + 1).await?;
    let mut fast = Reader::open(&mut quorum, 1, current.index + 1).await?;
    // Write 12 MB, far more than the connection's buffers can hold.
    for round in 0..100 {
        let value = format!("{round:03}").repeat(10_000);
        let body = json!({"set": {
            "ssl.keystore.location": value, "ssl.keystore.type": value,
            "ssl.truststore.location": value, "ssl.truststore.type": value,
        }});
        let response = write(&mut quorum, Method::PATCH, "/configs/brokers/101", &body).await?;
        fast.read(&mut current, response.index()?).await?;
    }

    let end = last_event(&mut slow, &mut behind).await?;
    let problem = end.error.context("no reason")?;
    assert_eq!((problem.status, &*problem.code), (410, "COMPACTED"));
    assert!(problem.detail.contains("GET /snapshot"), "{problem:?}");
    assert!(behind.index < current.index);
    let path = format!("/changes?from={}&follow=true", behind.index + 1);
    let rejected = rest.get(&path).await?;
    assert_eq!((rejected.status, rejected.code()), (410, "COMPACTED"));

    let mut mirror = Mirror::from_snapshot(&rest).await?;
    let mut again = Reader::open(&mut quorum, 1, mirror.index + 1).await?;
    let last = change(&mut quorum, &mut Vec::new()).await?;
    again.read(&mut mirror, last).await?;
    mirror.check_against(&rest).await
}

#[cfg(target_os = "linux")]
mod crowd {
    use dmq_harness::local::{raise_open_files, start_fake_brokers};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    const READERS: usize = 10_000;
    /// The number of readers that connect at once. It must fit in the listen backlog.
    const BATCH: usize = 100;

    async fn read_until(stream: &mut TcpStream, wanted: &str) -> anyhow::Result<()> {
        let mut read = Vec::with_capacity(1024);
        while !String::from_utf8_lossy(&read).contains(wanted) {
            let count = tokio::time::timeout(WAIT_TIMEOUT, stream.read_buf(&mut read)).await??;
            let text = String::from_utf8_lossy(&read);
            ensure!(count > 0 && !text.contains("\"code\""), "{text}");
        }
        Ok(())
    }

    /// Reads a field of `/proc/PID/status`, in MiB.
    fn memory(pid: u32, name: &str) -> anyhow::Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let line = status.lines().find(|line| line.starts_with(name));
        let kib = line.and_then(|line| line.split_whitespace().nth(1));
        Ok(kib.context("no such field")?.parse::<u64>()? / 1024)
    }

    #[tokio::test]
    #[ignore = "needs real nodes: cargo xtask test process"]
    async fn ten_thousand_idle_readers_fit_in_512_mib() -> anyhow::Result<()> {
        let files = raise_open_files();
        ensure!(files >= 14_000, "the system allows only {files} open files");
        // The node is dropped before the readers, so their ports are released immediately.
        let mut readers = Vec::new();
        let options = one_node().with_long_sessions();
        let mut quorum = Quorum::prepare(&options).await?;
        // The node starts with a typical soft limit on open files and must raise it itself.
        quorum.node(1)?.limit_open_files(1024);
        quorum.start_all()?;
        quorum.registered().await?;
        start_fake_brokers(&quorum.rest(1)?).await?;
        let (pid, port) = (quorum.node(1)?.pid()?, quorum.node(1)?.rest_port);
        let alone = memory(pid, "VmRSS")?;

        let request =
            format!("GET {PREFIX}/changes?follow=true HTTP/1.1\r\nhost: localhost\r\n\r\n");
        for first in (0..READERS).step_by(BATCH) {
            for _ in 0..BATCH {
                let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
                stream.write_all(request.as_bytes()).await?;
                readers.push(stream);
            }
            for stream in &mut readers[first..] {
                read_until(stream, "\"progress\"").await?;
            }
        }
        let idle = memory(pid, "VmRSS")?;
        let body = json!({"topicName": "for-everybody", "assignments": [[101]]});
        write(&mut quorum, Method::POST, "/topics", &body).await?;
        for stream in &mut readers {
            read_until(stream, "for-everybody").await?;
        }
        let peak = memory(pid, "VmHWM")?;
        println!("node: {alone} MiB baseline, {idle} MiB with {READERS} readers, {peak} MiB peak");
        ensure!(peak <= 512, "{peak} MiB");
        Ok(())
    }
}
