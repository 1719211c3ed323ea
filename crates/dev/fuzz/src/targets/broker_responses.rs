//! Fuzzes what the controller reads from a broker that it asks for sizes or log ends.

use dmq_kafka::client::log_dirs::{self, LogDirs};
use dmq_kafka::client::log_ends::Inquiry;
use dmq_kafka::client::{ClientError, IdentityCheck, Login, Opening, Step};
use dmq_kafka::sasl::Mechanism;
use dmq_metadata::{
    BrokerId, Directories, Image, LeaderEpoch, LeaderRecovery, Partition, PartitionEpoch,
    PartitionId, TopicId,
};

use crate::{Target, Verdict};

const VERSIONS: &str = "00000012 0000 00000001 0023 0001 0005";
const HANDSHAKE: &str = "00000011 0000 00000000";
const LOGGED_IN: &str = "00000024 00 0000 00 01 0000000000000000 00";
/// One directory with one partition.
const LOG_DIRS: &str = "00000023 00 00000000 0000 02 0000 022f 02 0261 02 00000000 \
                        0000000000000064 0000000000000000 00 00 00 0000000000001000 \
                        0000000000000800 00 00 00";

/// The first byte of an input whose responses are about log ends.
const LOG_ENDS: u8 = 0xe1;
const OFFSETS: &str = "00000002 00 00000000 02 0261 02 00000000 0000 ffffffffffffffff \
                       0000000000000007 00000001 00 00 00";
const DIVERGENCE: &str = "00000001 00 00000000 0000 00000000 02 0261 02 00000000 0000 \
                          0000000000000007 0000000000000007 0000000000000000 00 ffffffff 01 \
                          01 00 0d 00000000 0000000000000007 00 00 00";

/// The first byte of an input whose responses are about the broker's identity.
const IDENTITY: u8 = 0xe2;
const OLDER_BROKER: [&str; 3] = [
    "00000012 0023 00000000",
    "0000003c 00 00000000 0000 00 04646d71",
    "00000020 00 00000000 02 0000",
];

/// The input is the index of a mechanism, or 3 for none, followed by responses. Each has its
/// length in one byte, except the last.
pub(super) const TARGET: Target = Target {
    name: "kafka_broker_response",
    run: |input| {
        let verdict = match input {
            [LOG_ENDS, rest @ ..] => inquire(rest).map(|found| Verdict::accepted(&found)),
            [IDENTITY, rest @ ..] => identify(rest).map(|left| Verdict::accepted(&left)),
            _ => exchange(input).map(|found| Verdict::accepted(&found)),
        };
        verdict.unwrap_or_else(|error| Verdict::refused(&error))
    },
    seeds: || {
        let plain = seed(0, &[VERSIONS, HANDSHAKE, LOGGED_IN]);
        vec![
            seed(3, &[VERSIONS]),
            plain,
            seed(LOG_ENDS, &[OFFSETS, DIVERGENCE]),
            seed(IDENTITY, &OLDER_BROKER),
        ]
    },
    memory_base: 1 << 17,
    memory_factor: 16,
};

fn seed(mechanism: u8, opening: &[&str]) -> Vec<u8> {
    let decode = |text: &str| hex::decode(text.replace(' ', "")).unwrap();
    let mut input = vec![mechanism];
    for response in opening.iter().copied().map(decode) {
        input.push(response.len().try_into().unwrap());
        input.extend(response);
    }
    input.extend(decode(LOG_DIRS));
    input
}

fn inquire(mut rest: &[u8]) -> Result<Inquiry, ClientError> {
    let partition = Partition {
        topic_id: TopicId::default(),
        partition_id: PartitionId(0),
        replicas: vec![BrokerId(1)],
        isr: Vec::new(),
        leader: None,
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(1),
        recovery: LeaderRecovery::Recovered,
        reassignment: None,
        eligible: None,
        directories: Directories::default(),
        departures: Box::default(),
    };
    let mut inquiry = Inquiry::default();
    inquiry.add("a", &partition, None);
    while inquiry.request()?.is_some() {
        let (length, tail) = rest.split_first().ok_or(ClientError::Malformed)?;
        let (response, tail) = tail.split_at(tail.len().min((*length).into()));
        inquiry.receive(response)?;
        rest = tail;
    }
    Ok(inquiry)
}

/// Returns the number of bytes that are left.
fn identify(mut rest: &[u8]) -> Result<usize, ClientError> {
    let cluster = "dmq".parse().unwrap();
    let mut check = IdentityCheck::new(&cluster, BrokerId(1));
    while check.request()?.is_some() {
        let (length, tail) = rest.split_first().ok_or(ClientError::Malformed)?;
        let (response, tail) = tail.split_at(tail.len().min((*length).into()));
        check.receive(response)?;
        rest = tail;
    }
    Ok(rest.len())
}

fn exchange(input: &[u8]) -> Result<LogDirs, ClientError> {
    let (index, mut rest) = input.split_first().ok_or(ClientError::Malformed)?;
    let login = Mechanism::ALL.get(usize::from(index % 4)).map(|it| Login {
        mechanism: *it,
        user: "user".to_owned(),
        password: "pencil".to_owned(),
        nonce: "x".to_owned(),
    });
    let mut step = Opening::start(login)?;
    loop {
        match step {
            Step::Send(_, opening) => {
                let (length, tail) = rest.split_first().ok_or(ClientError::Malformed)?;
                let (response, tail) = tail.split_at(tail.len().min((*length).into()));
                (step, rest) = (opening.receive(response)?, tail);
            }
            Step::Ready(version) => {
                let image = Image::new("dmq".parse().unwrap());
                let found = log_dirs::read(version, rest, &image, BrokerId(1))?;
                assert!(found.replicas.is_empty(), "a stray log was counted");
                return Ok(found);
            }
        }
    }
}
