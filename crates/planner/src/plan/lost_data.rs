//! Lost data. A quorum is bootstrapped once. Where a second bootstrap would be needed, the data of the first quorum is gone, and
//! the operator only reports that.

use dmq_crd::names;

use super::view::View;
use crate::desired::{self, FIRST_INCARNATION};
use crate::observed::{CreateOnce, Voter, is_initialized};

/// How the data of an earlier quorum was lost, if it was: no member has a configuration, and either there was a quorum before, or
/// a data directory is not the one in `<name>-voters-1`.
pub(super) fn find(view: &View<'_>) -> Option<String> {
    let observed = view.observed;
    if observed.leader.is_some()
        || observed.members.is_empty()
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
            "{} came up with another data directory than ConfigMap {} says, and no member has a configuration",
            others.join(", "),
            names::voters(view.name())
        );
        return (!others.is_empty()).then(|| advice(view, &what));
    }
    let what = if view.had_leader() {
        "although this quorum had a controller before"
    } else if is_of_earlier_object(view) {
        "and its identity is from an earlier object of this name, whose quorum may have had a controller"
    } else if began_with_data(view) {
        "and this quorum began with the data of an earlier one"
    } else {
        return None;
    };
    // A member that does not answer may still have all data.
    view.all_answer()
        .then(|| advice(view, &format!("every member is empty, {what}")))
}

/// The identity was written for an earlier object, and no voters are written down. Either the earlier quorum never had voters, or
/// their ConfigMap is lost. Nothing tells the two cases apart, so the data counts as lost (DESIGN 6.1).
fn is_of_earlier_object(view: &View<'_>) -> bool {
    let observed = view.observed;
    matches!((&observed.identity, &observed.voters), (CreateOnce::Set(identity), CreateOnce::Absent)
        if identity.cluster_uid != observed.cluster.object_uid())
}

/// A backup was restored before the identity was written, so its first member was never empty.
fn began_with_data(view: &View<'_>) -> bool {
    matches!(&view.observed.identity, CreateOnce::Set(identity) if identity.incarnation != FIRST_INCARNATION)
}

/// The node answers with another directory than the voter of its id has.
fn has_other_directory(view: &View<'_>, ordinal: i32, voters: &[Voter]) -> bool {
    let id = names::node_id(ordinal);
    let voter = voters.iter().find(|voter| voter.id == id);
    let member = view.member(ordinal);
    voter
        .zip(member)
        .is_some_and(|(voter, member)| voter.directory_id != member.quorum.directory_id)
}

fn advice(view: &View<'_>, what: &str) -> String {
    format!(
        "{what}. The operator never initializes a quorum twice. Bring the volumes back. To begin with an empty quorum instead, \
         delete this object, run this command, which deletes its volumes, and create the object again:\n{}",
        desired::forgetting(view.observed.cluster.in_namespace(), view.name()),
    )
}
