//! Tests peer authentication with mutual TLS. Messages from rejected peers must never reach the
//! Raft core.

use std::fs;
use std::time::Duration;

use dmq_raft::NodeId;
use rcgen::{KeyPair, date_time_ymd};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::config::Reloads;
use crate::net::tls::fixture::{Files, authority, certificate};
use crate::peer::PeerTls;
use crate::peer::connect::{Target, dial};
use crate::peer::connection_log::LinkError;
use crate::peer::inbound::tests::local_peer;
use crate::peer::proto;
use crate::peer::tests::{Callee, LIMIT, batch, first, heartbeat, open_stream};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

impl Files {
    fn load(&self, id: u32, is_required: bool) -> Result<PeerTls, String> {
        let own = local_peer(id).identity;
        PeerTls::new(Some(&self.config(is_required)), &own).map_err(|error| error.to_string())
    }

    fn required(&self, id: u32) -> PeerTls {
        self.load(id, true).unwrap()
    }

    fn permissive(&self, id: u32) -> PeerTls {
        self.load(id, false).unwrap()
    }
}

fn target(callee: &Callee, tls: &PeerTls) -> Target {
    Target {
        node: NodeId(1),
        address: callee.address.to_string(),
        tls: tls.clone(),
    }
}

/// Opens a stream as node 2 and sends one heartbeat.
async fn call(callee: &Callee, tls: &PeerTls) -> Result<(), LinkError> {
    let mut client = dial(&target(callee, tls)).await?;
    let first = proto::PeerFrame {
        address: first().address,
        ..batch(heartbeat(1))
    };
    open_stream(&mut client, first).await
}

#[tokio::test]
async fn members_with_certificates_exchange_messages() {
    let ours = authority("ours");
    let (one, two) = (Files::of(1, &ours), Files::of(2, &ours));
    let callee = Callee::start(one.required(1));
    call(&callee, &two.required(2)).await.unwrap();
    assert_eq!(callee.received(1).await, [heartbeat(1)]);
}

#[tokio::test]
async fn expired_not_yet_valid_or_untrusted_client_certificate_is_rejected() {
    let (ours, theirs) = (authority("ours"), authority("theirs"));
    let good = "dmq://dmq/node/2";
    let mut expired = certificate(&[good]);
    expired.not_after = date_time_ymd(2020, 1, 1);
    let mut early = certificate(&[good]);
    early.not_before = date_time_ymd(3000, 1, 1);
    let one = Files::of(1, &ours);
    let callee = Callee::start(one.required(1));
    for (files, named) in [
        (Files::new(&expired, &ours, &[&ours]), "expired"),
        (Files::new(&early, &ours, &[&ours]), "not yet valid"),
        (
            Files::new(&certificate(&[good]), &theirs, &[&ours]),
            "untrusted CA",
        ),
    ] {
        let rejected = call(&callee, &files.required(2)).await;
        assert!(rejected.is_err(), "{named}");
    }
    callee.received(0).await;
}

/// The client's certificate is valid, but the server's is not.
#[tokio::test]
async fn untrusted_or_mismatched_server_certificate_is_rejected() {
    let (ours, theirs) = (authority("ours"), authority("theirs"));
    let two = Files::of(2, &ours).required(2);
    let untrusted = Files::new(&certificate(&["dmq://dmq/node/1"]), &theirs, &[&ours]);
    for (tls, words) in [
        (untrusted.required(1), "UnknownIssuer"),
        (
            Files::of(3, &ours).required(3),
            "for node 3, not for node 1",
        ),
    ] {
        let rejected = call(&Callee::start(tls), &two)
            .await
            .unwrap_err()
            .to_string();
        assert!(rejected.contains(words), "{rejected}");
    }
}

/// Node 3 has a valid certificate but claims to be node 2.
#[tokio::test]
async fn peer_cannot_impersonate_another_node() {
    let ours = authority("ours");
    let callee = Callee::start(Files::of(1, &ours).required(1));
    let rejected = call(&callee, &Files::of(3, &ours).required(3))
        .await
        .unwrap_err();
    let rejected = rejected.to_string();
    assert!(
        rejected.contains("for node 3, not for node 2"),
        "{rejected}"
    );
    callee.received(0).await;
}

#[tokio::test]
async fn tls_modes_interoperate_except_required_with_disabled() {
    let ours = authority("ours");
    let (one, two) = (Files::of(1, &ours), Files::of(2, &ours));
    let plain = PeerTls::default();
    for (called, caller, words) in [
        (plain.clone(), plain.clone(), None),
        (plain.clone(), two.permissive(2), None),
        (one.permissive(1), plain.clone(), None),
        (one.permissive(1), two.permissive(2), None),
        (one.permissive(1), two.required(2), None),
        (one.required(1), two.permissive(2), None),
        (
            one.required(1),
            plain.clone(),
            Some("peer connections require TLS"),
        ),
        (plain, two.required(2), Some("does not use TLS")),
    ] {
        let callee = Callee::start(called);
        let result = call(&callee, &caller)
            .await
            .map_err(|error| error.to_string());
        match words {
            None => result.unwrap(),
            Some(words) => assert!(result.clone().unwrap_err().contains(words), "{result:?}"),
        }
        callee.received(words.map_or(1, |_| 0)).await;
    }
}

/// A permissive node falls back to plaintext only if the peer does not use TLS at all.
#[tokio::test]
async fn permissive_mode_still_rejects_invalid_certificates() {
    let (ours, theirs) = (authority("ours"), authority("theirs"));
    let callee = Callee::start(Files::of(1, &theirs).permissive(1));
    let rejected = call(&callee, &Files::of(2, &ours).permissive(2)).await;
    assert!(matches!(rejected, Err(LinkError::Tls(_))), "{rejected:?}");
}

#[tokio::test]
async fn reloaded_files_apply_only_to_new_connections() {
    let (old, new) = (authority("old"), authority("new"));
    let (one, two) = (Files::of(1, &old), Files::of(2, &old));
    let tls = one.required(1);
    let callee = Callee::start(tls.clone());
    let following = tokio::spawn(tls.follow(Reloads::default()));
    let caller = two.required(2);
    let mut open = dial(&target(&callee, &caller)).await.unwrap();

    // A partial update is never applied: this key does not match the certificate.
    one.write("key", &KeyPair::generate().unwrap().serialize_pem());
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    call(&callee, &caller).await.unwrap();
    // Trust only the new CA, which invalidates the client's old certificate.
    one.renew(&certificate(&["dmq://dmq/node/1"]), &old);
    one.trust(&[&new]);
    wait_for_rejection(&callee, &caller).await;
    open.hello(local_peer(2).hello(NodeId(1))).await.unwrap();
    two.renew(&certificate(&["dmq://dmq/node/2"]), &new);
    call(&callee, &two.required(2)).await.unwrap();
    following.abort();
}

async fn wait_for_rejection(callee: &Callee, caller: &PeerTls) {
    for _ in 0..400 {
        if call(callee, caller).await.is_err() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the old CA is still trusted");
}

#[test]
fn pem_files_may_have_a_bom_or_crlf_and_errors_name_the_invalid_file() {
    let ours = authority("ours");
    let files = Files::of(1, &ours);
    let text = fs::read_to_string(files.0.path().join("certificate")).unwrap();
    files.write(
        "certificate",
        &format!("\u{feff}{}", text.replace('\n', "\r\n")),
    );
    files.load(1, true).unwrap();

    let certificate_file = "`tls.peers.certificate-file`";
    let other_cluster = certificate(&["dmq://other/node/1"]);
    let named = |files: Files, setting: &str, words: &str| {
        let error = files.load(1, true).err().unwrap();
        assert!(error.contains(setting) && error.contains(words), "{error}");
    };
    named(
        Files::new(&other_cluster, &ours, &[&ours]),
        certificate_file,
        "must have the URI dmq://dmq/node/<node id>; names found: dmq://other/node/1",
    );
    named(
        Files::of(2, &ours),
        certificate_file,
        "for node 2, not for node 1",
    );
    let broken = |file: &str, text: &str| {
        let files = Files::of(1, &ours);
        files.write(file, text);
        files
    };
    named(
        broken("certificate", ""),
        certificate_file,
        "no certificate",
    );
    named(
        broken("authorities", "-----BEGIN CERTIFICATE-----\n"),
        "`tls.peers.ca-file`",
        "malformed PEM section",
    );
    named(
        broken(
            "key",
            "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAA==\n-----END ENCRYPTED PRIVATE KEY-----",
        ),
        "`tls.peers.key-file`",
        "no unencrypted private key",
    );
    named(
        broken("key", &KeyPair::generate().unwrap().serialize_pem()),
        "`tls.peers.key-file`",
        "with the certificate",
    );
    named(broken("key", "ab\0"), "`tls.peers.key-file`", "binary");
    let lost = Files::of(1, &ours);
    fs::remove_file(lost.0.path().join("key")).unwrap();
    named(lost, "`tls.peers.key-file`", "No such file");
}

/// A client that does not speak the peer protocol is disconnected instead of left hanging.
#[tokio::test]
async fn clients_using_other_protocols_are_disconnected() {
    let ours = authority("ours");
    let callee = Callee::start(Files::of(1, &ours).required(1));
    for sent in [
        &b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"[..],
        b"\x16\x03\x01\x00\x05hello",
    ] {
        let mut socket = TcpStream::connect(callee.address).await.unwrap();
        socket.write_all(sent).await.unwrap();
        let mut response = Vec::new();
        let end = tokio::time::timeout(Duration::from_secs(10), socket.read_to_end(&mut response));
        drop(end.await.expect("the server should close the connection"));
    }
    callee.received(0).await;
}

/// Members can still connect while unauthenticated clients hold every slot available to them.
#[tokio::test]
async fn unauthenticated_clients_cannot_crowd_out_members() {
    let ours = authority("ours");
    let callee = Callee::small(Files::of(1, &ours).required(1));
    let mut clients = Vec::new();
    for words in [&b"PRI * HTTP/2"[..], b"GET / HT", b"\x16\x03\x01", b""] {
        for _ in 0..2 * LIMIT {
            let mut untrusted = TcpStream::connect(callee.address).await.unwrap();
            drop(untrusted.write_all(words).await);
            clients.push(untrusted);
        }
    }
    call(&callee, &Files::of(2, &ours).required(2))
        .await
        .unwrap();
    assert_eq!(callee.received(1).await, [heartbeat(1)]);
}

/// Connections that have made a call are never evicted.
#[tokio::test]
async fn grpc_connections_are_limited() {
    let callee = Callee::small(PeerTls::default());
    let mut open = Vec::new();
    for _ in 0..LIMIT {
        let mut client = dial(&target(&callee, &PeerTls::default())).await.unwrap();
        client.hello(local_peer(2).hello(NodeId(1))).await.unwrap();
        open.push(client);
    }
    let mut caller = TcpStream::connect(callee.address).await.unwrap();
    caller.write_all(PREFACE).await.unwrap();
    assert!(caller.read_u8().await.is_err());
}

#[tokio::test]
async fn connections_that_send_no_request_are_evicted_to_admit_a_peer() {
    let callee = Callee::small(PeerTls::default());
    let mut stalled = Vec::new();
    for _ in 0..LIMIT {
        let mut caller = TcpStream::connect(callee.address).await.unwrap();
        caller.write_all(&PREFACE[..1]).await.unwrap();
        // The server sends its HTTP/2 SETTINGS frame once the connection has a slot.
        caller.read_u8().await.unwrap();
        stalled.push(caller);
    }
    let mut client = dial(&target(&callee, &PeerTls::default())).await.unwrap();
    client.hello(local_peer(2).hello(NodeId(1))).await.unwrap();
    let mut rest = Vec::new();
    let closed = tokio::time::timeout(Duration::from_secs(20), stalled[0].read_to_end(&mut rest));
    drop(
        closed
            .await
            .expect("the oldest connection should be closed"),
    );
}
