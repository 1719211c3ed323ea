//! Describes the parts of an image that a checkpoint cannot carry.

use dmq_metadata::kafka::config_problems;
use dmq_metadata::min_isr::{self, Lowering};
use dmq_metadata::{Image, Policies, Scope, throttle};

/// Names everything that KRaft will not have, or cannot use. Sensitive values are redacted.
pub fn left_behind(image: &Image) -> Vec<String> {
    let mut lines: Vec<String> = config_problems(image).collect();
    let users = image.properties();
    let users = users.filter(|row| matches!(row.scope, Scope::User(_)));
    let users = users.filter(|row| Lowering::of(row).is_none());
    lines.extend(users.map(|row| {
        let (scope, name, value) = (&row.scope, &row.name, &row.value);
        format!("{scope}: {name}={value} is a config of the REST API")
    }));
    lines.extend(moves(image));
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
    lines.extend(image.demoted_brokers().iter().map(|id| {
        format!("the demotion of broker {id} is dropped, so it will lead new partitions")
    }));
    lines.extend(image.quarantines().map(|(id, _)| {
        format!("the quarantine of broker {id} is dropped, so stop that broker if it is still sick")
    }));
    lines.extend(Policies::of(image).all().iter().map(|policy| {
        format!(
            "topic policy {} is dropped, so KRaft will not enforce {policy}",
            policy.pattern
        )
    }));
    let suspended = image.topics().filter(|topic| topic.deletion.is_some());
    lines.extend(suspended.map(|topic| {
        let name = &topic.name;
        if topic.is_deleted() {
            format!(
                "topic {name} is deleted but not purged, so KRaft will get it without leaders and \
                 with unlimited retention; undelete or purge it first, or delete it again"
            )
        } else {
            format!(
                "topic {name} was just undeleted, so KRaft will keep its retention and compaction \
                 suspended; export again in an hour, or set its configs afterwards"
            )
        }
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

/// Describes what the controller would have finished or restored.
fn moves(image: &Image) -> impl Iterator<Item = String> {
    let lowered = min_isr::lowered(image).into_iter();
    let lowered = lowered.filter_map(move |(id, configured)| {
        Some(format!(
            "min.insync.replicas of topic {} is lowered for a reassignment, and KRaft will not \
             restore it; set it to {configured} once that has ended",
            image.topic_by_id(id)?.name
        ))
    });
    let unverified = min_isr::unverified(image).into_iter().map(|topic| {
        let name = &topic.name;
        format!("min.insync.replicas of topic {name} may have been lowered by a move; check it")
    });
    let throttle = throttle::rate(image).map(|rate| {
        format!(
            "moves are throttled to {rate} bytes/s, and KRaft will not remove that; delete \
             *.replication.throttled.* from the topics and brokers once they have ended"
        )
    });
    let jobs = image.jobs().unfinished().map(|job| {
        let (id, pending) = (job.id, job.pending_count());
        format!("move job {id} is dropped, so KRaft will not start its pending moves: {pending}")
    });
    jobs.chain(lowered).chain(unverified).chain(throttle)
}
