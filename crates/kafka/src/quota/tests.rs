//! Sends encoded requests to a controller whose clock the tests set. The client ID is `test`.

use bytes::Bytes;
use dmq_metadata::{Command, QuotaEdit, QuotaUpdate};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, EnvelopeRequest, TopicName,
};

use super::*;
use crate::api::request::tests::{Controller, encode};
use crate::{Body, Request};

const THROTTLED: i16 = 89;
const EXISTS: i16 = 36;

/// In `user` and `client_id`, `*` is the default and an empty name omits the part.
fn set_rate(controller: &mut Controller, user: &str, client_id: &str, rate: Option<usize>) {
    let part = |name: &str| match name {
        "" => None,
        "*" => Some(EntityName::Default),
        _ => Some(EntityName::Named(name.to_owned())),
    };
    let update = QuotaUpdate {
        entity: QuotaEntity {
            user: part(user),
            client_id: part(client_id),
            ip: None,
        },
        edits: vec![QuotaEdit {
            name: RATE.to_owned(),
            value: rate.map(|rate| rate.to_string()),
        }],
    };
    let command = Command::AlterClientQuotas(update.into());
    controller.run(command).unwrap();
}

/// Returns a controller that allows 2 partitions per second, and 20 at once.
fn limited(user: &str, client_id: &str) -> Controller {
    let mut controller = Controller::new();
    controller.start_broker(1);
    set_rate(&mut controller, user, client_id, Some(2));
    controller
}

fn name(name: &'static str) -> TopicName {
    TopicName(name.into())
}

fn creation(names: &[&'static str], partitions: i32) -> CreateTopicsRequest {
    let topics = names.iter().map(|topic| {
        CreatableTopic::default()
            .with_name(name(topic))
            .with_num_partitions(partitions)
            .with_replication_factor(1)
    });
    CreateTopicsRequest::default().with_topics(topics.collect())
}

impl Controller {
    fn create_charged(&mut self, request: &CreateTopicsRequest, version: i16) -> (Vec<i16>, i32) {
        let response = self.send(request, version);
        let codes = response.topics.iter().map(|topic| topic.error_code);
        (codes.collect(), response.throttle_time_ms)
    }

    /// Returns how long the connection is paused after the response.
    fn pause_after(&mut self, frame: Bytes) -> Duration {
        let Body::Call(call) = Request::decode(frame).unwrap().body else {
            panic!("the request is not a call");
        };
        self.execute(&call).unwrap().pause
    }
}

#[test]
fn strict_request_is_rejected_until_the_debt_is_paid() {
    let mut controller = limited("", "test");
    let (both, second) = (creation(&["a", "b"], 30), creation(&["b"], 30));
    let first = controller.create_charged(&both, 6);
    assert_eq!(first, (vec![0, THROTTLED], 5_000));
    controller.now = Duration::from_secs(3);
    let again = controller.create_charged(&both, 7);
    assert_eq!(again, (vec![EXISTS, THROTTLED], 2_000));
    assert_eq!(controller.image.topics().count(), 1);
    controller.now = Duration::from_secs(5);
    assert_eq!(controller.create_charged(&second, 7), (vec![0], 0));
}

#[test]
fn throttled_request_is_validated_only_in_part() {
    let mut controller = limited("", "test");
    controller.create_charged(&creation(&["a"], 30), 7);
    let names = ["b", "c", "d", "e", "f", "g", "h", "i", "a"];
    let response = controller.create_charged(&creation(&names, 30), 7);
    assert_eq!(response, (vec![THROTTLED; VALIDATED_MAX + 1], 5_000));
}

#[test]
fn permissive_request_succeeds_and_reports_the_whole_debt() {
    let mut controller = limited("ANONYMOUS", "");
    let response = controller.create_charged(&creation(&["a", "b"], 30), 5);
    assert_eq!(response, (vec![0, 0], 20_000));
}

#[test]
fn validation_is_charged_but_an_invalid_topic_is_not() {
    let mut controller = limited("*", "");
    let mut invalid = creation(&["a"], 1_000);
    invalid.topics[0].replication_factor = 2;
    assert_eq!(controller.create_charged(&invalid, 7), (vec![38], 0));
    let validation = creation(&["a", "b"], 30).with_validate_only(true);
    let response = controller.create_charged(&validation, 7);
    assert_eq!(response, (vec![0, THROTTLED], 5_000));
}

#[test]
fn growing_and_deleting_cost_the_partitions_that_they_change() {
    let cases = [(3, 5, THROTTLED, 5_000), (2, 4, 0, 20_000)];
    for (grow_version, delete_version, code, throttle) in cases {
        let mut controller = limited("*", "*");
        controller.create_charged(&creation(&["a", "b"], 1), 7);
        controller.create_charged(&creation(&["c", "d"], 30), 5);
        controller.now = Duration::from_secs(100);
        let topics = ["a", "b"].map(|topic| {
            let topic = CreatePartitionsTopic::default().with_name(name(topic));
            topic.with_count(31).with_assignments(None)
        });
        let request = CreatePartitionsRequest::default().with_topics(topics.into());
        let response = controller.send(&request, grow_version);
        let codes = response.results.iter().map(|it| it.error_code);
        assert!(codes.eq([0, code]));
        assert_eq!(response.throttle_time_ms, throttle);

        controller.now = Duration::from_secs(200);
        let request = DeleteTopicsRequest::default().with_topic_names(vec![name("c"), name("d")]);
        let response = controller.send(&request, delete_version);
        let codes = response.responses.iter().map(|it| it.error_code);
        assert!(codes.eq([0, code]));
        assert_eq!(response.throttle_time_ms, throttle);
    }
}

#[test]
fn most_specific_quota_applies_and_decides_who_shares_a_bucket() {
    let entities = [
        ("ann", "app"),
        ("ann", "*"),
        ("ann", ""),
        ("*", "app"),
        ("*", "*"),
        ("*", ""),
        ("", "app"),
        ("", "*"),
    ];
    let (mut controller, usage) = (Controller::new(), Usage::new(Duration::ZERO));
    for (position, (user, client_id)) in entities.into_iter().enumerate() {
        set_rate(&mut controller, user, client_id, Some(position + 1));
    }
    let quota = |controller: &Controller, principal: &str, client_id: &str| {
        let meter = usage.meter(principal, Duration::ZERO).of(None, client_id);
        meter.quota(&controller.image)
    };
    for (position, (user, client_id)) in entities.into_iter().enumerate() {
        let (owner, limit) = quota(&controller, "User:ann", "app").unwrap();
        assert_eq!(limit.rate.to_string(), (position + 1).to_string());
        let shares = |principal, client_id| {
            quota(&controller, principal, client_id).is_some_and(|other| other.0 == owner)
        };
        assert_eq!(shares("User:bob", "app"), user.is_empty());
        assert_eq!(shares("User:ann", "other"), client_id.is_empty());
        set_rate(&mut controller, user, client_id, None);
    }
    assert!(quota(&controller, "User:ann", "app").is_none());
}

#[test]
fn forwarded_request_is_charged_to_its_client_and_never_pauses_the_broker() {
    let mut controller = limited("ann", "");
    let envelope = EnvelopeRequest::default()
        .with_request_data(encode(&creation(&["a", "b"], 30), 7))
        .with_request_principal(Some(Bytes::from_static(b"\0\0\x05User\x04ann\0\0")))
        .with_client_host_address(Bytes::from_static(&[127, 0, 0, 1]));
    assert_eq!(controller.pause_after(encode(&envelope, 0)), Duration::ZERO);
    assert_eq!(controller.image.topics().count(), 1);

    let direct = |topic| encode(&creation(&[topic], 30), 5);
    assert_eq!(controller.pause_after(direct("c")), Duration::ZERO);
    set_rate(&mut controller, "ANONYMOUS", "", Some(2));
    assert_eq!(controller.pause_after(direct("d")), Duration::from_secs(5));
}
