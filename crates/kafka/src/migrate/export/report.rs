//! Describes the parts of an image that a checkpoint cannot carry.

use dmq_metadata::kafka::{config_problems, property_value};
use dmq_metadata::min_isr::{self, Lowering};
use dmq_metadata::{Image, ListenerName, Scope};

use super::Controller;

const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Returns the lines that the `controller.properties` of every controller needs.
pub fn controller_settings(
    image: &Image,
    listener: &ListenerName,
    controllers: &[Controller],
) -> Vec<String> {
    let addresses: Vec<String> = controllers.iter().map(Controller::address).collect();
    let addresses = addresses.join(",");
    let mut lines = vec![
        "process.roles=controller".to_owned(),
        format!("controller.listener.names={listener}"),
        format!("controller.quorum.bootstrap.servers={addresses}"),
    ];
    if image.has_acls() {
        lines.push(format!("authorizer.class.name={AUTHORIZER}"));
    }
    // A config that is withheld although it is valid is one that only the controller uses. KRaft
    // reads those from its file.
    let problems: Vec<String> = config_problems(image).collect();
    for row in image.configs_in(&Scope::Broker(None)) {
        let subject = format!("{}: {} ", row.scope, row.name);
        if property_value(row).is_none() && !problems.iter().any(|it| it.starts_with(&subject)) {
            lines.push(format!("{}={}", row.name, row.value));
        }
    }
    lines
}

/// Names everything that KRaft will not have, or cannot use. Sensitive values are redacted.
pub fn left_behind(image: &Image) -> Vec<String> {
    let mut lines: Vec<String> = config_problems(image).collect();
    let users = image.properties();
    let users = users.filter(|row| matches!(row.scope, Scope::User(_)));
    lines.extend(users.map(|row| {
        if let Some(lowering) = Lowering::of(row)
            && let Some(topic) = image.topic_by_id(lowering.topic)
        {
            return format!(
                "min.insync.replicas of topic {} is lowered for a reassignment, and KRaft will not \
                 restore it; set it to {} once that has ended",
                topic.name,
                min_isr::configured(image, topic, Some(&lowering))
            );
        }
        let (scope, name, value) = (&row.scope, &row.name, &row.value);
        format!("{scope}: {name}={value} is a config of the REST API")
    }));
    let over_rest = image.brokers().filter(|broker| broker.kafka.is_none());
    lines.extend(over_rest.map(|broker| {
        format!(
            "broker {} registered over REST, so KRaft will fence it; move its replicas, and \
             remove it with `kafka-cluster.sh unregister`",
            broker.id
        )
    }));
    lines.extend(image.cordoned_brokers().iter().map(|id| {
        format!("the cordon of broker {id} is dropped, so KRaft will place new replicas on it")
    }));
    let groups = image.groups().count();
    if groups > 0 {
        lines.push(format!(
            "consumer groups of the REST API: {groups} (Kafka's groups are stored on the brokers)"
        ));
    }
    lines.extend(image.flags().map(|flag| format!("feature flag {flag}")));
    lines
}
