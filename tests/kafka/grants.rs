//! Real brokers end a user's access with its grant, and report whether they enforce ACLs.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::moves::shell;

const MECHANISM: &str = "SCRAM-SHA-256";
const TOKEN_KEY: &str = "the key of the tokens";
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const LOGIN_FAILED: &str = "SaslAuthenticationException";

/// The addresses on which users log in. Broker 0 has the oldest version, and 1 the newest.
struct Logins(Vec<String>);

/// A token's ID and HMAC.
type Token = [String; 2];

async fn prepare() -> anyhow::Result<Cluster> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let options = options.with("kafka.super-users", "User:ANONYMOUS");
    let mut cluster = Cluster::new(Quorum::start(&options).await?)?;
    cluster.add_mixed_brokers()?;
    cluster.brokers.truncate(2);
    Ok(cluster)
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn token_stops_writing_when_its_credential_ends() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        let key_file = cluster.quorum.dir().join("token-key");
        fs::write(&key_file, TOKEN_KEY)?;
        let node = cluster.quorum.node(1)?;
        node.stop().await?;
        node.set(
            "kafka.tokens.secret-key-file",
            &key_file.display().to_string(),
        );
        node.start()?;
        node.wait_until_ready().await?;
        let mut logins = Logins(Vec::new());
        for broker in &mut cluster.brokers {
            broker.set("delegation.token.secret.key", TOKEN_KEY);
            logins.0.push(broker.add_scram_listener()?);
        }
        start(cluster).await?;
        let set = |user: &str, mechanism: &str| {
            format!("echo secret | dmqctl users set {user} --mechanism {mechanism}")
        };
        shell(cluster)?.out(&set("ann", MECHANISM))?;
        shell(cluster)?.out(&set("bob", MECHANISM))?;
        let of_bob = logins.create_token(cluster, "bob").await?;

        cluster.step("adding a mechanism, and rotating the password over REST");
        let token = logins.create_token(cluster, "ann").await?;
        shell(cluster)?.out(&set("ann", "SCRAM-SHA-512"))?;
        logins.expect_token(cluster, &token, None).await?;
        shell(cluster)?.out(&set("ann", MECHANISM))?;
        logins
            .expect_token(cluster, &token, Some(LOGIN_FAILED))
            .await?;

        cluster.step("rotating it over Kafka's protocol");
        let token = logins.create_token(cluster, "ann").await?;
        let alter = "--alter --entity-type users --entity-name ann --add-config";
        let alter = format!("{alter} {MECHANISM}=[password=secret]");
        cluster.tool("ConfigCommand", &alter).await?;
        logins
            .expect_token(cluster, &token, Some(LOGIN_FAILED))
            .await?;

        cluster.step("deleting the user, and recreating its name");
        let token = logins.create_token(cluster, "ann").await?;
        shell(cluster)?.out("dmqctl users delete ann")?;
        logins
            .expect_token(cluster, &token, Some(LOGIN_FAILED))
            .await?;
        shell(cluster)?.out(&set("ann", MECHANISM))?;
        logins
            .expect_token(cluster, &token, Some(LOGIN_FAILED))
            .await?;
        logins.expect_token(cluster, &of_bob, None).await
    };
    Box::pin(prepare().await?.test(steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn authorizers_are_reported_and_deny_a_host_in_ipv6_notation() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        let mut logins = Logins(Vec::new());
        for broker in &mut cluster.brokers {
            logins.0.push(broker.add_scram_listener()?);
            broker.set("super.users", "User:ANONYMOUS");
        }
        cluster.brokers[0].set("authorizer.class.name", AUTHORIZER);
        start(cluster).await?;
        expect_authorizers(cluster, json!([0]), json!([1])).await?;

        cluster.step("restarting the other broker with an authorizer");
        let broker = &mut cluster.brokers[1];
        broker.stop().await?;
        broker.set("authorizer.class.name", AUTHORIZER);
        broker.start()?;
        broker.wait_until_ready().await?;
        expect_authorizers(cluster, json!([0, 1]), json!([])).await?;

        cluster.step("denying a host in a spelling that brokers do not print");
        let shell = shell(cluster)?;
        shell.out("echo secret | dmqctl users set ann")?;
        shell.out("dmqctl acls add --allow-principal User:ann --operation write --topic '*'")?;
        let ann = ["produce-as", "ann", "secret"];
        logins.expect(cluster, ann, None).await?;
        // The tests' JVMs have only IPv4.
        let host = "::ffff:7f00:1";
        let acls = [json!({
            "resourceType": "TOPIC", "patternType": "LITERAL", "resourceName": "*", "host": host,
            "principal": "User:ann", "operation": "WRITE", "permission": "DENY",
        })];
        for (edit, error) in [("create", Some("AuthorizationException")), ("delete", None)] {
            let rest = cluster.rest().await?;
            rest.patch("/kafka/acls", &json!({edit: acls}))
                .await?
                .success()?;
            logins.expect(cluster, ann, error).await?;
        }

        cluster.step("logging in with a name that is not ASCII");
        shell.out("echo secret | dmqctl users set josé")?;
        logins
            .expect(
                cluster,
                ["produce-as", "josé", "secret"],
                Some(LOGIN_FAILED),
            )
            .await
    };
    Box::pin(prepare().await?.test(steps)).await
}

/// Starts the brokers, with a topic on each.
async fn start(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.start_brokers().await?;
    cluster.create("on-0", "0").await?;
    cluster.create("on-1", "1").await
}

async fn expect_authorizers(
    cluster: &mut Cluster,
    enabled: Value,
    disabled: Value,
) -> anyhow::Result<()> {
    let expected = json!({"enabled": enabled, "disabled": disabled, "unknown": []});
    let holds = async |cluster: &mut Cluster| {
        let rest = cluster.rest().await?;
        Ok(rest.get("/kafka/authorizers").await?.success()?.json == expected)
    };
    cluster
        .until(&format!("the authorizers are {expected}"), holds)
        .await
}

/// Returns once the brokers use every earlier change. A broker shows a batch's topics before it loads
/// its tokens and ACLs, so that takes two batches.
async fn catch_up(cluster: &mut Cluster) -> anyhow::Result<()> {
    for _ in 0..2 {
        let topic = format!("marker-{}", cluster.end_offset().await?);
        cluster.create(&topic, "0:1").await?;
    }
    Ok(())
}

impl Logins {
    async fn create_token(&self, cluster: &mut Cluster, user: &str) -> anyhow::Result<Token> {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={MECHANISM}\n\
             sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
             username={user} password=secret;"
        );
        fs::write(cluster.quorum.dir().join("user.properties"), login)?;
        catch_up(cluster).await?;
        let line = format!(
            "DelegationTokenCommand --bootstrap-server {} --command-config user.properties \
             --create --max-life-time-period -1",
            self.0[0]
        );
        let printed = cluster.run(&["tool", &line]).await?;
        let row = printed
            .lines()
            .find(|line| line.contains(&format!("User:{user}")));
        let mut cells = row.with_context(|| printed.clone())?.split_whitespace();
        let mut cell = || cells.next().map(str::to_owned).context("too few columns");
        let token = [cell()?, cell()?];
        self.expect_token(cluster, &token, None).await?;
        Ok(token)
    }

    async fn expect_token(
        &self,
        cluster: &mut Cluster,
        [id, hmac]: &Token,
        error: Option<&str>,
    ) -> anyhow::Result<()> {
        self.expect(cluster, ["produce-with-token", id, hmac], error)
            .await
    }

    /// Writes a record to each broker.
    async fn expect(
        &self,
        cluster: &mut Cluster,
        [command, user, password]: [&str; 3],
        error: Option<&str>,
    ) -> anyhow::Result<()> {
        catch_up(cluster).await?;
        for (id, address) in self.0.iter().enumerate() {
            let topic = format!("on-{id}");
            let words = [command, address, MECHANISM, user, password, &topic];
            let result = cluster.try_run(&words).await?;
            let is_expected = match (&result, error) {
                (Ok(_), None) => true,
                (Err(printed), Some(error)) => printed.contains(error),
                _ => false,
            };
            ensure!(is_expected, "{user} on broker {id}: {result:?}");
        }
        Ok(())
    }
}
