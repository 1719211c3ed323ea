//! Tests when the `<name>-controller` Service may route to any node.

use super::fixture::Scene;
use crate::plan::all_forward;

/// Returns a running quorum whose nodes report these controller ports.
fn with_ports(ports: [Option<u16>; 3]) -> Scene {
    let mut scene = Scene::running(3);
    for (member, port) in scene.seen.members.values_mut().zip(ports) {
        member.quorum.controller_port = port;
    }
    scene
}

#[test]
fn service_routes_to_any_node_once_all_support_forwarding() {
    let all = Some(8091);
    for (ports, expected) in [
        ([all, all, all], true),
        ([all, None, all], false),
        ([None, None, None], false),
    ] {
        let scene = with_ports(ports);
        for before in [false, true] {
            let now = all_forward(&scene.seen, before);
            assert_eq!(now, expected, "{ports:?} {before}");
        }
    }
}

#[test]
fn unresponsive_node_does_not_change_routing() {
    let all = Some(8091);
    let scene = with_ports([all, all, all]).silent(1);
    assert!(
        !all_forward(&scene.seen, false),
        "the node may run a release without forwarding"
    );
    assert!(all_forward(&scene.seen, true));
    let scene = scene.silent(0).silent(2);
    assert!(all_forward(&scene.seen, true));
}
