//! Whether the Service `<name>-controller` may lead clients to any node.

use super::voters::replicas;
use crate::observed::Observed;

/// Whether every node forwards requests to the controller. `before`: the Service relies on that already. Then a silent node
/// changes nothing, because Kubernetes does not lead clients to a node that is down. Only a node that answers without the port
/// does.
pub fn all_forward(observed: &Observed, before: bool) -> bool {
    let port = Some(observed.cluster.spec.service.controller_port());
    let mut members = observed.members.values();
    let no_member_lacks_the_port = members.all(|member| member.quorum.controller_port == port);
    let all_answer = (0..replicas(observed)).all(|ordinal| observed.members.contains_key(&ordinal));
    no_member_lacks_the_port && (before || all_answer)
}
