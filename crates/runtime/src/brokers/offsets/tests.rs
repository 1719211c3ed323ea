//! Probes sockets on which the test responds as a broker.

use super::*;
use crate::brokers::fixture::{
    Cluster, TOPIC_AUTHORIZATION_FAILED, accept, config, key, listed, listen, respond,
};

fn probes() -> OffsetProbes {
    let client = LogEndClient::new(&config(None), "dmq".parse().unwrap());
    OffsetProbes::new(Arc::new(client))
}

fn question(broker: u32) -> Question {
    Question {
        broker: BrokerId(broker),
        mark: Mark::LogEnd,
        partitions: vec![(key(0), LeaderEpoch(3))],
    }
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
async fn denied_topic_is_skipped_until_its_retry() {
    let (mut cluster, mut probes) = (Cluster::new(), probes());
    let listener = listen(&mut cluster, 5).await;
    probes.ask(&cluster.image, vec![question(5)]);
    let mut stream = accept(&listener).await;
    respond(&mut stream, &listed(0, TOPIC_AUTHORIZATION_FAILED)).await;
    assert!(offsets(&probes, 5).await.is_empty());
    let skipped = lock(&probes.responses).inquiry(&cluster.image, &question(5), uptime());
    assert_eq!(skipped.request(), Ok(None));

    lock(&probes.responses).denied.insert(key(0).0, uptime());
    probes.ask(&cluster.image, vec![question(5)]);
    respond(&mut stream, &listed(7, 0)).await;
    assert_eq!(offsets(&probes, 5).await, [7]);
    assert!(lock(&probes.responses).denied.is_empty());
}
