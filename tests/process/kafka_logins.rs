//! Logins on the Kafka listener with PLAIN users and mapped certificates, by fake clients.

use std::path::Path;
use std::sync::Arc;

use anyhow::ensure;
use dmq_files::accounts::hash;
use dmq_harness::kafka::{Connection, FakeBroker};
use dmq_harness::local::{Node, Quorum, QuorumOptions, wait_until};
use dmq_harness::terminal::Shell;
use kafka_protocol::ResponseError::{ClusterAuthorizationFailed, SecurityDisabled};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{
    CreateTopicsRequest, DescribeAclsRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
    TopicName,
};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

const USERS_FILE: &str = "kafka.sasl-plain-users-file";
const RULES: &str = "kafka.ssl-principal-mapping-rules";
const INVALID: &str = "invalid user name or password";

const CERTIFICATES: &str = r"
ec='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
openssl req -x509 $ec -days 365 -subj /CN=ca -keyout ca.key -out ca.pem
echo subjectAltName=IP:127.0.0.1 > names
sign() {
  openssl req $ec -subj $2 -keyout $1.key -out $1.csr
  openssl x509 -req -in $1.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 365 \
    -extfile names -out $1.pem
}
sign node /CN=node
sign broker /OU=Kafka/CN=Broker
sign shop /OU=Kafka/CN=Shop
sign other /OU=Other/CN=broker
";

async fn prepare() -> anyhow::Result<Quorum> {
    Quorum::prepare(&QuorumOptions::of(1).with_kafka().with_long_sessions()).await
}

/// Writes a file in one step, and makes a setting of node 1 name it.
fn set_file(quorum: &mut Quorum, key: &str, content: &str) -> anyhow::Result<()> {
    let (draft, file) = (quorum.dir().join("draft"), quorum.dir().join(key));
    std::fs::write(&draft, content)?;
    std::fs::rename(draft, &file)?;
    quorum.node(1)?.set(key, &file.display().to_string());
    Ok(())
}

async fn start(quorum: &mut Quorum) -> anyhow::Result<u16> {
    quorum.start_all()?;
    quorum.serves_kafka(&[1]).await?;
    quorum.kafka_port(1)
}

async fn fails_to_start(node: &mut Node, parts: &[&str]) -> anyhow::Result<()> {
    let skipped = node.log().len();
    node.start()?;
    let (status, log) = (node.wait_for_exit().await?, node.log());
    let is_explained = parts.iter().all(|part| log[skipped..].contains(part));
    ensure!(status.code() == Some(2) && is_explained, "{status}: {log}");
    Ok(())
}

async fn logs(node: &Node, text: &str) -> anyhow::Result<()> {
    let has_logged = async || Ok(node.log().contains(text).then_some(()));
    wait_until(&format!("the node logs {text}"), has_logged).await
}

/// Logs in with PLAIN, and returns the connection or the listener's error message.
async fn login(
    port: u16,
    user: &str,
    password: &str,
) -> anyhow::Result<Result<Connection, String>> {
    let mut connection = Connection::open(port).await?;
    let handshake = SaslHandshakeRequest::default().with_mechanism("PLAIN".into());
    ensure!(connection.send(&handshake, 1).await?.error_code == 0);
    let token = format!("\0{user}\0{password}");
    let request = SaslAuthenticateRequest::default().with_auth_bytes(token.into());
    let response = connection.send(&request, 2).await?;
    Ok(match response.error_code {
        0 => Ok(connection),
        _ => Err(response.error_message.unwrap_or_default().to_string()),
    })
}

async fn logged_in(port: u16, user: &str, password: &str) -> anyhow::Result<Connection> {
    let result = login(port, user, password).await?;
    result.map_err(|error| anyhow::anyhow!("{user}: {error}"))
}

async fn is_rejected(port: u16, user: &str, password: &str, cause: &str) -> anyhow::Result<bool> {
    let result = login(port, user, password).await?;
    Ok(result.is_err_and(|error| error.contains(cause)))
}

/// Returns the error code of a request that needs the authorizer, and a right on the cluster.
async fn describe_acls(mut connection: Connection) -> anyhow::Result<i16> {
    let any = 1;
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(any)
        .with_pattern_type_filter(any)
        .with_operation(any)
        .with_permission_type(any);
    Ok(connection.send(&request, 3).await?.error_code)
}

/// Returns a local port that forwards one connection over TLS, with the named certificate.
async fn tls_tunnel(dir: &Path, name: &str, port: u16) -> anyhow::Result<u16> {
    let certificate = |name: &str| CertificateDer::from_pem_file(dir.join(format!("{name}.pem")));
    let key = PrivateKeyDer::from_pem_file(dir.join(format!("{name}.key")))?;
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca")?)?;
    let config = dmq_api::crypto::client_builder()
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate(name)?], key)?;
    let socket = TcpStream::connect(("127.0.0.1", port)).await?;
    let connector = TlsConnector::from(Arc::new(config));
    let mut secured = connector.connect("127.0.0.1".try_into()?, socket).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let local = listener.local_addr()?.port();
    tokio::spawn(async move {
        let (mut plain, _) = listener.accept().await?;
        tokio::io::copy_bidirectional(&mut plain, &mut secured).await
    });
    Ok(local)
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn plain_users_need_neither_an_authorizer_nor_accounts() -> anyhow::Result<()> {
    let mut quorum = prepare().await?;
    set_file(&mut quorum, USERS_FILE, "admin: [s3cret]")?;
    let (node, acknowledge) = (quorum.node(1)?, "kafka.acknowledge-authorizer-off");
    node.set("kafka.sasl-mechanisms", "PLAIN");
    fails_to_start(node, &["kafka.super-users", acknowledge]).await?;
    node.set(acknowledge, "true");
    fails_to_start(node, &[USERS_FILE, "line 1"]).await?;
    set_file(&mut quorum, USERS_FILE, "admin: s3cret one\nbroker: 0123\n")?;
    let port = start(&mut quorum).await?;

    let mut broker = FakeBroker::connect_only(port, 0).await?;
    ensure!(broker.catch_up().await.is_err(), "no login was required");
    broker.connection = logged_in(port, "broker", "0123").await?;
    broker.register().await?;
    broker.catch_up().await?;
    ensure!(!broker.heartbeat().await?, "the broker is fenced");
    let mut admin = logged_in(port, "admin", "s3cret one").await?;
    let topic = CreatableTopic::default()
        .with_name(TopicName("orders".into()))
        .with_num_partitions(1)
        .with_replication_factor(1);
    let create = CreateTopicsRequest::default().with_topics(vec![topic]);
    let created = admin.send(&create, 7).await?;
    ensure!(created.topics[0].error_code == 0, "{created:?}");
    ensure!(describe_acls(admin).await? == SecurityDisabled.code());
    for (user, password) in [("broker", "123"), ("admin", "0123"), ("s3cret", "s3cret")] {
        ensure!(is_rejected(port, user, password, INVALID).await?, "{user}");
    }
    let rest = quorum.rest(1)?;
    rest.get("/topics/orders").await?.success()?;
    let alarms = async |expected: &[&str]| {
        let are_raised = async || {
            let status = rest.get("/quorum").await?.json;
            Ok((status["alarms"] == json!(expected)).then_some(()))
        };
        wait_until(&format!("the alarms are {expected:?}"), are_raised).await
    };
    alarms(&[]).await?;

    set_file(&mut quorum, USERS_FILE, "broker: 'new s3cret")?;
    alarms(&["RELOAD_FAILED"]).await?;
    logged_in(port, "broker", "0123").await?;
    set_file(&mut quorum, USERS_FILE, "broker: 'new s3cret'")?;
    alarms(&[]).await?;
    logged_in(port, "broker", "new s3cret").await?;
    ensure!(is_rejected(port, "broker", "0123", INVALID).await?);
    ensure!(is_rejected(port, "admin", "s3cret one", INVALID).await?);
    ensure!(!broker.heartbeat().await?, "the broker is fenced");
    let log = quorum.node(1)?.log();
    ensure!(!log.contains("s3cret"), "{log}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn plain_accepts_users_and_accounts_but_rest_only_accounts() -> anyhow::Result<()> {
    let mut quorum = prepare().await?;
    let token = hash("token");
    let accounts = format!("accounts: [{{name: broker, role: admin, tokens: ['{token}']}}]");
    set_file(&mut quorum, "auth.file", &accounts)?;
    set_file(&mut quorum, USERS_FILE, "{broker: password, shop: other}")?;
    let node = quorum.node(1)?;
    node.set_token("token");
    node.set("kafka.sasl-mechanisms", "PLAIN");
    node.set("kafka.super-users", "User:broker");
    node.set("auth.wrong-tokens-per-second", "1");
    let port = start(&mut quorum).await?;

    for password in ["token", "password"] {
        ensure!(describe_acls(logged_in(port, "broker", password).await?).await? == 0);
    }
    let shop = logged_in(port, "shop", "other").await?;
    ensure!(describe_acls(shop).await? == ClusterAuthorizationFailed.code());
    quorum.node(1)?.set_token("password");
    let response = quorum.rest(1)?.get("/topics").await?;
    ensure!(response.status == 401, "{}", response.text);
    wait_until("failed logins are limited", async || {
        let is_limited = is_rejected(port, "shop", "token", "too many failed logins").await?;
        Ok(is_limited.then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn mapping_rules_decide_the_principal_of_a_certificate() -> anyhow::Result<()> {
    let mut quorum = prepare().await?;
    let node = quorum.node(1)?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    shell.out(CERTIFICATES)?;
    node.set("tls.kafka.mode", "required");
    for (key, file) in [
        ("certificate-file", "node.pem"),
        ("key-file", "node.key"),
        ("ca-file", "ca.pem"),
    ] {
        let path = shell.dir().join(file).display().to_string();
        node.set(&format!("tls.kafka.{key}"), &path);
    }
    node.set("kafka.super-users", "User:broker;User:ANONYMOUS");
    node.set(RULES, "RULE:^CN=(.*+)$/$1/");
    fails_to_start(node, &[RULES, "rule 1", "possessive"]).await?;
    node.set(RULES, "RULE:^CN=(.*?),OU=Kafka$/$1/L");
    let port = start(&mut quorum).await?;

    let tunnel = async |name: &str| tls_tunnel(shell.dir(), name, port).await;
    let describe =
        async |name: &str| describe_acls(Connection::open(tunnel(name).await?).await?).await;
    ensure!(describe("broker").await? == 0);
    ensure!(describe("shop").await? == ClusterAuthorizationFailed.code());
    ensure!(describe("other").await.is_err(), "no rule was required");
    let node = quorum.node(1)?;
    logs(node, "User:shop").await?;
    logs(node, "`CN=broker,OU=Other` no user name: no rule matches").await?;

    node.stop().await?;
    node.set("kafka.sasl-mechanisms", "PLAIN");
    set_file(&mut quorum, USERS_FILE, "broker: password")?;
    start(&mut quorum).await?;
    ensure!(describe("other").await.is_err(), "no login was required");
    let connection = logged_in(tunnel("other").await?, "broker", "password").await?;
    ensure!(describe_acls(connection).await? == 0);
    Ok(())
}
