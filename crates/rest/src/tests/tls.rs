//! Tests TLS and client certificate authentication on the HTTP ports, over real connections.

#[path = "../../../runtime/src/net/tls/fixture.rs"]
#[allow(dead_code, reason = "the tests of the peer port use the rest")]
mod fixture;

use std::time::{Duration, Instant, SystemTime};

use dmq_api::crypto;
use dmq_api::rest::header::{FORWARDED_BY, FORWARDED_FOR};
use dmq_api::rest::security::fingerprint;
use dmq_metadata::{ClusterId, Incarnation};
use dmq_runtime::accounts::Accounts;
use dmq_runtime::config::{Reloads, TlsConfig, TlsFile, TlsFiles};
use dmq_runtime::identity::NodeIdentity;
use dmq_runtime::tls::HttpTls;
use rcgen::date_time_ymd;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, SupportedProtocolVersion};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;

use self::fixture::{Authority, Files, authority, certificate};
use super::controller_port::follows;
use super::events::served_as;
use super::eviction::MANY_SOCKETS;
use super::fake::{TestServer, http, member, request_with};
use crate::Surface;

const TOPICS: &str = "/api/v1/metadata/topics";
const QUORUM: &str = "/api/v1/metadata/quorum";
const NODE: [&str; 2] = ["127.0.0.1", "dmq://dmq/node/1"];
const ACCOUNTS: &str = "accounts:
- {name: shop, role: writer, certificates: [shop.example]}
- {name: board, role: reader, certificates: ['spiffe://example/board']}";

/// A listening port, with its `http://` and `https://` URLs.
struct Endpoint {
    server: TestServer,
    plain: String,
    secure: String,
    _stop: watch::Sender<bool>,
}

fn files(names: &[&str], by: &Authority) -> Files {
    Files::new(&certificate(names), by, &[by])
}

fn identity() -> NodeIdentity {
    NodeIdentity {
        cluster: ClusterId::parse("dmq").unwrap(),
        incarnation: Incarnation::FIRST,
        member: member(1),
    }
}

/// Creates a server, with TLS disabled if `is_required` is `None`. Loads accounts if `files`
/// contains an accounts file.
fn server(files: &Files, is_required: Option<bool>, peers: &[&str]) -> TestServer {
    let config = is_required.map(|is_required| files.config(is_required));
    let accounts = Some(files.0.path().join("accounts")).filter(|file| file.exists());
    TestServer::with_settings(peers, |settings| {
        settings.tls.server = HttpTls::server(config.as_ref(), &identity()).unwrap();
        settings.accounts = Accounts::load(accounts.as_deref()).unwrap();
        settings.forwarding.election = Duration::ZERO;
    })
}

async fn serve(server: TestServer, surface: Surface) -> Endpoint {
    let (plain, stop) = served_as(&server, surface).await;
    Endpoint {
        server,
        secure: plain.replace("http:", "https:"),
        plain,
        _stop: stop,
    }
}

/// Serves the controller port of a node that follows `controller`.
async fn follower(files: &Files, is_required: Option<bool>, controller: &Endpoint) -> Endpoint {
    let server = server(files, is_required, &[&controller.plain]);
    follows(&server, Some(2));
    serve(server, Surface::Controller).await
}

/// Builds a client that trusts the CAs in `files`, and optionally presents the certificate.
fn client_of(
    files: &Files,
    presents_cert: bool,
    version: &'static SupportedProtocolVersion,
) -> reqwest::Client {
    let files = files.config(true).files;
    let material = files.material(&files.read().unwrap()).unwrap();
    let tls = ClientConfig::builder_with_provider(crypto::provider())
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(material.authorities);
    let tls = if presents_cert {
        tls.with_client_auth_cert(material.chain, material.key)
            .unwrap()
    } else {
        tls.with_no_client_auth()
    };
    dmq_api::client::http_builder()
        .tls_backend_preconfigured(tls)
        .build()
        .unwrap()
}

fn anonymous(files: &Files) -> reqwest::Client {
    client_of(files, false, &TLS13)
}

fn with_client_cert(files: &Files) -> reqwest::Client {
    client_of(files, true, &TLS13)
}

/// Sends the request and returns the status and body. The status is 0 if the request fails.
async fn response(request: reqwest::RequestBuilder) -> (u16, String) {
    match request.send().await {
        Ok(response) => (response.status().as_u16(), response.text().await.unwrap()),
        Err(error) => (0, format!("{error:?}")),
    }
}

async fn get(client: &reqwest::Client, base: &str, path: &str) -> (u16, String) {
    response(client.get(format!("{base}{path}"))).await
}

#[tokio::test]
async fn tls_modes_are_enforced_for_tls_1_2_and_1_3() {
    let node = files(&NODE, &authority("ours"));
    for (is_required, plain, secure) in [
        (None, 200, 0),
        (Some(false), 200, 200),
        (Some(true), 400, 200),
    ] {
        let port = serve(server(&node, is_required, &[]), Surface::Full).await;
        let (status, text) = get(&http(), &port.plain, TOPICS).await;
        assert_eq!(
            (status, text.contains("use https://")),
            (plain, plain == 400),
            "{text}"
        );
        for version in [&TLS12, &TLS13] {
            let got = get(&client_of(&node, false, version), &port.secure, TOPICS).await;
            assert_eq!(got.0, secure, "{is_required:?}: {got:?}");
        }
    }
}

#[tokio::test]
async fn client_certificate_must_be_valid_and_match_one_account() {
    let (ours, theirs) = (authority("ours"), authority("theirs"));
    let node = files(&NODE, &ours);
    node.write("accounts", ACCOUNTS);
    let port = serve(server(&node, Some(true), &[]), Surface::Full).await;
    let now = date_time_ymd(1970, 1, 1) + SystemTime::UNIX_EPOCH.elapsed().unwrap();
    let good = certificate(&["Shop.Example"]);
    let (mut expired, mut early) = (good.clone(), good.clone());
    expired.not_after = now - Duration::from_hours(1);
    early.not_before = now + Duration::from_hours(1);
    for (params, by, status) in [
        (good.clone(), &ours, 200),
        (good, &theirs, 0),
        (expired, &ours, 0),
        (early, &ours, 0),
        (certificate(&["other.example"]), &ours, 401),
        (certificate(&["a:b shop.example"]), &ours, 401),
        (certificate(&["*.example.org"]), &ours, 401),
        (
            certificate(&["shop.example", "spiffe://example/board"]),
            &ours,
            401,
        ),
    ] {
        let got = get(
            &with_client_cert(&Files::new(&params, by, &[&ours])),
            &port.secure,
            TOPICS,
        )
        .await;
        assert_eq!(got.0, status, "{params:?}: {got:?}");
    }
    assert_eq!(get(&anonymous(&node), &port.secure, TOPICS).await.0, 401);
}

#[tokio::test]
async fn forwarded_identity_is_trusted_only_from_nodes() {
    let ours = authority("ours");
    let (node, nameless) = (files(&NODE, &ours), files(&NODE[..1], &ours));
    node.write("accounts", ACCOUNTS);
    nameless.write("accounts", ACCOUNTS);
    let controller = serve(server(&node, Some(true), &[]), Surface::Full).await;
    let port = follower(&node, Some(true), &controller).await;
    let delete =
        |client: &reqwest::Client, at: &Endpoint| client.delete(format!("{}{TOPICS}/t", at.secure));
    let (shop, board) = (
        with_client_cert(&files(&["shop.example"], &ours)),
        with_client_cert(&files(&["spiffe://example/board"], &ours)),
    );
    for (client, status) in [(&board, 403), (&anonymous(&node), 401)] {
        for at in [&controller, &port] {
            let forged = delete(client, at)
                .header(FORWARDED_FOR, "shop.example")
                .header(FORWARDED_BY, "3");
            assert_eq!(response(forged).await.0, status);
        }
    }
    let got = response(delete(&shop, &port).header(FORWARDED_FOR, "spiffe://example/board")).await;
    assert_eq!(got.0, 404, "{got:?}");
    let proposer = controller.server.member.proposed.lock().unwrap()[0]
        .principal
        .to_string();
    assert_eq!(proposer, "shop");
    // While accounts are being rolled out or removed, some nodes have none configured.
    let open = follower(&files(&NODE, &ours), Some(true), &controller).await;
    for (client, status) in [(&shop, 404), (&board, 403), (&anonymous(&node), 401)] {
        assert_eq!(
            response(delete(client, &open).header(FORWARDED_FOR, "shop.example"))
                .await
                .0,
            status
        );
    }
    let unable = follower(&nameless, Some(true), &controller).await;
    let got = response(delete(&shop, &unable)).await;
    assert!(
        got.0 == 401 && got.1.contains("identifies it as a node"),
        "{got:?}"
    );
}

#[tokio::test]
async fn forwarding_works_during_a_tls_rollout_and_verifies_peers() {
    let ours = authority("ours");
    let (node, misnamed) = (files(&NODE, &ours), files(&["dmq://other/node/2"], &ours));
    let foreign = Files::new(&certificate(&NODE), &authority("theirs"), &[&ours]);
    for (from, to, its_files, status) in [
        (None, Some(false), &node, 200),
        (Some(false), None, &node, 200),
        (Some(false), Some(true), &node, 200),
        (Some(true), Some(false), &node, 200),
        (Some(true), None, &node, 503),
        (Some(false), Some(false), &misnamed, 503),
        (Some(false), Some(false), &foreign, 503),
    ] {
        let controller = serve(server(its_files, to, &[]), Surface::Full).await;
        let port = follower(&node, from, &controller).await;
        let base = if from.is_some() {
            &port.secure
        } else {
            &port.plain
        };
        let got = get(&anonymous(&node), base, TOPICS).await;
        assert_eq!(got.0, status, "{from:?} to {to:?}: {got:?}");
    }
}

/// Creates a server with TLS but no CA file.
fn server_without_ca(files: &Files, peers: &[&str]) -> TestServer {
    let mut config = files.config(true);
    config.files.authorities = None;
    TestServer::with_settings(peers, |settings| {
        settings.tls.server = HttpTls::server(Some(&config), &identity()).unwrap();
        settings.forwarding.election = Duration::ZERO;
    })
}

#[tokio::test]
async fn forwarding_trusts_only_the_nodes_own_chain_if_no_ca_file_is_set() {
    let ours = authority("ours");
    let (shared, sibling, chained) = (
        files(&NODE, &ours),
        files(&NODE, &ours),
        files(&NODE, &ours),
    );
    let leaf = std::fs::read_to_string(chained.0.path().join("certificate")).unwrap();
    chained.write("certificate", &format!("{leaf}{}", ours.pem()));
    let foreign = files(&NODE, &authority("theirs"));
    for (from, to, status) in [
        (&shared, &shared, 200),
        (&chained, &sibling, 200),
        (&shared, &sibling, 503),
        (&chained, &foreign, 503),
    ] {
        let controller = serve(server_without_ca(to, &[]), Surface::Full).await;
        let server = server_without_ca(from, &[&controller.plain]);
        follows(&server, Some(2));
        let port = serve(server, Surface::Controller).await;
        let (got, text) = get(&anonymous(from), &port.secure, TOPICS).await;
        assert_eq!(got, status, "{text}");
        assert_eq!(text.contains("tls.server.ca-file"), status == 503, "{text}");
    }
}

#[tokio::test]
async fn reloaded_certificates_apply_only_to_new_connections() {
    let (old, new) = (authority("old"), authority("new"));
    let (node, caller) = (files(&NODE, &old), files(&["shop.example"], &old));
    let port = serve(server(&node, Some(true), &[]), Surface::Full).await;
    tokio::spawn(port.server.rest.app.tls.clone().follow(Reloads::default()));
    // This client trusts only the old CA, so any later response proves that its connection stayed
    // open.
    let kept = with_client_cert(&caller);
    let loaded = async || {
        let quorum: Value =
            serde_json::from_str(&get(&kept, &port.secure, QUORUM).await.1).unwrap();
        quorum["security"]["server"].clone()
    };
    let before = loaded().await;
    node.renew(&certificate(&NODE), &new);
    node.trust(&[&new]);
    let began = Instant::now();
    while loaded().await["authorities"][0] != fingerprint(new.der()) {
        assert!(
            began.elapsed().as_secs() < 60,
            "the TLS files were not reloaded"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_ne!(loaded().await["certificate"], before["certificate"]);
    caller.trust(&[&new]);
    assert_eq!(get(&anonymous(&caller), &port.secure, TOPICS).await.0, 200);
    assert_eq!(
        get(&with_client_cert(&caller), &port.secure, TOPICS)
            .await
            .0,
        0,
        "a certificate from the removed CA should be rejected"
    );
}

#[test]
fn reload_keeps_the_current_certificate_if_the_new_one_is_invalid() {
    let (ours, theirs) = (authority("ours"), authority("theirs"));
    let node = files(&NODE, &ours);
    let config = node.config(true);
    let port = HttpTls::server(Some(&config), &identity())
        .unwrap()
        .0
        .unwrap();
    let (before, mut expired) = (port.report(), certificate(&NODE));
    expired.not_after = date_time_ymd(2020, 1, 1);
    for (params, by, words) in [
        (expired, &ours, "has expired"),
        (certificate(&NODE), &theirs, "not in the port's ca-file"),
    ] {
        node.renew(&params, by);
        let error = port.take(&config.files.read().unwrap()).unwrap_err();
        assert!(error.reason.contains(words), "{error}");
        assert_eq!(port.report(), before);
    }
    node.write(
        "authorities",
        &format!("\u{feff}{}\u{feff}{}", ours.pem(), theirs.pem()),
    );
    port.take(&config.files.read().unwrap()).unwrap();
    assert_ne!(port.report().certificate, before.certificate);
}

#[test]
fn reload_that_drops_the_nodes_own_ca_is_applied_but_reports_an_error() {
    let (ours, theirs) = (authority("ours"), authority("theirs"));
    let node = files(&NODE, &ours);
    let config = node.config(true);
    let open = || {
        HttpTls::server(Some(&config), &identity())
            .unwrap()
            .0
            .unwrap()
    };
    let (port, read) = (open(), || config.files.read().unwrap());
    node.trust(&[&theirs]);
    for _ in 0..2 {
        assert!(port.take(&read()).unwrap_err().reason.contains("ca-file"));
        assert_eq!(port.report().authorities, [fingerprint(theirs.der())]);
    }
    // A CA file that never contained the node's own CA may be intended only for clients.
    open().take(&read()).unwrap();
    node.trust(&[&ours]);
    port.take(&read()).unwrap();
}

#[test]
fn one_day_certificate_raises_alarm_unless_auto_renewed() {
    let ours = authority("ours");
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap();
    let now = since_epoch.as_secs();
    let mut day = certificate(&NODE);
    day.not_before = date_time_ymd(1970, 1, 1) + Duration::from_secs(now);
    day.not_after = day.not_before + Duration::from_hours(24);
    let node = Files::new(&day, &ours, &[&ours]);
    let config = node.config(true);
    let open = || {
        HttpTls::server(Some(&config), &identity())
            .unwrap()
            .0
            .unwrap()
    };
    let port = open();
    assert!(port.expiring(now)[0].contains("expires within 24 h"));
    for (params, alarms) in [(&day, 0), (&certificate(&NODE), 0), (&day, 1)] {
        node.renew(params, &ours);
        port.take(&config.files.read().unwrap()).unwrap();
        assert_eq!(port.expiring(now).len(), alarms);
    }
    let (link, target) = (&config.files.certificate.path, node.0.path().join("target"));
    std::fs::rename(link, &target).unwrap();
    std::os::unix::fs::symlink(target, link).unwrap();
    assert_eq!(open().expiring(now), [""; 0]);
    assert!(open().expiring(now + 20 * 3_600)[0].contains("expires within 4 h"));
}

#[test]
fn expiring_ca_raises_alarm_unless_a_newer_one_is_trusted() {
    let mut params = certificate(&[]);
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_after = date_time_ymd(2020, 1, 1);
    let old = Authority::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
    let new = authority("new");
    let node = files(&NODE, &new);
    let expiring = || {
        let tls = HttpTls::server(Some(&node.config(true)), &identity()).unwrap();
        tls.0.unwrap().expiring(1_600_000_000).concat()
    };
    node.trust(&[&old]);
    assert!(expiring().contains("every CA certificate has expired"));
    node.trust(&[&old, &new]);
    assert_eq!(expiring(), "");
    let leaf = std::fs::read_to_string(node.0.path().join("certificate")).unwrap();
    node.write("certificate", &format!("{leaf}{}", old.pem()));
    assert!(expiring().contains("in the chain has expired"));
}

#[tokio::test]
async fn management_port_requires_a_client_certificate_only_if_ca_file_is_set() {
    let node = files(&NODE, &authority("ours"));
    for (has_ca_file, status) in [(false, 200), (true, 0)] {
        let mut config = node.config(true);
        config.files.authorities.take_if(|_| !has_ca_file);
        let tls = HttpTls::management(Some(&config), &identity()).unwrap();
        let server = TestServer::with_settings(&[], |settings| settings.tls.management = tls);
        let port = serve(server, Surface::Management).await;
        assert_eq!(
            get(&anonymous(&node), &port.secure, "/metrics").await.0,
            status
        );
        assert_eq!(
            get(&with_client_cert(&node), &port.secure, "/metrics")
                .await
                .0,
            200
        );
        assert_eq!(get(&http(), &port.plain, "/metrics").await.0, 400);
    }
}

#[tokio::test]
async fn stalled_handshakes_and_partial_requests_time_out() {
    let mut server = server(&files(&NODE, &authority("ours")), Some(false), &[]);
    server.rest.idle_timeout = Duration::from_millis(50);
    let port = serve(server, Surface::Full).await;
    for words in [&b""[..], b"\x16\x03\x01", b"GET / HTTP/1.1\r\nhost"] {
        let mut caller = TcpStream::connect(port.plain.trim_start_matches("http://"))
            .await
            .unwrap();
        caller.write_all(words).await.unwrap();
        // The timeout only guards against a hang.
        let ended =
            tokio::time::timeout(Duration::from_mins(1), caller.read_to_end(&mut Vec::new())).await;
        assert!(ended.is_ok(), "{words:?}");
    }
}

#[tokio::test]
async fn connection_over_the_limit_waits_for_a_free_slot() {
    let _sockets = MANY_SOCKETS.lock().await;
    let port = serve(TestServer::new(), Surface::Management).await;
    let ask = async || {
        let mut caller = TcpStream::connect(port.plain.trim_start_matches("http://"))
            .await
            .unwrap();
        caller
            .write_all(b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n")
            .await
            .unwrap();
        caller
    };
    let mut callers = Vec::new();
    for _ in 0..70 {
        callers.push(ask().await);
    }
    for next in 0..70 {
        if next >= 64 {
            assert_eq!(port.server.rest.connections(), 64);
            callers[next - 64].shutdown().await.unwrap();
        }
        callers[next].read_u8().await.unwrap();
    }
}

#[tokio::test]
async fn invalid_tokens_are_rate_limited_but_a_known_token_is_not() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "s3cret").unwrap();
    let server = TestServer::with_settings(&[], |settings| {
        settings.admin_token_file = Some(file.path().to_owned());
        settings.rate_limit = dmq_runtime::accounts::RateLimit::new(1);
    });
    let send = async |token: &str| {
        server
            .send(request_with(
                "PUT",
                "/features",
                "{}",
                &[("authorization", &format!("Bearer {token}"))],
            ))
            .await
    };
    let admitted = send("s3cret").await.status;
    assert_eq!(admitted, 422);
    let mut statuses = std::collections::BTreeSet::new();
    for guess in 0..50 {
        statuses.insert(send(&guess.to_string()).await.status.as_u16());
        assert_eq!(send("s3cret").await.status, admitted);
    }
    assert_eq!(statuses, [401, 429].into());
}
