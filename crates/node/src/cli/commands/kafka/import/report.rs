//! The text that `kafka import` prints. It never includes a sensitive value.

use std::collections::BTreeSet;
use std::path::Path;

use dmq_import::{Directory, list};
use dmq_kafka::client::{advice, discovery};
use dmq_kafka::migrate::import::Position;
use dmq_metadata::{BrokerId, ClusterId, Image, MIN_INSYNC_REPLICAS, Scope};

/// The node IDs that a quorum usually has.
const NODES: std::ops::RangeInclusive<u32> = 1..=7;

/// Says which directory is used, and warns if another one might have more.
pub(super) fn origin(
    source: &Directory,
    position: Position,
    all: &[Directory],
    voters: &BTreeSet<u32>,
) -> String {
    let mut lines = vec![format!(
        "{}: cluster {}, node {}, up to offset {} in epoch {}",
        source.root.display(),
        source.meta.cluster_id,
        source.meta.node_id,
        position.end_offset,
        position.epoch
    )];
    if all.len() > 1 {
        let count = all.len();
        lines.push(format!(
            "  this is the most up to date of {count} directories"
        ));
    }
    let given: BTreeSet<u32> = all.iter().map(|it| it.meta.node_id).collect();
    let risk = "changes that only the others have would be lost, and brokers that have seen them \
                would be held";
    if voters.is_empty() {
        lines.push(format!(
            "warning: the voters are unknown, so make sure that you gave the directories of a \
             majority; {risk}"
        ));
    } else if voters.intersection(&given).count() * 2 <= voters.len() {
        lines.push(format!(
            "warning: the directories are not from a majority of the voters ({}); {risk}",
            list(voters)
        ));
    }
    lines.join("\n")
}

/// Warns about what the directory cannot tell, because it is in the controllers' files.
pub(super) fn without_properties(image: &Image, voters: &BTreeSet<u32>) -> String {
    let mut lines = vec![
        "warning: without --properties, the controllers' own settings are not imported, such as \
         num.partitions, default.replication.factor, delete.topic.enable, TLS, SASL and \
         super.users; pass a controller's controller.properties"
            .to_owned(),
    ];
    let matching = voters.first().map(|first| i64::from(*first) - 1);
    let is_combined = voters
        .iter()
        .any(|id| image.broker(BrokerId(*id)).is_some());
    let can_match = |matching: &i64| *matching != i64::from(image.kafka_id_base()) && !is_combined;
    if let Some(matching) = matching.filter(can_match) {
        lines.push(format!(
            "  controller.quorum.voters also lists IDs ({}); if brokers use it, import with \
             --node-id-base={matching} so that they match",
            list(voters)
        ));
    }
    lines.join("\n")
}

/// Lists what depends on the brokers' files.
pub(super) fn reminders(image: &Image, voters: &BTreeSet<u32>) -> String {
    let minimum = image.setting(&Scope::Broker(None), MIN_INSYNC_REPLICAS);
    let mut lines = vec![format!(
        "set min.insync.replicas={} in every broker's file too, because a broker that rejects a \
         dynamic config falls back to its file, and a lower value can lose records",
        minimum.unwrap_or_default()
    )];
    if image.has_acls() {
        lines.push(
            "warning: the cluster has ACLs, so the nodes will enforce them; make sure that the \
             brokers are super users, or have ClusterAction"
                .to_owned(),
        );
    }
    lines.extend(connection(image));
    let base = image.kafka_id_base();
    lines.push(format!(
        "node N will have the Kafka ID {base} + N. Running brokers find the nodes only at the \
         addresses in their controller.quorum.bootstrap.servers or controller.quorum.voters"
    ));
    let is_broker = |id: &u32| image.broker(BrokerId(*id)).is_some();
    let taken = list(NODES.filter(|node| is_broker(&node.saturating_add_signed(base))));
    if !taken.is_empty() {
        lines.push(format!(
            "warning: these node IDs cannot be used, because brokers have their Kafka IDs: {taken}"
        ));
    }
    let combined = list(voters.iter().copied().filter(is_broker));
    if !combined.is_empty() {
        lines.push(format!(
            "warning: these controllers are also brokers, and must be started again with \
             process.roles=broker: {combined}"
        ));
    }
    lines.join("\n")
}

/// Describes the controller's connection to the brokers, which KRaft does not have.
fn connection(image: &Image) -> Option<String> {
    let purpose = "to elect the longest log after a power cut and to detect stalled replication";
    if let Some(listener) = discovery::any_listener(image, true) {
        let condition = match listener.security_protocol.as_str() {
            "SSL" => " if the nodes have `tls.kafka.ca-file`",
            _ => "",
        };
        return Some(format!(
            "the controller will connect to the brokers' listener {}{condition}, {purpose}. Let the \
             nodes reach it, and run `dmqctl check` after the move",
            listener.name
        ));
    }
    let steps = advice::setup_steps(image).join("\n  ");
    (!steps.is_empty()).then(|| {
        format!("warning: the controller needs a login on the brokers, {purpose}. After the move:\n  {steps}")
    })
}

pub(super) fn next_steps(output: &Path, cluster: &ClusterId) -> String {
    let output = output.display();
    format!(
        "next: keep the KRaft controllers stopped, and keep this file private, because it has \
         credentials\n  \
         1. on every node, with `dmq.kraft.cluster.id` set to {cluster}: dmq-metadata restore \
         --config FILE --node-id N --all-nodes {output}\n     \
         on Kubernetes, name the file in spec.bootstrap.restoreFrom instead\n  \
         2. start the nodes with `kafka.port` set: dmq-metadata serve --config FILE\n  \
         3. once `dmqctl kafka status` lists no broker as held or unchecked: dmqctl kafka \
         confirm-recovery --force-cluster-id={cluster}\n  \
         4. take a backup of the quorum, and delete this file; if it is restored again, the \
         brokers are held"
    )
}
