//! How the node and `dmqctl` report invalid or expiring certificates, and other files that fail to
//! reload.

use anyhow::ensure;
use dmq_crd::TlsPort;
use dmq_files::accounts::hash;
use dmq_harness::local::{Node, Quorum, QuorumOptions, free_port, wait_until};
use dmq_harness::terminal::Shell;
use dmq_operator::certificates::usable_bundle;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use reqwest::Method;
use serde_json::Value;

/// Generates `<name>.pem` and `<name>.key` for each case. The signed certificates are valid for
/// nodes 1 to 3 and `127.0.0.1`.
const FILES: &str = r#"
ec='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1'
names=subjectAltName=IP:127.0.0.1,URI:dmq://dmq/node/1,URI:dmq://dmq/node/2,URI:dmq://dmq/node/3
openssl req -x509 $ec -nodes -days 3650 -subj /CN=ca -keyout ca.key -out ca.pem
sign() {
  openssl req $2 -nodes -subj /CN=$1 -keyout $1.key -out $1.csr
  printf "$names\n$4" > $1.ext
  openssl x509 -req -in $1.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days $3 -extfile $1.ext -out $1.pem
}
sign good "$ec" 365
sign day "$ec" 1
sign authority "$ec" 365 basicConstraints=CA:TRUE
sign p521 '-newkey ec -pkeyopt ec_paramgen_curve:secp521r1' 365
sign rsa1024 '-newkey rsa:1024' 365
cat ca.pem good.pem > reversed.pem
cp good.key reversed.key
# Newer versions of openssl need a flag to generate a v1 certificate.
v1=$(openssl req -help 2>&1 | grep -o -m1 -e -x509v1 || true)
: > empty.cnf
openssl req -x509 $v1 -config empty.cnf $ec -nodes -days 365 -subj /CN=v1 -keyout v1.key -out v1.pem
"#;

/// Each row has the file name, the offending setting, and the cause and fix expected in the
/// message.
const DEFECTS: [[&str; 4]; 5] = [
    ["v1", "certificate-file", "X.509 v1", "subjectAltName"],
    [
        "reversed",
        "certificate-file",
        "wrong order",
        "put that one first",
    ],
    ["p521", "key-file", "key type is not supported", "P-256"],
    ["rsa1024", "key-file", "key type is not supported", "2048"],
    ["authority", "certificate-file", "CA:TRUE", "CA:FALSE"],
];

/// Prepares nodes without starting them, and returns a shell in the certificate directory.
async fn prepare(nodes: u32) -> anyhow::Result<(Quorum, Shell)> {
    let mut quorum = Quorum::prepare(&QuorumOptions::of(nodes)).await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", quorum.node(1)?.rest_port))?;
    shell.out(FILES)?;
    Ok((quorum, shell))
}

/// Enables TLS on a port using the files `<port>-<node id>.*`. Plaintext remains allowed.
fn enable_tls(node: &mut Node, shell: &Shell, port: &str) {
    let own = format!("{port}-{}", node.id);
    node.set(&format!("tls.{port}.mode"), "permissive");
    for (key, file) in [
        ("certificate-file", format!("{own}.pem")),
        ("key-file", format!("{own}.key")),
        ("ca-file", "ca.pem".to_owned()),
    ] {
        let path = shell.dir().join(file).display().to_string();
        node.set(&format!("tls.{port}.{key}"), &path);
    }
}

fn install(shell: &Shell, name: &str, port: &str, id: u32) -> anyhow::Result<()> {
    let line = format!("cp {name}.pem {port}-{id}.pem; cp {name}.key {port}-{id}.key");
    shell.out(&line).map(drop)
}

/// Waits for a log line that contains all of `parts`, ignoring the first `skipped` bytes.
async fn logs(node: &Node, skipped: usize, parts: &[&str]) -> anyhow::Result<()> {
    wait_until(&format!("node {} logs {parts:?}", node.id), async || {
        let log = node.log();
        let mut lines = log[skipped..].lines();
        let found = lines.any(|line| parts.iter().all(|part| line.contains(part)));
        Ok(found.then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn certificate_error_at_startup_names_file_cause_and_fix() -> anyhow::Result<()> {
    for port in ["peers", "server"] {
        let (mut quorum, shell) = prepare(1).await?;
        let node = quorum.node(1)?;
        enable_tls(node, &shell, port);
        for [name, key, cause, fix] in DEFECTS {
            install(&shell, name, port, 1)?;
            let skipped = node.log().len();
            node.start()?;
            logs(node, skipped, &[&format!("tls.{port}.{key}"), cause, fix]).await?;
            if name == "authority" {
                // Some clients accept this certificate, so the node must still start.
                node.wait_until_ready().await?;
            } else {
                ensure!(node.wait_for_exit().await?.code() == Some(2), "{name}");
            }
        }
        if port == "server" {
            let printed = shell.exits(1, "dmqctl topics list --ca-file ca.pem")?;
            ensure!(printed.contains("CA:FALSE"), "{printed}");
        }
    }
    Ok(())
}

/// Replaces the CA with an RSA one, and issues a certificate whose key is stored in both encodings.
/// cert-manager writes PKCS#1 by default.
const RSA_FILES: &str = r"
openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=ca -keyout ca.key -out ca.pem
openssl req -newkey rsa:2048 -nodes -subj /CN=rsa -keyout pkcs8.key -out rsa.csr
openssl x509 -req -in rsa.csr -CA ca.pem -CAkey ca.key -days 365 -extfile good.ext -out pkcs8.pem -CAcreateserial
cp pkcs8.pem pkcs1.pem
# Only newer versions of openssl have this flag, and need it.
openssl rsa -in pkcs8.key -out pkcs1.key $(openssl rsa -help 2>&1 | grep -o -m1 -e -traditional)
grep -q 'BEGIN RSA PRIVATE KEY' pkcs1.key && grep -q 'BEGIN PRIVATE KEY' pkcs8.key
";

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn rsa_keys_in_both_encodings_work_in_the_node_and_the_operator() -> anyhow::Result<()> {
    let (mut quorum, shell) = prepare(3).await?;
    shell.out(RSA_FILES)?;
    for (id, name) in [(1, "pkcs1"), (2, "pkcs8"), (3, "pkcs1")] {
        let read = |file: String| std::fs::read(shell.dir().join(file)).map(ByteString);
        let data = [
            ("tls.crt".to_owned(), read(format!("{name}.pem"))?),
            ("tls.key".to_owned(), read(format!("{name}.key"))?),
            ("ca.crt".to_owned(), read("ca.pem".to_owned())?),
        ];
        let secret = Secret {
            data: Some(data.into()),
            ..Secret::default()
        };
        let needed = [format!("dmq://dmq/node/{id}")].into();
        usable_bundle(&secret, TlsPort::Peers, &needed, Timestamp::now())
            .map_err(anyhow::Error::msg)?;
        let node = quorum.node(id)?;
        for port in ["peers", "server"] {
            enable_tls(node, &shell, port);
            install(&shell, name, port, id)?;
        }
        node.set("tls.peers.mode", "required");
        node.start()?;
    }
    // A node becomes ready only once it has reached a controller over TLS.
    for node in quorum.nodes() {
        node.wait_until_ready().await?;
        let url = format!("https://127.0.0.1:{}", node.rest_port);
        shell.out(&format!("dmqctl topics list --url {url} --ca-file ca.pem"))?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn certificate_error_on_reload_names_file_cause_and_fix() -> anyhow::Result<()> {
    const PORTS: [&str; 2] = ["peers", "server"];
    let (mut quorum, shell) = prepare(1).await?;
    let node = quorum.node(1)?;
    for port in PORTS {
        enable_tls(node, &shell, port);
        install(&shell, "good", port, 1)?;
    }
    node.start()?;
    node.wait_until_ready().await?;
    // Skip `rsa1024`: its message is the same as that of `p521`, and repeats are not logged.
    for [name, key, cause, fix] in DEFECTS.into_iter().filter(|[name, ..]| *name != "rsa1024") {
        let skipped = node.log().len();
        for port in PORTS {
            install(&shell, name, port, 1)?;
        }
        for port in PORTS {
            logs(node, skipped, &[&format!("tls.{port}.{key}"), cause, fix]).await?;
        }
    }
    shell.out("dmqctl topics list --ca-file ca.pem").map(drop)
}

/// Waits until `dmqctl check` reports exactly these alarms. Ignores disk warnings, because the test
/// host may be low on space.
async fn check_reports(shell: &Shell, expected: &[(u32, &str)]) -> anyhow::Result<()> {
    let reason =
        |(id, name): &(u32, &str)| format!("node {id} has raised alarm {name}; check its log");
    let expected: Vec<String> = expected.iter().map(reason).collect();
    wait_until(&format!("`check` reports {expected:?}"), async || {
        let output = shell
            .command("DMQ_TOKEN=secret dmqctl check -o json")
            .output()?;
        let mut verdict: Value = serde_json::from_slice(&output.stdout)?;
        let mut reasons: Vec<String> = serde_json::from_value(verdict["reasons"].take())?;
        ensure!(output.status.success() == reasons.is_empty(), "{output:?}");
        reasons.retain(|reason| !reason.starts_with("disk usage on"));
        Ok((reasons == expected).then_some(()))
    })
    .await
}

async fn has_metrics(node: &Node, lines: &[String]) -> anyhow::Result<()> {
    wait_until(&format!("the metrics contain {lines:?}"), async || {
        let text = node
            .rest()?
            .send(Method::GET, "/metrics", None, &[])
            .await?
            .text;
        Ok(lines.iter().all(|line| text.contains(line)).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn expiring_certificate_on_an_unreachable_node_fails_check() -> anyhow::Result<()> {
    let (mut quorum, shell) = prepare(3).await?;
    for node in quorum.nodes() {
        enable_tls(node, &shell, "peers");
        install(&shell, "good", "peers", node.id)?;
    }
    // Node 3 advertises a closed port, and never campaigns.
    let hidden = quorum.node(3)?;
    hidden.set(
        "server.advertised-url",
        &format!("http://127.0.0.1:{}", free_port()?),
    );
    hidden.set("dmq.kraft.raft.election-timeout-ms", "600000");
    install(&shell, "day", "peers", 3)?;
    quorum.start_all()?;
    quorum.registered().await?;
    check_reports(&shell, &[(3, "CERTIFICATE_EXPIRING")]).await?;
    let hidden = quorum.node(3)?;
    hidden.wait_until_ready().await?;
    let alarm = r#"dmq_alarm{alarm="CERTIFICATE_EXPIRING"} 1"#;
    has_metrics(hidden, &[alarm.to_owned()]).await?;
    install(&shell, "good", "peers", 3)?;
    check_reports(&shell, &[]).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn failed_reload_raises_an_alarm_until_the_file_is_fixed() -> anyhow::Result<()> {
    let (mut quorum, shell) = prepare(1).await?;
    let mut files = vec![("dmq.kraft.cluster.nodes", quorum.configuration_file(1))];
    let node = quorum.node(1)?;
    let accounts = format!(
        "accounts: [{{name: a, role: reader, tokens: ['{}']}}]",
        hash("secret")
    );
    let services = format!(
        r#"{{"services": {{"storage-services": []}}, "jwt": {{"secret": "{}"}}}}"#,
        "k".repeat(32)
    );
    node.set("compat.dmq-java", "true");
    for (setting, text) in [
        ("auth.file", &*accounts),
        ("auth.admin-token-file", "admin-secret"),
        ("compat.services-file", &*services),
        ("compat.users-file", "users: []"),
    ] {
        let file = shell.dir().join(setting);
        std::fs::write(&file, text)?;
        node.set(setting, &file.display().to_string());
        files.push((setting, file));
    }
    for (setting, port) in [("tls.peers", "peers"), ("tls.server", "server")] {
        enable_tls(node, &shell, port);
        install(&shell, "good", port, 1)?;
        files.push((setting, shell.dir().join(format!("{port}-1.key"))));
    }
    node.start()?;
    node.wait_until_ready().await?;
    let gauges = |value: u8| -> Vec<String> {
        let settings = files.iter().map(|(setting, _)| setting);
        settings
            .map(|setting| format!("dmq_config_reload_failed{{setting=\"{setting}\"}} {value}"))
            .collect()
    };
    let mut saved = Vec::new();
    for (_, file) in &files {
        saved.push((file, std::fs::read(file)?));
        std::fs::write(file, "\0")?;
    }
    has_metrics(node, &gauges(1)).await?;
    check_reports(&shell, &[(1, "RELOAD_FAILED")]).await?;
    node.wait_until_ready().await?;
    for (file, content) in saved {
        std::fs::write(file, content)?;
    }
    has_metrics(node, &gauges(0)).await?;
    check_reports(&shell, &[]).await
}
