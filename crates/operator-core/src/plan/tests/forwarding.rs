//! Tests when the `<name>-controller` Service may route to any node.

use super::fixture::Fixture;
use crate::plan::all_forward;

/// Returns a running quorum whose nodes report these controller ports.
fn with_ports(ports: [Option<u16>; 3]) -> Fixture {
    let mut fixture = Fixture::running(3);
    for (member, port) in fixture.observed.members.values_mut().zip(ports) {
        member.quorum.controller_port = port;
    }
    fixture
}

#[test]
fn service_routes_to_any_node_once_all_support_forwarding() {
    let all = Some(8091);
    for (ports, expected) in [
        ([all, all, all], true),
        ([all, None, all], false),
        ([None, None, None], false),
    ] {
        let fixture = with_ports(ports);
        for before in [false, true] {
            let now = all_forward(&fixture.observed, before);
            assert_eq!(now, expected, "{ports:?} {before}");
        }
    }
}

#[test]
fn unresponsive_node_does_not_change_routing() {
    let all = Some(8091);
    let fixture = with_ports([all, all, all]).silent(1);
    assert!(
        !all_forward(&fixture.observed, false),
        "the node may run a release without forwarding"
    );
    assert!(all_forward(&fixture.observed, true));
    let fixture = fixture.silent(0).silent(2);
    assert!(all_forward(&fixture.observed, true));
}
