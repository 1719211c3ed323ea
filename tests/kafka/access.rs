//! Steps for two brokers with Kafka's authorizer, on a quorum that authenticates every client.
//!
//! Broker 0 reaches the quorum with a certificate. Broker 1 uses PLAIN, and later SCRAM. Users log
//! in on each broker's `CLIENT` listener, and the test administers the cluster through the
//! plaintext one, as the super user `ANONYMOUS`.

use anyhow::ensure;
use dmq_api::rest::kafka::KafkaAclList;
use dmq_files::accounts::hash;
use dmq_harness::kafka::{Broker, Connection, Distribution};
use dmq_harness::local::{Node, free_port};
use kafka_protocol::messages::DescribeAclsRequest;
use rusqlite::OpenFlags;
use serde_json::json;

use crate::cluster::Cluster;
use crate::{forwarded, secure};

const SUPER_USERS: &str = "User:CN=client;User:plain-broker;User:scram-broker;User:ANONYMOUS";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const ADMIN_TOKEN: &str = "secret-of-the-test";
const BROKER_TOKEN: &str = "secret-of-the-broker";
const TOKEN_KEY: &str = "secret-of-the-tokens";
/// The password of every SCRAM user.
const PASSWORD: &str = "secret-of-scram";
/// A SCRAM user whose name has both characters that SCRAM escapes.
const OPERATOR: &str = "ops=a,b";
/// The number of ACLs that [`manage`] leaves.
const ACLS: usize = 7;
const DESCRIBE_CAROL: &str = "--describe --entity-type users --entity-name carol";
const TRUST: &str = "ssl.truststore.type=PEM\nssl.truststore.location=ca.pem";

/// The ports of the brokers' `CLIENT` listeners.
pub(crate) type Ports = [u16; 2];

fn login(module: &str, user: &str, password: &str) -> String {
    format!("{module} username=\"{user}\" password=\"{password}\";")
}

pub(crate) async fn start(cluster: &mut Cluster) -> anyhow::Result<Ports> {
    let dir = cluster.quorum.dir();
    secure::make_certificates(&dir)?;
    let path = |file: &str| dir.join(file).display().to_string();
    let (admin, broker) = (hash(ADMIN_TOKEN), hash(BROKER_TOKEN));
    let accounts = format!(
        "accounts: [{{name: test, role: admin, tokens: ['{admin}']}}, \
         {{name: plain-broker, role: reader, tokens: ['{broker}']}}]"
    );
    std::fs::write(path("accounts.yaml"), accounts)?;
    std::fs::write(path("token-key"), TOKEN_KEY)?;
    for node in cluster.quorum.nodes() {
        node.set("kafka.tokens.secret-key-file", &path("token-key"));
        node.set("auth.file", &path("accounts.yaml"));
        node.set_token(ADMIN_TOKEN);
        node.set("tls.kafka.mode", "required");
        node.set("tls.kafka.certificate-file", &path("node.pem"));
        node.set("tls.kafka.key-file", &path("node.key"));
        node.set("tls.kafka.ca-file", &path("ca.pem"));
        node.set("kafka.sasl-mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
        node.set("kafka.super-users", SUPER_USERS);
        node.start()?;
    }
    cluster.quorum.serves_kafka(&[1, 2, 3]).await?;

    let ports = [free_port()?, free_port()?];
    cluster.brokers = vec![
        Broker::new(&Distribution::oldest()?, 0, &dir)?,
        Broker::new(&Distribution::newest()?, 1, &dir)?,
    ];
    let controllers = cluster.quorum.kafka_bootstrap_servers();
    for (broker, port) in cluster.brokers.iter_mut().zip(ports) {
        broker.set("controller.quorum.bootstrap.servers", &controllers);
        secure_clients(broker, port);
        broker.set("delegation.token.secret.key", TOKEN_KEY);
        set_store(broker, "truststore", &path("ca.pem"));
    }
    set_protocol(&mut cluster.brokers[0], "SSL");
    set_store(&mut cluster.brokers[0], "keystore", &path("client.store"));
    let plain = login(PLAIN, "plain-broker", BROKER_TOKEN);
    use_sasl(&mut cluster.brokers[1], "PLAIN", &plain);
    cluster.start_brokers().await?;
    Ok(ports)
}

pub(crate) fn secure_clients(broker: &mut Broker, port: u16) {
    let listeners = format!("PLAINTEXT://{},CLIENT://127.0.0.1:{port}", broker.address());
    broker.set("listeners", &listeners);
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    broker.set("authorizer.class.name", authorizer);
    broker.set("super.users", "User:ANONYMOUS");
    let users = format!("{PLAIN} user_alice=\"alice\" user_mallory=\"mallory\";");
    for (key, value) in [
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256".to_owned()),
        ("plain.sasl.jaas.config", users),
        ("scram-sha-256.sasl.jaas.config", format!("{SCRAM};")),
    ] {
        broker.set(&format!("listener.name.client.{key}"), &value);
    }
}

fn set_store(broker: &mut Broker, store: &str, file: &str) {
    let prefix = format!("listener.name.controller.ssl.{store}");
    broker.set(&format!("{prefix}.type"), "PEM");
    broker.set(&format!("{prefix}.location"), file);
}

fn set_protocol(broker: &mut Broker, protocol: &str) {
    let map = format!("CONTROLLER:{protocol},CLIENT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT");
    broker.set("listener.security.protocol.map", &map);
}

fn use_sasl(broker: &mut Broker, mechanism: &str, login: &str) {
    set_protocol(broker, "SASL_SSL");
    broker.set("sasl.mechanism.controller.protocol", mechanism);
    let prefix = format!("listener.name.controller.{}", mechanism.to_lowercase());
    broker.set(&format!("{prefix}.sasl.jaas.config"), login);
}

/// Waits until a tool prints `expected`, because brokers see a change with a delay.
async fn shows(
    cluster: &mut Cluster,
    tool: &str,
    line: &str,
    expected: &str,
) -> anyhow::Result<()> {
    let holds =
        async |cluster: &mut Cluster| Ok(cluster.tool(tool, line).await?.contains(expected));
    let what = format!("{tool} prints {expected}");
    cluster.until(&what, holds).await
}

async fn brokers_have_acls(cluster: &mut Cluster, expected: usize) -> anyhow::Result<()> {
    let any = 1;
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(any)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(any)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(any)
        .with_permission_type(any);
    let holds = async |cluster: &mut Cluster| {
        for broker in &cluster.brokers {
            let mut connection = Connection::open(broker.port).await?;
            let resources = connection.send(&request, 3).await?.resources;
            if resources.iter().map(|it| it.acls.len()).sum::<usize>() != expected {
                return Ok(false);
            }
        }
        Ok(true)
    };
    let what = format!("all brokers have {expected} ACLs");
    cluster.until(&what, holds).await
}

pub(crate) async fn manage(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("managing ACLs, SCRAM users and quotas with Kafka's tools");
    let temporary = "--allow-principal User:temporary --operation Read --group readers";
    for acls in [
        "--allow-principal User:alice --operation Alter --operation AlterConfigs --cluster",
        "--allow-principal User:alice --operation Create --operation Delete --operation Alter \
         --operation AlterConfigs --topic table- --resource-pattern-type prefixed",
        &format!("--allow-principal User:{OPERATOR} --operation All --cluster"),
        temporary,
    ] {
        cluster.tool("AclCommand", &format!("--add {acls}")).await?;
    }
    brokers_have_acls(cluster, ACLS + 1).await?;
    shows(cluster, "AclCommand", "--list", "User:temporary").await?;
    let remove = format!("--remove --force {temporary}");
    cluster.tool("AclCommand", &remove).await?;
    brokers_have_acls(cluster, ACLS).await?;

    for (user, config) in [
        ("carol", format!("SCRAM-SHA-256=[password={PASSWORD}]")),
        ("carol", "producer_byte_rate=123456".to_owned()),
        (OPERATOR, format!("SCRAM-SHA-256=[password={PASSWORD}]")),
        (
            "scram-broker",
            format!("SCRAM-SHA-512=[iterations=8192,password={PASSWORD}]"),
        ),
    ] {
        let line =
            format!("--alter --entity-type users --entity-name {user} --add-config {config}");
        cluster.tool("ConfigCommand", &line).await?;
    }
    shows(
        cluster,
        "ConfigCommand",
        DESCRIBE_CAROL,
        "producer_byte_rate=123456",
    )
    .await?;
    shows(cluster, "ConfigCommand", DESCRIBE_CAROL, "SCRAM-SHA-256").await
}

/// Writes a tool's properties, and returns the argument that names the file.
fn command_config(cluster: &Cluster, properties: &str) -> anyhow::Result<&'static str> {
    let file = cluster.quorum.dir().join("tool.properties");
    std::fs::write(file, format!("{properties}\n"))?;
    Ok("--command-config tool.properties")
}

fn sasl(protocol: &str, mechanism: &str, login: &str) -> String {
    format!("security.protocol={protocol}\nsasl.mechanism={mechanism}\nsasl.jaas.config={login}")
}

/// Creates a topic through a broker as `carol`, and returns whether that was allowed. A login fails
/// until the broker has the credential, and is retried.
async fn carol_creates(cluster: &mut Cluster, port: u16, topic: &str) -> anyhow::Result<bool> {
    let login = login(SCRAM, "carol", PASSWORD);
    let config = command_config(cluster, &sasl("SASL_PLAINTEXT", "SCRAM-SHA-256", &login))?;
    let line = format!(
        "TopicCommand --bootstrap-server 127.0.0.1:{port} {config} --create --topic {topic} \
         --replica-assignment 0:1"
    );
    let mut result = Ok(String::new());
    let has_logged_in = async |cluster: &mut Cluster| {
        result = cluster.try_run(&["tool", &line]).await?;
        Ok(!matches!(&result, Err(error) if error.contains("Authentication failed")))
    };
    cluster.until("carol has logged in", has_logged_in).await?;
    let exists = !cluster.partitions(topic).await?.is_empty();
    let is_denied = matches!(&result, Err(error) if error.to_lowercase().contains("authori"));
    let is_consistent = if exists { result.is_ok() } else { is_denied };
    ensure!(is_consistent, "{topic} exists: {exists}, after {result:?}");
    Ok(exists)
}

pub(crate) async fn scram_user_needs_an_acl(
    cluster: &mut Cluster,
    ports: Ports,
) -> anyhow::Result<()> {
    cluster.step("a SCRAM user without and with an ACL");
    let created = carol_creates(cluster, ports[0], "carol-1").await?;
    ensure!(!created, "a user without any ACL created a topic");
    let add = "--add --allow-principal User:carol --operation Create --topic carol- \
               --resource-pattern-type prefixed";
    cluster.tool("AclCommand", add).await?;
    ensure!(carol_creates(cluster, ports[0], "carol-1").await?);
    cluster.in_sync("carol-1").await
}

/// Needs one node without an authorizer, and a broker that denies `mallory` everything on `port`.
pub(crate) async fn authorizer_on_the_broker_only(
    cluster: &mut Cluster,
    port: u16,
) -> anyhow::Result<()> {
    cluster.step("a user whom only the broker denies");
    let login = login(PLAIN, "mallory", "mallory");
    let create = async |cluster: &mut Cluster, topic: &str| {
        let config = command_config(cluster, &sasl("SASL_PLAINTEXT", "PLAIN", &login))?;
        let line = format!(
            "TopicCommand --bootstrap-server 127.0.0.1:{port} {config} --create --topic {topic} \
             --replica-assignment 0"
        );
        cluster.run(&["tool", &line]).await
    };
    let warnings = |cluster: &mut Cluster| {
        let log = cluster.quorum.node(1)?.log();
        anyhow::Ok(log.matches("allowed a forwarded Kafka request").count())
    };
    ensure!(warnings(cluster)? == 0, "anonymous clients were reported");
    create(cluster, "unchecked").await?;
    let has_alarm = async |cluster: &mut Cluster| {
        let status = cluster.rest().await?.get("/quorum").await?.json;
        let log = cluster.quorum.node(1)?.log();
        Ok(status["alarms"] == json!(["KAFKA_AUTHORIZER_OFF"])
            && log.contains("User:mallory")
            && log.contains("`kafka.super-users`"))
    };
    cluster.until("the alarm is raised", has_alarm).await?;

    let node = cluster.quorum.node(1)?;
    node.stop().await?;
    node.set("kafka.acknowledge-authorizer-off", "true");
    node.start()?;
    node.wait_until_ready().await?;
    let before = warnings(cluster)?;
    create(cluster, "acknowledged").await?;
    ensure!(warnings(cluster)? == before, "the setting has no effect");
    let status = cluster.rest().await?.get("/quorum").await?.json;
    ensure!(status["alarms"] == json!([]), "{status}");
    Ok(())
}

pub(crate) async fn forwarded_requests(cluster: &mut Cluster, ports: Ports) -> anyhow::Result<()> {
    forwarded::run(cluster, 0, ports[0]).await?;
    forwarded::run(cluster, 1, ports[1]).await
}

pub(crate) async fn direct_logins(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("tools that connect to the controllers");
    cluster.quorum.same_state_everywhere().await?;
    let scram = |user: &str, password: &str| {
        sasl("SASL_SSL", "SCRAM-SHA-256", &login(SCRAM, user, password))
    };
    let plain = |user: &str| sasl("SASL_SSL", "PLAIN", &login(PLAIN, user, BROKER_TOKEN));
    let invalid = Some("invalid user name or password");
    // This client is not told why its connections close, so it retries until its timeout.
    let anonymous = "security.protocol=SSL\nrequest.timeout.ms=3000\ndefault.api.timeout.ms=3000";
    for (properties, error) in [
        (scram(OPERATOR, PASSWORD), None),
        (scram(OPERATOR, "secret-but-wrong"), invalid),
        (scram("nobody", PASSWORD), invalid),
        (plain("plain-broker"), None),
        (plain("test"), invalid),
        (anonymous.to_owned(), Some("Time")),
    ] {
        let config = command_config(cluster, &format!("{TRUST}\n{properties}"))?;
        let controllers = cluster.quorum.kafka_bootstrap_servers();
        let target = format!("--bootstrap-controller {controllers} {config}");
        let line = format!("MetadataQuorumCommand {target} describe --status");
        let result = cluster.try_run(&["tool", &line]).await?;
        let is_expected = match (&result, error) {
            (Ok(printed), None) => printed.contains("LeaderId"),
            (Err(printed), Some(error)) => printed.contains(error),
            _ => false,
        };
        ensure!(is_expected, "{properties}\n{result:?}");
    }
    let logs: String = cluster.quorum.nodes().iter().map(Node::log).collect();
    ensure!(logs.contains("rejected a connection to the Kafka listener"));
    ensure!(!logs.contains("secret-"), "a node logged a password");
    Ok(())
}

/// Counts rows in the database of node 1.
fn count(cluster: &Cluster, rows: &str) -> anyhow::Result<u32> {
    let file = cluster.quorum.data_directory(1).join("metadata.db");
    let database = rusqlite::Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let query = format!("SELECT count(*) FROM {rows}");
    Ok(database.query_row(&query, [], |row| row.get(0))?)
}

pub(crate) async fn rest_and_sql(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("ACLs, quotas and credentials in REST and SQL");
    let rest = cluster.rest().await?;
    let acls = rest.get("/kafka/acls").await?.success()?;
    let listed = acls.body::<KafkaAclList>()?.acls;
    let of_alice = listed.iter().filter(|acl| acl.principal == "User:alice");
    ensure!((listed.len(), of_alice.count()) == (ACLS, 6), "{listed:?}");
    let quotas = rest.get("/kafka/quotas").await?.success()?.json;
    let quota =
        json!({ "entity": { "user": "carol" }, "name": "producer_byte_rate", "value": 123_456.0 });
    ensure!(quotas["quotas"] == json!([quota]), "{quotas}");
    // This user has nothing but a credential.
    for path in ["/kafka", "/kafka/acls", "/kafka/quotas", "/cluster"] {
        let text = rest.get(path).await?.success()?.text;
        ensure!(!text.contains("scram-broker"), "{path}: {text}");
    }

    let credentials = "cluster_properties WHERE scope = 'scram-credentials'";
    let is_projected = async |cluster: &mut Cluster| Ok(count(cluster, credentials)? == 3);
    cluster
        .until("the database is up to date", is_projected)
        .await?;
    ensure!(count(cluster, &format!("{credentials} AND value IS NOT NULL"))? == 0);
    ensure!(usize::try_from(count(cluster, "acls")?)? == ACLS);
    ensure!(count(cluster, "acls WHERE principal = 'User:alice'")? == 6);
    let quota = "client_quotas WHERE user_name = 'carol' AND value = 123456";
    ensure!(count(cluster, quota)? == 1);
    Ok(())
}

pub(crate) async fn failover_and_snapshot(
    cluster: &mut Cluster,
    ports: Ports,
) -> anyhow::Result<()> {
    cluster.step("killing the controller, and restarting broker 1 from a snapshot with SCRAM");
    cluster.brokers[1].stop().await?;
    let old = cluster.quorum.controller().await?;
    cluster.quorum.node(old)?.kill()?;
    let snapshots = cluster.snapshots_loaded(1);
    let broker = &mut cluster.brokers[1];
    broker.wipe()?;
    use_sasl(
        broker,
        "SCRAM-SHA-512",
        &login(SCRAM, "scram-broker", PASSWORD),
    );
    broker.start()?;
    broker.wait_until_ready().await?;
    ensure!(
        cluster.snapshots_loaded(1) > snapshots,
        "broker 1 loaded no snapshot"
    );
    cluster.in_sync("carol-1").await?;

    brokers_have_acls(cluster, ACLS + 1).await?;
    ensure!(!carol_creates(cluster, ports[1], "other").await?);
    ensure!(carol_creates(cluster, ports[1], "carol-2").await?);
    let address = cluster.brokers[1].address();
    let describe = format!("ConfigCommand --bootstrap-server {address} {DESCRIBE_CAROL}");
    let printed = cluster.run(&["tool", &describe]).await?;
    ensure!(printed.contains("producer_byte_rate=123456"), "{printed}");
    Ok(())
}
