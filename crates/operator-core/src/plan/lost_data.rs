//! Detects total data loss. A quorum is bootstrapped only once. If a second bootstrap would be
//! needed, the original data is gone, and the operator reports this without acting on it.

use dmq_crd::names;

use super::view::View;
use crate::desired::{self, FIRST_INCARNATION};
use crate::observed::{CreateOnce, Voter, is_initialized};

/// Returns a message if the quorum's data was lost: no member has a Raft configuration, and either
/// a quorum existed before or a directory ID differs from the one in `<name>-voters-1`.
pub(super) fn find(view: &View<'_>) -> Option<String> {
    let observed = view.observed;
    // An unresponsive member may still have all the data. There is a pod for every volume that
    // may hold some; see `voters::replicas`.
    if observed.leader.is_some()
        || observed.members.is_empty()
        || !view.all_respond()
        || observed.members.values().any(is_initialized)
    {
        return None;
    }
    if !view.had_leader()
        && let CreateOnce::Set(voters) = &observed.voters
    {
        let others: Vec<String> = view
            .ordinals()
            .filter(|ordinal| has_other_directory(view, *ordinal, voters))
            .map(|ordinal| view.pod_name(ordinal))
            .collect();
        let what = format!(
            "the data directory of {} does not match ConfigMap {}, and no member is initialised",
            others.join(", "),
            names::voters(view.name())
        );
        return (!others.is_empty()).then(|| advice(view, &what));
    }
    let what = if view.had_leader() {
        "but this quorum previously had a controller"
    } else if is_of_earlier_object(view) {
        "but the cluster ID was recorded for an earlier resource with this name, whose quorum \
         may have held data"
    } else if began_with_data(view) {
        "but this quorum was created from the data of an earlier one"
    } else {
        return None;
    };
    Some(advice(view, &format!("all members are empty, {what}")))
}

/// Whether the identity was created for an earlier custom resource and no voters are recorded.
/// Either that quorum never had voters or their ConfigMap was lost. The two cases are
/// indistinguishable, so the data is treated as lost.
fn is_of_earlier_object(view: &View<'_>) -> bool {
    view.observed.is_recreated() && view.observed.voters == CreateOnce::Absent
}

/// Whether the quorum started from existing data, such as a restored backup, in which case its
/// first member was never empty.
fn began_with_data(view: &View<'_>) -> bool {
    matches!(&view.observed.identity, CreateOnce::Set(identity) if identity.incarnation != FIRST_INCARNATION)
}

/// Whether the node reports a different directory ID from the voter with the same node ID.
fn has_other_directory(view: &View<'_>, ordinal: i32, voters: &[Voter]) -> bool {
    let id = names::node_id(ordinal);
    let voter = voters.iter().find(|voter| voter.id == id);
    let member = view.member(ordinal);
    voter
        .zip(member)
        .is_some_and(|(voter, member)| voter.directory_id != member.quorum.directory_id)
}

fn advice(view: &View<'_>, what: &str) -> String {
    let (namespace, name) = (view.observed.cluster.in_namespace(), view.name());
    let backup = view.observed.newest_backup.as_ref();
    let cleanup = desired::cleanup_command(namespace, name);
    if view.spec().kafka.is_none() {
        let backup = backup.map(|it| format!(", or the newest backup, DmqMetadataBackup {it}"));
        return format!(
            "{what}. The operator never initialises a quorum twice. Restore the volumes{}. To \
             start with an empty quorum instead, delete this resource, delete its volumes with \
             the following command, and recreate the resource:\n{cleanup}",
            backup.unwrap_or_default()
        );
    }
    let backup = backup.map_or_else(
        || "No completed backup was found, so the settings that brokers lack are reset".to_owned(),
        |it| {
            format!(
                "The newest backup is DmqMetadataBackup {it}; pass its file with --backup for the \
                 settings that brokers lack. Restoring it alone can lose records"
            )
        },
    );
    format!(
        "{what}. The Kafka brokers have a copy of the metadata, so leave them running, and rebuild \
         the quorum with `kubectl dmq kafka rebuild -n {namespace} -q {name}`. {backup}. Do not \
         start with an empty quorum while spec.kafka is set: brokers that followed it would drop \
         every topic"
    )
}
