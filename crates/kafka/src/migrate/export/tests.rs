//! Tests of the exported files and of the report.

use dmq_ids::{LogIndex, Rng};
use dmq_metadata::fixtures::{Cluster, commit, create, set};
use dmq_metadata::{Command, EnableKafka, SetQuarantine, start_new_history_at};
use kafka_protocol::messages::VotersRecord;
use kafka_protocol::protocol::Decodable as _;
use kafka_protocol::records::RecordBatchDecoder;

use super::*;
use crate::Snapshot;

/// Returns a cluster with one topic on broker 7, which registered over REST.
fn without_kafka() -> Image {
    let mut cluster = Cluster::new();
    cluster.start_broker(7);
    cluster.expect(create("orders", 2, 1));
    cluster.image
}

fn with_kafka(mut image: Image) -> Image {
    let node: Controller = "1@node:9193".parse().unwrap();
    let enable = EnableKafka {
        id_base: 9_000,
        voters: vec![voter(&node, DirectoryId::from_u128(500), &listener()).1],
    };
    commit(&mut image, Command::EnableKafka(enable));
    image
}

fn listener() -> ListenerName {
    "CONTROLLER".parse().unwrap()
}

fn export(image: &Image, term: u64, controllers: &str) -> Result<Export, ExportError> {
    let directories = (0_u128..).map(|n| DirectoryId::from_u128(u128::MAX - n));
    let controllers = controllers.split(',');
    let controllers = controllers.map(|it| it.parse::<Controller>().unwrap());
    let controllers: Vec<_> = controllers.zip(directories).collect();
    Export::new(image, Term(term), &listener(), &controllers)
}

/// Decodes batches with an independent decoder, and returns the values of their records.
fn values(mut bytes: Bytes) -> Vec<Bytes> {
    let batches = RecordBatchDecoder::decode_all(&mut bytes).unwrap();
    let records = batches.into_iter().flat_map(|batch| batch.records);
    records.map(|record| record.value.unwrap()).collect()
}

#[test]
fn checkpoint_is_the_brokers_snapshot_with_new_voters_and_producer_ids() {
    let image = with_kafka(without_kafka());
    let files = export(&image, 3, "1@a:9093,0@[::1]:9094").unwrap();
    let mut found = values(files.checkpoint.clone());
    let mut served = values(Snapshot::encode(&image, Term(3)).bytes);

    let producer_ids = found.remove(found.len() - 2);
    let next = (1_000_i64 << 32).to_be_bytes();
    let expected: [&[u8]; 4] = [&[1, 15, 0], &[0xff; 12], &next, &[0]];
    assert_eq!(producer_ids.to_vec(), expected.concat());
    let voters = VotersRecord::decode(&mut found.remove(2), 0)
        .unwrap()
        .voters;
    served.remove(2);
    assert_eq!(found, served);

    assert_eq!((voters[0].voter_id.0, voters[1].voter_id.0), (1, 0));
    assert_eq!(voters[0].voter_directory_id.as_u128(), u128::MAX >> 1);
    let endpoint = &voters[1].endpoints[0];
    assert_eq!((endpoint.host.as_str(), endpoint.port), ("::1", 9_094));
    let identity = "version=1\ncluster.id=dmq\nnode.id=1\ndirectory.id=f____________________w\n";
    assert_eq!(files.identities[0], (1, identity.to_owned()));
    let name = "00000001099511627777-0004194305.checkpoint";
    assert_eq!(files.checkpoint_name(), name);
}

#[test]
fn export_starts_above_everything_in_its_generation_and_skips_none() {
    let mut rng = Rng::new(1);
    for _ in 0..200 {
        let generation: u64 = rng.between(1, 510);
        let index = (generation << 32) + rng.between(0, u64::from(u32::MAX));
        let term = (generation << 32) + rng.between(1, (1 << 22) - 1);
        let mut image = with_kafka(without_kafka());
        start_new_history_at(&mut image, LogIndex(index)).unwrap();
        let files = export(&image, term, "1@a:9093").unwrap();
        assert!(files.epoch > epoch::leader(Term(term)).unwrap());
        assert!(files.next_producer_id >= int64((index + 1) * 1_000));
        assert_eq!(files.offset >> 40, (image.kafka_offset() >> 40) + 1);
        assert_eq!(i64::from(files.epoch >> 22), int64(generation + 1));
    }
}

#[test]
fn export_rejects_what_kafka_could_not_run() {
    let error = |image: &Image, term, controllers| export(image, term, controllers).err();
    let image = without_kafka();
    assert_eq!(error(&image, 3, "1@a:1"), Some(ExportError::NoKafka));
    let image = with_kafka(image);
    let duplicate = |item: &str| ExportError::Duplicate(item.to_owned());
    for (term, controllers, expected) in [
        (3, "7@a:1", ExportError::BrokerId(7)),
        (3, "1@a:1,1@b:1", duplicate("ID 1")),
        (3, "1@a:1,2@A:1", duplicate("a:1")),
        (511 << 32, "1@a:1", ExportError::NoEpoch),
        (u64::MAX, "1@a:1", ExportError::NoEpoch),
    ] {
        assert_eq!(error(&image, term, controllers), Some(expected));
    }
}

#[test]
fn controller_is_parsed_as_kafka_writes_it() {
    for (text, address) in [(" 0@a.b:1 ", "a.b:1"), ("5@[::1]:9093", "[::1]:9093")] {
        assert_eq!(text.parse::<Controller>().unwrap().address(), address);
    }
    let invalid = "a:1 1@a 1@:1 -1@a:1 2147483648@a:1 1@a:0 1@a:65536 1@::1:1 1@[a]:1 1@[::]:1 \
                   1@0.0.0.0:1 1@a\nb:1 1@a:1:directory";
    for text in invalid.split(' ') {
        assert!(text.parse::<Controller>().is_err(), "{text}");
    }
}

#[test]
fn report_names_what_is_left_behind_but_no_controller_config() {
    let mut image = without_kafka();
    commit(
        &mut image,
        set("brokers/default", "log.segment.bytes", "14"),
    );
    commit(
        &mut image,
        set("users/default", "controller_mutation_rate", "5"),
    );
    let mut image = with_kafka(image);
    commit(&mut image, set("brokers/default", "num.partitions", "12"));
    let cordon = dmq_metadata::SetCordon {
        broker_id: BrokerId(7),
        cordoned: true,
    };
    commit(&mut image, Command::SetCordon(cordon));
    let demote = Command::DemoteBroker(dmq_metadata::DemoteBroker {
        broker_id: BrokerId(7),
    });
    commit(&mut image, demote);

    let lines = left_behind(&image);
    let starts = [
        "brokers/default: log.segment.bytes is withheld",
        "users/default: controller_mutation_rate=5",
        "broker 7 registered over REST",
        "the cordon of broker 7 is dropped",
        "the demotion of broker 7 is dropped",
    ];
    assert_eq!(lines.len(), starts.len(), "{lines:?}");
    for (line, start) in lines.iter().zip(starts) {
        assert!(line.starts_with(start), "{line}");
    }
}

#[test]
fn quarantine_leaves_no_trace_in_an_export_or_after_its_release() {
    let mut image = with_kafka(without_kafka());
    let exported = |image: &Image| values(export(image, 3, "1@a:1").unwrap().checkpoint);
    let served = |image: &Image| values(Snapshot::encode(image, Term(3)).bytes);
    let before = image.clone();
    commit(&mut image, SetQuarantine::manual(BrokerId(7), ""));
    assert_ne!(served(&image), served(&before));
    assert_eq!(exported(&image), exported(&before));
    let report = left_behind(&image).concat();
    assert!(
        report.contains("quarantine of broker 7 is dropped"),
        "{report}"
    );
    commit(&mut image, SetQuarantine::release(BrokerId(7)));
    assert_eq!(served(&image), served(&before));
}
