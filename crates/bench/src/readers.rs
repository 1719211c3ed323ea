//! `bench readers` measures the controller's cost of streaming one large entry to change stream
//! readers: its CPU time until all readers and databases have the entry, and the slowest heartbeat.

use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_xtask::bench::ReadersOptions;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::{JoinSet, LocalSet, spawn_blocking};

use crate::dmq::{self, PREFIX, Quorum, post};
use crate::process::say;
use crate::table::milliseconds;
use crate::{cpu, disk};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(20);
const READ_BYTES: usize = 128 * 1024;
/// Readers only scan the tail of their buffer, to avoid competing with the nodes for CPU.
const TAIL_BYTES: usize = 2 * 1024;

pub(crate) async fn run(options: ReadersOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let mut rows = Vec::new();
    for readers in options.readers {
        let nodes = directory.path().join(readers.to_string());
        rows.push(measure(nodes.clone(), readers, options.partitions).await?);
        std::fs::remove_dir_all(nodes)?;
    }
    say(&format!(
        "One topic with {} partitions and replication factor 3.\n\n| readers | sent | time to \
         reach all readers | controller CPU | slowest heartbeat |\n|--:|--:|--:|--:|--:|\n{}",
        options.partitions,
        rows.concat()
    ));
    Ok(())
}

/// Runs one measurement and returns its table row.
async fn measure(directory: PathBuf, readers: u16, partitions: u16) -> anyhow::Result<String> {
    let mut quorum = Quorum::start(&directory, &dmq::options(dmq::LONG_SESSION)).await?;
    let controller = quorum.controller().await?;
    let (port, process) = (quorum.rest_port(controller), quorum.node(controller).pid()?);
    let broker = dmq::register_fake_brokers(port, dmq::BROKERS).await?[0];
    quorum.wait_for_sync().await?;
    let mut reading = JoinSet::new();
    for _ in 0..readers {
        let mut stream = follow(port).await?;
        let last_row = format!("\"partitionId\":{},", partitions - 1);
        reading.spawn_local(async move { read_until(&mut stream, &last_row).await });
    }

    let (running, stopped) = mpsc::channel();
    let heartbeats = spawn_blocking(move || slowest_heartbeat(port, broker, &stopped));
    let (before, started) = (cpu::used(&[process])?, Instant::now());
    let topic = json!({"topicName": "large", "numPartitions": partitions, "replicationFactor": 3});
    post(port, "/topics", &topic).await?;
    let mut bytes = 0_usize;
    while let Some(read) = reading.join_next().await {
        bytes += read??;
    }
    let took = started.elapsed();
    drop(running);
    let slowest = heartbeats.await??;
    quorum.wait_for_sync().await?;
    let used = cpu::used(&[process])? - before;
    Ok(format!(
        "| {readers} | {} MiB | {:.2} s | {:.2} s | {} |\n",
        bytes >> 20,
        took.as_secs_f64(),
        used.servers.as_secs_f64(),
        milliseconds(slowest)
    ))
}

/// Opens a change stream and waits until it has caught up.
async fn follow(port: u16) -> anyhow::Result<TcpStream> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let request = format!(
        "GET {PREFIX}/changes?follow=true HTTP/1.1\r\nhost: bench\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    read_until(&mut stream, "\"progress\"").await?;
    Ok(stream)
}

/// Reads until `wanted` appears in the tail of the stream. Returns the number of bytes read.
async fn read_until(stream: &mut TcpStream, wanted: &str) -> anyhow::Result<usize> {
    let (mut buffer, mut bytes) = (Vec::<u8>::with_capacity(READ_BYTES), 0);
    loop {
        let count = stream.read_buf(&mut buffer).await?;
        bytes += count;
        buffer.drain(..buffer.len().saturating_sub(TAIL_BYTES));
        let tail = String::from_utf8_lossy(&buffer);
        if tail.contains(wanted) {
            return Ok(bytes);
        }
        ensure!(count > 0, "change stream closed unexpectedly: {tail}");
    }
}

/// Sends heartbeats until the sender of `stopped` is dropped, and returns the highest latency. Runs
/// on its own thread and runtime so that time spent queued behind the readers is not measured.
fn slowest_heartbeat(
    port: u16,
    (id, epoch): (u64, u64),
    stopped: &Receiver<()>,
) -> anyhow::Result<Duration> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (path, body) = (
        format!("/brokers/{id}/heartbeat"),
        json!({"brokerEpoch": epoch}),
    );
    let mut slowest = Duration::ZERO;
    while stopped.recv_timeout(HEARTBEAT_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let started = Instant::now();
        LocalSet::new().block_on(&runtime, post(port, &path, &body))?;
        slowest = slowest.max(started.elapsed());
    }
    Ok(slowest)
}
