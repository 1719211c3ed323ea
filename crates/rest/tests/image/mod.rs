//! Builds a test image with three brokers by applying the same commands that a client would send.

use dmq_metadata::{
    BrokerId, BrokerSession, ClusterId, Command, CreateTopic, Envelope, FeatureLevel, Host, Image,
    LogTime, Principal, RegisterBroker, Reply, RequestId, TopicConfigs, TopicId, TopicLayout,
    TopicName, WallTime, apply,
};
use uuid::Uuid;

/// Builds an image with `topics` topics of `partitions` partitions each.
pub(super) fn with_topics(topics: u32, partitions: u32) -> Image {
    let mut image = Image::new(ClusterId::parse("dmq").unwrap());
    commit(&mut image, Command::SetFeatureLevel(FeatureLevel::MAX));
    for id in 1..=3 {
        let broker_id = BrokerId(id);
        let reply = commit(
            &mut image,
            Command::RegisterBroker(RegisterBroker {
                broker_id,
                cluster_id: None,
                incarnation: None,
                host: Host::parse("broker.example").unwrap(),
                port: 9092,
                rack: None,
                listeners: Vec::new(),
                features: None,
                previous_epoch: None,
                live_from_epoch: None,
                kafka: None,
            }),
        );
        let Reply::BrokerRegistered(broker) = reply else {
            panic!("{reply:?}")
        };
        let epoch = broker.epoch;
        commit(
            &mut image,
            Command::UnfenceBroker(BrokerSession { broker_id, epoch }),
        );
    }
    for topic in 0..topics {
        commit(&mut image, create(topic, partitions));
    }
    image
}

/// Returns the command that creates `topic-{topic}`.
fn create(topic: u32, partitions: u32) -> Command {
    Command::CreateTopic(CreateTopic {
        name: TopicName::parse(&format!("topic-{topic}")).unwrap(),
        topic_id: TopicId(Uuid::from_u128(100 + u128::from(topic))),
        layout: TopicLayout::Automatic {
            partitions,
            replication_factor: 3,
        },
        configs: TopicConfigs::default(),
    })
}

/// Wraps a command in a log envelope with default values.
fn envelope(command: Command) -> Envelope {
    Envelope {
        request_id: RequestId(Uuid::nil()),
        principal: Principal::anonymous(),
        idempotency: None,
        log_time: LogTime(0),
        wall_clock: WallTime(0),
        seed: 0,
        is_admin: false,
        state_budget: None,
        command,
    }
}

fn commit(image: &mut Image, command: Command) -> Reply {
    let index = image.index().next();
    let applied = apply(image, index, &envelope(command)).unwrap();
    applied.outcome.unwrap()
}
