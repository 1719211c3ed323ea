//! Tests how the controller registers members, and how the API reports them.

use dmq_metadata::{Command, DirectoryId, FeatureLevel, MemberId};
use dmq_raft::Configuration;
use dmq_replica::ReportRow;
use dmq_runtime::controller::registration;
use dmq_runtime::handle::Member as _;
use serde_json::json;

use super::fake::{TestServer, member};

fn row(id: u32, level: u32) -> ReportRow {
    ReportRow {
        member: member(id),
        hashes: Vec::new(),
        features: (FeatureLevel::ZERO, FeatureLevel(level)),
        projection_healthy: true,
        log_blocked: false,
        holds_back: false,
        alarms: Vec::new(),
        budgets: Vec::new(),
    }
}

/// Commits pending registration changes. Returns each affected node and whether it is now
/// registered.
fn register(server: &TestServer) -> Vec<(u32, bool)> {
    let due = registration::due(&server.status.borrow(), &server.member.view().image);
    for command in &due {
        server
            .member
            .commit(Command::RegisterController(command.clone()));
    }
    let done = due
        .iter()
        .map(|due| (due.node_id.0, due.registration.is_some()));
    done.collect()
}

#[tokio::test]
async fn member_is_registered_again_only_when_its_report_changes() {
    let server = TestServer::new();
    server.publish(|status| status.rows = vec![row(1, 10), row(2, 10)]);
    assert_eq!(register(&server), [(1, true), (2, true)]);
    assert_eq!(register(&server), []);
    server.publish(|status| status.rows = vec![row(1, 10), row(2, 11), row(3, 10)]);
    server.publish(|status| (status.peers[1].silent_ticks, status.peers[1].matched.0) = (0, 42));
    let shown = server.get("/quorum").await.json();
    let are_registered = [0, 1, 2].map(|row| shown["nodes"][row]["registered"].as_bool());
    assert_eq!(are_registered, [true, false, false].map(Some));
    assert_eq!(register(&server), [(2, true), (3, true)]);

    // This report from node 2 is stale: it is from an earlier term, before the registration.
    server.publish(|status| (status.rows[1], status.peers[0].matched.0) = (row(2, 10), 0));
    assert_eq!(register(&server), []);

    // A restarted controller has no reports from other members yet.
    server.publish(|status| status.rows.truncate(1));
    assert_eq!(register(&server), []);
    assert_eq!(
        server.get("/quorum").await.json()["nodes"][1],
        json!({"id": 2, "directoryId": member(2).directory.0, "url": "http://localhost:8081", "supportedMin": 10, "supportedMax": 11, "registered": true})
    );

    // Node 3 has left, and node 2 has a new disk.
    let directory = DirectoryId::from_u128(99);
    let voters = [
        member(1),
        MemberId {
            directory,
            ..member(2)
        },
    ];
    server.publish(|status| status.configuration.1 = Configuration::of_voters(voters).into());
    assert_eq!(server.get("/quorum").await.json()["nodes"].get(1), None);
    assert_eq!(register(&server), [(2, false), (3, false)]);
    for path in ["/changes?from=2", "/snapshot"] {
        let got = server.get(path).await;
        assert!(
            got.status == 200 && !got.text.contains("controllers/"),
            "{got:?}"
        );
    }
}

#[tokio::test]
async fn voter_without_an_address_is_counted_in_metrics() {
    let server = TestServer::new();
    for count in [0, 1] {
        let line = format!("dmq_raft_number_unknown_voter_connections {count}\n");
        assert!(server.get("//metrics").await.text.contains(&line), "{line}");
        server.publish(|status| status.contacts.entry(member(3)).or_default().peer_address = None);
    }
}
