//! Runs inquiries against responses that `kafka-protocol` encodes.

use dmq_metadata::{Directories, LeaderRecovery, PartitionEpoch, PartitionId};
use kafka_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{FetchResponse, ListOffsetsResponse};

use super::*;
use crate::client::tests::response;

fn inquiry(leader_epoch: u32) -> Inquiry {
    inquiry_under(None, leader_epoch)
}

fn inquiry_under(leader: Option<u32>, leader_epoch: u32) -> Inquiry {
    let mut inquiry = Inquiry::default();
    inquiry.add("t", &row(leader, leader_epoch), None);
    inquiry
}

fn row(leader: Option<u32>, leader_epoch: u32) -> Partition {
    Partition {
        topic_id: TopicId::default(),
        partition_id: PartitionId(0),
        replicas: Vec::new(),
        isr: Vec::new(),
        leader: leader.map(dmq_metadata::BrokerId),
        leader_epoch: LeaderEpoch(leader_epoch),
        partition_epoch: PartitionEpoch(0),
        recovery: LeaderRecovery::Recovered,
        reassignment: None,
        eligible: None,
        directories: Directories::default(),
    }
}

fn listed(offset: i64, error: i16) -> Vec<u8> {
    let partition = ListOffsetsPartitionResponse::default().with_offset(offset);
    let topic = ListOffsetsTopicResponse::default()
        .with_name(TopicName("t".into()))
        .with_partitions(vec![partition.with_error_code(error)]);
    let all = ListOffsetsResponse::default().with_topics(vec![topic]);
    response::<ListOffsetsRequest>(&all, LIST_OFFSETS_VERSION)
}

/// `outcome` has the log's start, and the end of the requested epoch, which it reports as epoch 2.
fn fetched(outcome: Result<(i64, i64), ResponseError>) -> Vec<u8> {
    let partition = PartitionData::default();
    let partition = match outcome {
        Ok((start, end)) => partition
            .with_log_start_offset(start)
            .with_diverging_epoch(EpochEndOffset::default().with_epoch(2).with_end_offset(end)),
        Err(error) => partition.with_error_code(error.code()),
    };
    let topic = FetchableTopicResponse::default()
        .with_topic(TopicName("t".into()))
        .with_partitions(vec![partition]);
    let all = FetchResponse::default().with_responses(vec![topic]);
    response::<FetchRequest>(&all, FETCH_VERSION)
}

/// Searches a log that ends at 7, and whose epochs start at the given offsets. Returns the epoch
/// found and the number of fetches.
fn search(leader_epoch: u32, epochs: &[(u32, i64)]) -> (Option<u32>, u32) {
    let (mut inquiry, mut count) = (inquiry(leader_epoch), 0);
    inquiry.receive(&listed(7, 0)).unwrap();
    while inquiry.request().unwrap().is_some() {
        let request = inquiry.fetch();
        let asked = &request.topics[0].partitions[0];
        assert_eq!(asked.fetch_offset, i64::MAX);
        let asked = asked.last_fetched_epoch.cast_unsigned();
        let outcome = if epochs.iter().any(|it| it.0 >= asked) {
            let next = epochs.iter().find(|it| it.0 > asked);
            Ok((epochs[0].1, next.map_or(7, |it| it.1)))
        } else {
            Err(ResponseError::OffsetOutOfRange)
        };
        inquiry.receive(&fetched(outcome)).unwrap();
        count += 1;
    }
    let (_, end) = inquiry.ends[0];
    assert_eq!(end.offset, 7);
    (end.epoch.map(|epoch| epoch.0), count)
}

#[test]
fn search_finds_every_epoch_in_few_fetches() {
    for leader_epoch in 1..40 {
        assert_eq!(search(leader_epoch, &[(leader_epoch - 1, 0)]).1, 1);
        assert_eq!(search(leader_epoch, &[]).0, None);
        for last in 0..leader_epoch {
            let (found, count) = search(leader_epoch, &[(last, 0)]);
            assert!(
                found == Some(last) && count <= 12,
                "{last}: {found:?} {count}"
            );
        }
    }
    assert!(matches!(search((1 << 20) + 9, &[(3, 0)]), (Some(3), ..=42)));
}

#[test]
fn epoch_without_records_does_not_count() {
    for empty in [3, 4, 9, 1 << 20] {
        let found = |epochs: &[(u32, i64)]| search(empty + 1, epochs).0;
        assert_eq!(found(&[(0, 0), (empty, 7)]), Some(0));
        assert_eq!(found(&[(0, 0), (2, 6), (empty, 7)]), Some(2));
        // All records have expired.
        assert_eq!(found(&[(empty, 7)]), None);
    }
}

#[test]
fn empty_log_has_no_epoch() {
    let mut inquiry = inquiry(5);
    inquiry.receive(&listed(0, 0)).unwrap();
    assert_eq!(
        (inquiry.request(), inquiry.ends[0].1.epoch),
        (Ok(None), None)
    );
}

#[test]
fn error_is_never_taken_for_an_empty_log() {
    use ResponseError::{KafkaStorageError, TopicAuthorizationFailed, UnknownLeaderEpoch};
    for error in [
        KafkaStorageError,
        TopicAuthorizationFailed,
        UnknownLeaderEpoch,
    ] {
        for responses in [
            vec![listed(0, error.code())],
            vec![listed(7, 0), fetched(Err(error))],
        ] {
            let mut inquiry = inquiry(1);
            for response in responses {
                inquiry.receive(&response).unwrap();
            }
            assert_eq!((inquiry.request(), inquiry.ends.len()), (Ok(None), 0));
            assert_eq!(
                !inquiry.denied.is_empty(),
                error == TopicAuthorizationFailed
            );
        }
    }
}

#[test]
fn truncated_response_is_malformed() {
    let whole = fetched(Ok((0, 7)));
    // The last byte is not read.
    for length in 0..whole.len() - 1 {
        let mut inquiry = inquiry(1);
        inquiry.receive(&listed(7, 0)).unwrap();
        assert_eq!(
            inquiry.receive(&whole[..length]),
            Err(ClientError::Malformed)
        );
    }
}

#[test]
fn inquiry_of_offsets_never_fetches() {
    let key = (TopicId::default(), PartitionId(0));
    for (wants_high_watermarks, replica) in [(false, -2), (true, -1)] {
        let mut inquiry = Inquiry::of_offsets([("t", key, LeaderEpoch(5))], wants_high_watermarks);
        let request = inquiry.list_offsets();
        // An open transaction would stall the last stable offset.
        assert_eq!(
            (request.replica_id.0, request.isolation_level),
            (replica, 0)
        );
        assert_eq!(request.topics[0].partitions[0].current_leader_epoch, 5);
        inquiry.receive(&listed(7, 0)).unwrap();
        assert_eq!((inquiry.request(), inquiry.ends[0].1.offset), (Ok(None), 7));
    }
}

#[test]
fn throttled_fetch_is_retried_and_then_fails() {
    let empty = FetchResponse::default().with_throttle_time_ms(500);
    let empty = response::<FetchRequest>(&empty, FETCH_VERSION);
    let [mut served, mut starved] = [inquiry(1), inquiry(1)];
    for inquiry in [&mut served, &mut starved] {
        inquiry.receive(&listed(7, 0)).unwrap();
        let request = inquiry.request();
        for _ in 1..THROTTLED_FETCHES_MAX {
            inquiry.receive(&empty).unwrap();
            assert_eq!(inquiry.request(), request);
        }
    }
    served.receive(&fetched(Ok((0, 7)))).unwrap();
    assert_eq!(served.ends[0].1.epoch, Some(LeaderEpoch(0)));
    assert_eq!(starved.receive(&empty), Err(ClientError::Throttled));
    assert!(starved.ends.is_empty());
}

#[test]
fn partition_with_a_leader_gets_a_fetch_and_a_result() {
    for (offset, epoch) in [(7, Some(LeaderEpoch(5))), (0, None)] {
        let mut inquiry = inquiry_under(Some(1), 5);
        inquiry.receive(&listed(offset, 0)).unwrap();
        inquiry.receive(&fetched(Ok((0, 0)))).unwrap();
        let offset = offset.cast_unsigned();
        assert_eq!(inquiry.ends[0].1, LogEnd { epoch, offset });
    }
}

#[test]
fn question_up_to_an_epoch_takes_one_fetch() {
    let found = LogEnd {
        epoch: Some(LeaderEpoch(2)),
        offset: 4,
    };
    for (outcome, expected) in [
        (Ok((0, 4)), Some(found)),
        (Err(ResponseError::OffsetOutOfRange), None),
    ] {
        let mut inquiry = Inquiry::default();
        inquiry.add("t", &row(None, 9), Some(LeaderEpoch(3)));
        inquiry.receive(&listed(7, 0)).unwrap();
        assert_eq!(
            inquiry.fetch().topics[0].partitions[0].last_fetched_epoch,
            3
        );
        inquiry.receive(&fetched(outcome)).unwrap();
        assert_eq!(inquiry.request(), Ok(None));
        assert_eq!(inquiry.ends.first().map(|(_, end)| *end), expected);
    }
}
