//! Probes sockets on which the test responds as a broker.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::config::SizesConfig;
use crate::sizes::fixture::{Cluster, key};

const VERSIONS: &[u8] = b"\0\0\0\x12\0\0\0\0\0\x01\0\x23\0\x01\0\x05";
const TOPIC_AUTHORIZATION_FAILED: u8 = 29;

fn probes() -> OffsetProbes {
    OffsetProbes::new(Arc::new(LogEndClient::new(&SizesConfig {
        listener: "BROKER".parse().unwrap(),
        interval: Duration::from_hours(1),
        election_wait: Duration::ZERO,
        tls: None,
        login: None,
    })))
}

async fn listen(cluster: &mut Cluster, id: u32) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    cluster.register_at(id, listener.local_addr().unwrap().port());
    listener
}

fn question(broker: u32) -> Question {
    Question {
        broker: BrokerId(broker),
        mark: Mark::LogEnd,
        partitions: vec![(key(0), LeaderEpoch(3))],
    }
}

async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    respond(&mut stream, VERSIONS).await;
    stream
}

async fn respond(stream: &mut TcpStream, response: &[u8]) {
    let mut request = vec![0; stream.read_u32().await.unwrap() as usize];
    stream.read_exact(&mut request).await.unwrap();
    let length = u32::try_from(response.len()).unwrap().to_be_bytes();
    stream
        .write_all(&[&length[..], response].concat())
        .await
        .unwrap();
}

fn listed(offset: u64, error: u8) -> Vec<u8> {
    let start: &[u8] = b"\0\0\0\x02\0\0\0\0\0\x02\x07orders\x02\0\0\0\0";
    [start, &[0, error], &[0; 8], &offset.to_be_bytes(), &[0; 7]].concat()
}

/// Waits for a broker's task, and returns the offsets that have arrived.
async fn offsets(probes: &OffsetProbes, broker: u32) -> Vec<u64> {
    let mut links = probes.links.iter();
    let (_, link) = links.find(|((id, _), _)| id.0 == broker).unwrap();
    drop(link.lock().await);
    let readings = probes.take_readings().into_iter();
    readings.flat_map(|it| it.offsets).map(|it| it.2).collect()
}

#[tokio::test]
async fn hung_broker_delays_no_other_and_accumulates_no_requests() {
    let (mut cluster, mut probes) = (Cluster::new(), probes());
    let _hung = listen(&mut cluster, 5).await;
    let healthy = listen(&mut cluster, 6).await;
    probes.ask(&cluster.image, vec![question(5), question(6)]);
    let mut stream = accept(&healthy).await;
    for offset in 1..4 {
        respond(&mut stream, &listed(offset, 0)).await;
        assert_eq!(offsets(&probes, 6).await, [offset]);
        probes.ask(&cluster.image, vec![question(5), question(6)]);
        assert_eq!(probes.tasks.len(), 2);
    }
    drop(stream);
    assert!(offsets(&probes, 6).await.is_empty());
    probes.ask(&cluster.image, vec![question(6)]);
    let mut stream = accept(&healthy).await;
    respond(&mut stream, &listed(9, 0)).await;
    assert_eq!(offsets(&probes, 6).await, [9]);
}

#[tokio::test]
async fn denied_topic_is_reported_and_skipped_until_its_retry() {
    let (mut cluster, mut probes) = (Cluster::new(), probes());
    let listener = listen(&mut cluster, 5).await;
    probes.ask(&cluster.image, vec![question(5)]);
    let mut stream = accept(&listener).await;
    respond(&mut stream, &listed(0, TOPIC_AUTHORIZATION_FAILED)).await;
    assert!(offsets(&probes, 5).await.is_empty());
    let denial = probes.denial(&cluster.image).unwrap();
    assert!(denial.contains("topic orders") && denial.contains("DESCRIBE"));
    let skipped = lock(&probes.responses).inquiry(&cluster.image, &question(5), uptime());
    assert_eq!(skipped.request(), Ok(None));

    lock(&probes.responses).denied.insert(key(0).0, uptime());
    probes.ask(&cluster.image, vec![question(5)]);
    respond(&mut stream, &listed(7, 0)).await;
    assert_eq!(offsets(&probes, 5).await, [7]);
    assert_eq!(probes.denial(&cluster.image), None);
}
