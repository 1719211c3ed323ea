//! Decides whether the `<name>-controller` Service may route clients to any node.

use super::voters::replicas;
use crate::observed::Observed;

/// Whether every node forwards requests to the controller.
///
/// `before` is true if the Service already relies on forwarding. In that case an unresponsive node
/// is ignored, because Kubernetes does not route to a node that is down; only a node that responds
/// without the controller port changes the result.
pub fn all_forward(observed: &Observed, before: bool) -> bool {
    let port = Some(observed.cluster.spec.service.controller_port());
    let mut members = observed.members.values();
    let no_member_lacks_the_port = members.all(|member| member.quorum.controller_port == port);
    let all_respond =
        (0..replicas(observed)).all(|ordinal| observed.members.contains_key(&ordinal));
    no_member_lacks_the_port && (before || all_respond)
}
