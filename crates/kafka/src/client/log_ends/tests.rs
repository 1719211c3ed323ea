//! Runs inquiries against responses that `kafka-protocol` encodes.

use dmq_metadata::{Directories, LeaderRecovery, PartitionEpoch, PartitionId};
use kafka_protocol::messages::fetch_response::{
    EpochEndOffset, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::{FetchResponse, ListOffsetsResponse, TopicName};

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
        departures: Box::default(),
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

fn throttled() -> Vec<u8> {
    let empty = FetchResponse::default().with_throttle_time_ms(500);
    response::<FetchRequest>(&empty, FETCH_VERSION)
}

#[test]
fn throttled_fetch_is_retried_with_a_backoff_until_it_is_served() {
    let mut inquiry = inquiry(1);
    inquiry.receive(&listed(7, 0)).unwrap();
    let request = inquiry.request();
    for seconds in [1, 5, 12, 12, 12] {
        inquiry.receive(&throttled()).unwrap();
        assert_eq!(inquiry.backoff().as_secs(), seconds);
        assert_eq!((&inquiry.request(), inquiry.ends.len()), (&request, 0));
    }
    inquiry.receive(&fetched(Ok((0, 7)))).unwrap();
    assert_eq!(inquiry.ends[0].1.epoch, Some(LeaderEpoch(0)));
    assert_eq!(inquiry.backoff(), Duration::ZERO);
}

#[test]
fn fetch_that_exceeds_the_whole_quota_shrinks_and_loses_no_partition() {
    const PARTITIONS: u32 = 100;
    const QUOTA: usize = 10;
    let mut inquiry = Inquiry::default();
    for id in 0..PARTITIONS {
        let partition = Partition {
            partition_id: PartitionId(id),
            ..row(None, 1)
        };
        inquiry.add("t", &partition, None);
    }
    inquiry.has_offsets = true;
    let mut fetches = 0;
    while inquiry.request().unwrap().is_some() {
        fetches += 1;
        assert!(fetches <= 20, "{:?}", inquiry.fetch_max);
        let asked = inquiry.fetch().topics.remove(0);
        let out_of_range = asked.partitions.iter().map(|asked| {
            PartitionData::default()
                .with_partition_index(asked.partition)
                .with_error_code(ResponseError::OffsetOutOfRange.code())
        });
        let topic = FetchableTopicResponse::default()
            .with_partitions(out_of_range.collect())
            .with_topic(asked.topic);
        let served = (asked.partitions.len() <= QUOTA).then_some(topic);
        let all = FetchResponse::default().with_responses(served.into_iter().collect());
        inquiry
            .receive(&response::<FetchRequest>(&all, FETCH_VERSION))
            .unwrap();
    }
    let ids: BTreeSet<u32> = inquiry.ends.iter().map(|(it, _)| it.key.1.0).collect();
    assert_eq!(ids, (0..PARTITIONS).collect());
}

#[test]
fn test_of_the_rights_finds_each_that_is_missing() {
    use AclOperation::{Describe, Read};
    use ResponseError::{TopicAuthorizationFailed, UnknownTopicOrPartition};
    for missing in [vec![], vec![Read], vec![Describe], vec![Read, Describe]] {
        let error = |right| {
            if missing.contains(&right) {
                TopicAuthorizationFailed
            } else {
                UnknownTopicOrPartition
            }
        };
        let mut inquiry = inquiry_under(Some(1), 5);
        inquiry.tests_rights = true;
        inquiry.receive(&listed(0, error(Describe).code())).unwrap();
        inquiry.receive(&fetched(Err(error(Read)))).unwrap();
        assert_eq!(inquiry.request(), Ok(None));
        assert_eq!(
            inquiry.denied.into_values().flatten().collect::<Vec<_>>(),
            missing
        );
    }
}

#[test]
fn denied_search_can_be_retried() {
    let mut inquiry = inquiry(1);
    inquiry.receive(&listed(7, 0)).unwrap();
    let denial = fetched(Err(ResponseError::TopicAuthorizationFailed));
    inquiry.receive(&denial).unwrap();
    inquiry.retry_denied();
    inquiry.receive(&listed(7, 0)).unwrap();
    inquiry.receive(&fetched(Ok((0, 7)))).unwrap();
    assert_eq!((inquiry.ends.len(), inquiry.denied.len()), (1, 0));
}

#[test]
fn partition_with_a_leader_can_have_records_of_its_epoch() {
    let mut inquiry = inquiry_under(Some(1), 5);
    inquiry.receive(&listed(7, 0)).unwrap();
    inquiry.receive(&fetched(Ok((0, 0)))).unwrap();
    assert_eq!(inquiry.ends[0].1.epoch, Some(LeaderEpoch(5)));
}

#[test]
fn question_up_to_an_epoch_takes_one_fetch() {
    let found = LogEnd::new(Some(LeaderEpoch(2)), 4);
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

/// A log of ten batches with one record each, of which only the first `kept` are left.
#[derive(Clone, Copy)]
struct TornLog {
    kept: i64,
    batch_bytes: usize,
}

impl TornLog {
    const END: i64 = 10;

    fn batch(self, offset: i64) -> Option<Vec<u8>> {
        let length = u32::try_from(self.batch_bytes).unwrap().to_be_bytes();
        let mut batch = [&offset.to_be_bytes()[..], &length, &[0; 4], &[2]].concat();
        batch.resize(self.batch_bytes, 0);
        (offset < self.kept).then_some(batch)
    }
}

/// Responds as a broker does: only the first batch of a response may exceed its partition's limit.
fn serve_probes(request: &FetchRequest, logs: &[TornLog]) -> Vec<u8> {
    assert_eq!(request.replica_id.0, -3);
    let mut is_first = true;
    let partitions = request.topics[0].partitions.iter().map(|asked| {
        let limit = usize::try_from(asked.partition_max_bytes).unwrap();
        let log = logs[usize::try_from(asked.partition).unwrap()];
        let batch = log.batch(asked.fetch_offset);
        let batch = batch.filter(|batch| is_first || batch.len() <= limit);
        is_first &= batch.is_none();
        PartitionData::default()
            .with_partition_index(asked.partition)
            .with_records(Some(batch.unwrap_or_default().into()))
    });
    let topic = FetchableTopicResponse::default()
        .with_topic(TopicName("t".into()))
        .with_partitions(partitions.collect());
    let all = FetchResponse::default().with_responses(vec![topic]);
    response::<FetchRequest>(&all, FETCH_VERSION)
}

/// Returns an inquiry that is about to probe this many [`TornLog`]s.
fn probing(count: u32) -> Inquiry {
    let mut inquiry = Inquiry::default();
    let mut starts = Vec::new();
    for id in 0..count {
        let log = Unchecked {
            question: (TopicId::default(), PartitionId(id)).into(),
            leader_epoch: 1,
            end: LogEnd::new(Some(LeaderEpoch(0)), TornLog::END.cast_unsigned()),
            is_compacted: false,
        };
        inquiry.probes.add("t", log);
        let start = ListOffsetsPartitionResponse::default().with_offset(0);
        starts.push(start.with_partition_index(id.cast_signed()));
    }
    let topic = ListOffsetsTopicResponse::default()
        .with_name(TopicName("t".into()))
        .with_partitions(starts);
    let all = ListOffsetsResponse::default().with_topics(vec![topic]);
    let listed = response::<ListOffsetsRequest>(&all, LIST_OFFSETS_VERSION);
    inquiry.receive(&listed).unwrap();
    inquiry
}

#[test]
fn first_logs_are_searched_to_the_end_before_the_others() {
    let logs = [TornLog {
        kept: TornLog::END,
        batch_bytes: 250_000,
    }; 100];
    let mut inquiry = probing(100);
    for _ in 0..20 {
        let request = inquiry.probes.fetch().unwrap();
        inquiry.receive(&serve_probes(&request, &logs)).unwrap();
    }
    let finished = inquiry.ends.iter().map(|(question, _)| question.key.1.0);
    assert_eq!(finished.take(3).collect::<Vec<_>>(), [0, 1, 2]);
}

#[test]
fn batch_that_does_not_fit_a_response_is_never_taken_for_a_gap() {
    const KEPT_BYTES: usize = 300_000;
    for seed in 0..50 {
        let mut rng = dmq_ids::Rng::new(seed);
        let mut draw = |_| TornLog {
            kept: *rng.pick(&[0, 4, 9, 10, 10, 10]).unwrap(),
            batch_bytes: *rng.pick(&[70, 70, 20_000, 400_000]).unwrap(),
        };
        let logs: Vec<TornLog> = (0..8).map(&mut draw).collect();
        let mut inquiry = probing(8);
        while let Some(request) = inquiry.probes.fetch() {
            assert!(inquiry.expects_records());
            let mut response = serve_probes(&request, &logs);
            response.truncate(KEPT_BYTES);
            inquiry.receive(&response).unwrap();
        }
        inquiry.ends.sort_unstable();
        let found = inquiry.ends.iter().map(|(_, end)| end.before_gap().offset);
        let kept = logs.iter().map(|log| log.kept.cast_unsigned());
        assert!(found.eq(kept), "seed {seed}: {:?}", inquiry.ends);
    }
}
