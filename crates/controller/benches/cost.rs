//! Measures the time that the stall detector's decisions take, without the requests to the brokers.
//! Run with `cargo bench -p dmq-controller --bench cost -- [partitions] [brokers]`.
//! It leaves out applying a quarantine and the crash probes. The steps run back to back, so the
//! CPU's caches are warmer than in a node.
#![allow(clippy::print_stdout, reason = "benchmarks print their results")]
#![allow(
    clippy::unwrap_used,
    reason = "benchmarks may panic on unexpected errors"
)]

use std::time::{Duration, Instant};

use dmq_controller::stalls::{
    Contacts, Mark, Mode, Observations, Question, Reading, StallDetector, TICK, Timeouts,
};
use dmq_metadata::kafka::{BrokerFeature, FEATURES, Registration, Voter};
use dmq_metadata::{
    BrokerId, BrokerIncarnation, BrokerSession, ClusterId, Command, CreateTopic, DirectoryId,
    EnableKafka, Envelope, FeatureLevel, Host, Image, LogTime, NodeId, Noop, Principal,
    RegisterBroker, RequestId, TopicConfigs, TopicId, TopicLayout, TopicName, WallTime, apply,
};
use uuid::Uuid;

const TOPIC_PARTITIONS: u32 = 1_000;
const STEPS: u32 = 600;
/// The step at which [`SICK`] is cut off from the other brokers.
const FAULT_STEP: u32 = 60;
const SICK: BrokerId = BrokerId(0);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    Idle,
    Busy,
    CutOff,
}

fn main() {
    let mut numbers = std::env::args().filter_map(|argument| argument.parse::<u32>().ok());
    let partitions = numbers.next().unwrap_or(1_000_000);
    let brokers = numbers.next().unwrap_or(100);
    let image = build(partitions, brokers);
    println!("{partitions} partitions, {brokers} brokers\n");
    println!("| Cluster | Share of a core | Slowest step | Requests/s | Offsets/s |");
    println!("|---|--:|--:|--:|--:|");
    for (name, load, mode) in [
        ("Idle", Load::Idle, Mode::Act),
        ("Writes to every partition", Load::Busy, Mode::Act),
        (
            "One broker cut off and reported",
            Load::CutOff,
            Mode::Report,
        ),
        (
            "One broker cut off and quarantined",
            Load::CutOff,
            Mode::Act,
        ),
    ] {
        measure(name, image.clone(), load, mode);
    }
}

fn measure(name: &str, mut image: Image, load: Load, mode: Mode) {
    let (mut detector, mut readings) = (StallDetector::default(), Vec::new());
    let (mut times, mut requests, mut offsets, mut was_found) = (Vec::new(), 0, 0, false);
    for step in 0..STEPS {
        let end = image.kafka_offset();
        let contacts = Contacts {
            fetched: image.brokers().map(|it| (it.id, end)).collect(),
            heartbeat_ages: image.brokers().map(|it| (it.id, TICK)).collect(),
        };
        let start = Instant::now();
        let decision = detector.step(&Observations {
            now: TICK * step,
            image: &image,
            mode,
            timeouts: Timeouts::new(Duration::from_secs(9)),
            is_frozen: false,
            is_shutdown_delayed: false,
            contacts: &contacts,
            readings: &readings,
        });
        times.push(start.elapsed());
        was_found |= decision.findings.iter().any(|it| it.broker == SICK);
        let questions = decision.questions.iter();
        readings = questions
            .map(|it| respond(&image, it, load, step))
            .collect();
        requests += readings.len();
        offsets += readings.iter().map(|it| it.offsets.len()).sum::<usize>();
        run(&mut image, decision.command.unwrap_or(Command::Noop(Noop)));
    }
    assert_eq!(was_found, load == Load::CutOff, "{name}");
    assert_eq!(
        image.quarantine(SICK).is_some(),
        was_found && mode == Mode::Act,
        "{name}"
    );
    let seconds = usize::try_from((TICK * STEPS).as_secs()).unwrap();
    println!(
        "| {name} | {:.2}% | {:.1?} | {} | {} |",
        100.0
            * times
                .iter()
                .sum::<Duration>()
                .div_duration_f64(TICK * STEPS),
        times.iter().max().unwrap(),
        requests / seconds,
        offsets / seconds,
    );
}

/// Responds as if every leader appended one record per step.
fn respond(image: &Image, question: &Question, load: Load, step: u32) -> Reading {
    let offsets = question.partitions.iter().map(|&(key, epoch)| {
        let row = image.partition(key.0, key.1).unwrap();
        let is_stuck = match question.mark {
            Mark::LogEnd => (question.broker == SICK) != (row.leader == Some(SICK)),
            Mark::HighWatermark => row.is_in_sync(SICK),
        };
        let offset = match load {
            Load::Idle => 0,
            Load::CutOff if is_stuck => step.min(FAULT_STEP),
            Load::Busy | Load::CutOff => step,
        };
        (key, epoch, u64::from(offset))
    });
    Reading {
        broker: question.broker,
        mark: question.mark,
        at: TICK * step + Duration::from_millis(1),
        offsets: offsets.collect(),
    }
}

fn build(partitions: u32, brokers: u32) -> Image {
    let mut image = Image::new(ClusterId::parse("bench").unwrap());
    run(&mut image, Command::SetFeatureLevel(FeatureLevel::MAX));
    let voter = Voter {
        node: NodeId(1),
        directory: DirectoryId::from_u128(1_000),
        listener: "CONTROLLER".parse().unwrap(),
        host: "localhost".parse().unwrap(),
        port: 9_093,
    };
    let (id_base, voters) = (9_000, vec![voter]);
    run(
        &mut image,
        Command::EnableKafka(EnableKafka { id_base, voters }),
    );
    for broker_id in (0..brokers).map(BrokerId) {
        run(&mut image, registration(broker_id));
        let epoch = image.broker(broker_id).unwrap().epoch;
        run(
            &mut image,
            Command::UnfenceBroker(BrokerSession { broker_id, epoch }),
        );
    }
    for number in 0..partitions.div_ceil(TOPIC_PARTITIONS) {
        let create = CreateTopic {
            topic_id: TopicId(Uuid::from_u128(u128::from(number) << 64 | 1 << 120)),
            name: TopicName::parse(&format!("topic-{number}")).unwrap(),
            layout: TopicLayout::Automatic {
                partitions: TOPIC_PARTITIONS.min(partitions - number * TOPIC_PARTITIONS),
                replication_factor: 3,
            },
            configs: TopicConfigs::default(),
        };
        run(&mut image, Command::CreateTopic(create));
    }
    image
}

fn registration(broker_id: BrokerId) -> Command {
    let features = FEATURES.iter().map(|it| BrokerFeature {
        name: it.name.to_owned(),
        min: 0,
        max: it.max,
    });
    Command::RegisterBroker(RegisterBroker {
        broker_id,
        cluster_id: None,
        incarnation: Some(BrokerIncarnation(Uuid::from_u128(1))),
        host: Host::parse("localhost").unwrap(),
        port: 9_092,
        rack: None,
        listeners: Vec::new(),
        features: None,
        previous_epoch: None,
        live_from_epoch: None,
        kafka: Some(Box::new(Registration {
            features: features.collect(),
            directories: vec![DirectoryId::from_u128(2_000 + u128::from(broker_id.0))],
            cordoned: Vec::new(),
        })),
    })
}

fn run(image: &mut Image, command: Command) {
    let index = image.index().next();
    let envelope = Envelope {
        request_id: RequestId(Uuid::from_u128(1)),
        principal: Principal::anonymous(),
        idempotency: None,
        log_time: LogTime(index.0),
        wall_clock: WallTime(0),
        seed: index.0,
        is_admin: false,
        state_budget: None,
        command,
    };
    apply(image, index, &envelope).unwrap().outcome.unwrap();
}
