//! Turns harms into checks, which also name the cluster and the bytes at risk.

use dmq_api::rest::sizes::{ByteSize, TopicSize};

use super::harm::Harm;
use crate::connect::Connection;
use crate::output::{Format, counted};
use crate::sizes::{OfTopics, Scope};

/// Returns a check for each harm to `topic`, or to any topic if that is `None`.
pub(crate) async fn describe(
    connection: &Connection,
    topic: Option<&str>,
    harms: &[Harm],
) -> Vec<String> {
    let mut at_risk = None;
    if harms.iter().any(|harm| harm.risks_records) {
        let scope = topic.map_or(Scope::AllTopics, Scope::PartitionsOf);
        // A check needs the sizes whatever the output format is.
        let sizes = OfTopics::read(connection, scope, Format::Table).await;
        at_risk = match topic {
            Some(name) => sizes.of(name).and_then(bytes_of_topic),
            None => bytes_of_all(&sizes.all().collect::<Vec<_>>()),
        };
    }
    let cluster = &connection.first.cluster_id;
    let check = |harm| check(cluster, harm, at_risk.as_deref());
    harms.iter().map(check).collect()
}

fn check(cluster: &str, harm: &Harm, at_risk: Option<&str>) -> String {
    let check = format!("in cluster {cluster}, {}", harm.description);
    if harm.risks_records {
        format!("{check}; bytes at risk: {}", at_risk.unwrap_or("unknown"))
    } else {
        check
    }
}

/// A total that leaves out a partition would understate the risk.
fn bytes_of_topic(size: &TopicSize) -> Option<String> {
    let is_complete = size.partition_bytes.iter().all(Option::is_some);
    is_complete.then(|| format!("up to {}", ByteSize::new(size.bytes)))
}

fn bytes_of_all(sizes: &[&TopicSize]) -> Option<String> {
    let total = ByteSize::new(sizes.iter().map(|size| size.bytes).sum());
    let topics = counted(sizes.len(), "topic");
    (!sizes.is_empty()).then(|| format!("up to {total} in {topics} of known size"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::harm;

    #[test]
    fn check_names_the_cluster_and_only_a_complete_size() {
        let (harm, mut size) = (harm::of_deletion("t", 2, 0), TopicSize::default());
        (size.bytes, size.partition_bytes) = (3_000, vec![Some(1_000), Some(2_000)]);
        assert_eq!(
            check("prod", &harm, bytes_of_topic(&size).as_deref()),
            "in cluster prod, deleting topic t (2 partitions) destroys all its records; bytes at \
             risk: up to 3.00 kB"
        );
        let all = bytes_of_all(&[&size, &size]).unwrap();
        assert_eq!(all, "up to 6.00 kB in 2 topics of known size");
        size.partition_bytes.push(None);
        assert_eq!((bytes_of_topic(&size), bytes_of_all(&[])), (None, None));
        assert!(check("prod", &harm, None).ends_with("bytes at risk: unknown"));
    }
}
