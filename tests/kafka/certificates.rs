//! Keystores from `openssl` and `keytool`. For each, Java's verdict is compared with the node's,
//! and with the prediction of `kafka check-certificates`.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Distribution;
use dmq_harness::local::{Quorum, QuorumOptions, server_binary, wait_until};

const PROTOCOLS: [&str; 2] = ["TLSv1.3", "TLSv1.2"];
const NO_CERTIFICATE: &str = "sent no certificate";

/// Clients that KRaft and the node accept, each as the user with its name.
const ACCEPTED: [&str; 9] = [
    "v3",
    "v1",
    "v1-chain",
    "authority",
    "pinned",
    "keytool",
    "p521",
    "p521-v1",
    "p521-issuer",
];

/// Clients that the node rejects: whether KRaft accepts each, and the cause that the command gives.
const REJECTED: [(&str, bool, &str); 13] = [
    ("untrusted", false, "is not trusted"),
    ("forged", false, "signature is invalid"),
    ("expired", false, "has expired"),
    ("by-client", false, "not a CA certificate"),
    ("by-leaf", false, "not a CA certificate"),
    ("server-only", false, "extended key usage"),
    ("by-crl-signer", false, "keyCertSign"),
    ("no-signature", false, "digitalSignature"),
    ("netscape", false, "nsCertType"),
    ("outside", false, "violates a name constraint"),
    ("same-subject", true, "names itself"),
    ("sha1", true, "sign it with SHA-256"),
    ("rsa1024", true, "2048 to 8192 bits"),
];

/// Returns what the command printed, if it succeeds.
fn run(dir: &Path, command: &mut Command) -> anyhow::Result<String> {
    let output = command.current_dir(dir).output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{errors}");
    Ok(String::from_utf8(output.stdout)?)
}

fn run_script(dir: &Path, script: &str) -> anyhow::Result<String> {
    run(dir, Command::new("bash").args(["-c", script]))
}

/// Returns the exit code of the command, and what it printed.
fn check(dir: &Path, arguments: &str) -> anyhow::Result<(i32, String)> {
    let mut command = Command::new(server_binary()?);
    command.args(["kafka", "check-certificates"]);
    command.args(arguments.split(' ')).current_dir(dir);
    let output = command.env_remove("KEYSTORE_PASSWORD").output()?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(!printed.contains("-secret"), "a password: {printed}");
    Ok((output.status.code().context("killed")?, printed))
}

fn expect(dir: &Path, arguments: &str, code: i32, part: &str) -> anyhow::Result<()> {
    let (found, printed) = check(dir, arguments)?;
    let is_expected = found == code && printed.contains(part);
    ensure!(is_expected, "{arguments}: exit code {found}: {printed}");
    Ok(())
}

/// A client, and whether Java and the node must accept it.
type Attempt<'a> = (&'a str, bool, bool);

/// Client `n` connects from `127.0.1.n`, because the node logs one rejection per address.
fn connect(quorum: &mut Quorum, host: &str, attempts: &[Attempt<'_>]) -> anyhow::Result<()> {
    let mut java = Distribution::newest()?.java();
    java.arg(format!("-Dport={}", quorum.kafka_port(1)?));
    java.arg(format!("-Dhost={host}")).arg("Handshakes.java");
    let mut expected = Vec::new();
    for (n, (name, by_java, by_node)) in (1..).zip(attempts) {
        for protocol in PROTOCOLS {
            let argument = format!("{name}.properties,{protocol},127.0.1.{n}");
            expected.push(format!("{argument} {by_java} {by_node}"));
            java.arg(argument);
        }
    }
    let output = java.current_dir(quorum.dir()).output()?;
    let printed = String::from_utf8(output.stdout)?;
    ensure!(
        printed.lines().eq(expected.iter().map(String::as_str)),
        "{printed}{}{}",
        String::from_utf8_lossy(&output.stderr),
        quorum.logs()
    );
    Ok(())
}

/// Converts a controller's keystore, and runs the node with the settings that the command prints.
async fn serve(quorum: &mut Quorum, controller: &str, output: &str) -> anyhow::Result<()> {
    let arguments = format!("--controller {controller} --write-pem {output}");
    let (code, printed) = check(&quorum.dir(), &arguments)?;
    ensure!(code == 0, "{printed}");
    let node = quorum.node(1)?;
    if node.is_running() {
        node.stop().await?;
    }
    let settings = printed.lines().filter_map(|line| line.strip_prefix("  "));
    for (key, value) in settings.filter_map(|line| line.split_once(": ")) {
        node.set(key, value);
    }
    node.start()?;
    quorum.serves_kafka(&[1]).await
}

async fn clients(quorum: &mut Quorum) -> anyhow::Result<()> {
    let dir = quorum.dir();
    serve(quorum, "controller.properties", "pem").await?;
    let files = ACCEPTED.map(|name| format!("{name}.properties")).join(" ");
    let (code, printed) = check(&dir, &format!("--controller controller.properties {files}"))?;
    ensure!(code == 0, "{printed}");
    for name in ACCEPTED {
        let principal = format!("accepted as User:{name}\n");
        ensure!(printed.contains(&principal), "{name}: {printed}");
    }
    ensure!(printed.contains("covers 127.0.0.1\n"), "{printed}");

    let mut attempts: Vec<Attempt<'_>> = Vec::new();
    attempts.extend(REJECTED.map(|(name, by_java, _)| (name, by_java, false)));
    attempts.extend(ACCEPTED.map(|name| (name, true, true)));
    connect(quorum, "127.0.0.1", &attempts)?;
    for (n, (name, _, cause)) in (1..).zip(REJECTED) {
        let arguments = format!("--controller controller.properties {name}.properties");
        expect(&dir, &arguments, 1, cause)?;
        // Java withholds a certificate that the node's list of CAs rules out.
        let withheld = name == "untrusted";
        let logged = if withheld { NO_CERTIFICATE } else { cause };
        let (node, address) = (quorum.node(1)?, format!("127.0.1.{n}"));
        let what = format!("the node logs why it rejected {name}");
        let waited = wait_until(&what, async || {
            let is_it = |line: &str| line.contains(&address) && line.contains(logged);
            Ok(node.log().lines().any(is_it).then_some(()))
        });
        waited.await.with_context(|| node.log_tail(20))?;
    }
    Ok(())
}

async fn own_certificates(quorum: &mut Quorum) -> anyhow::Result<()> {
    for name in ["node-p521", "node-keytool"] {
        let controller = format!("{name}.properties --truststore pem/kafka-ca.pem");
        serve(quorum, &controller, name).await?;
        connect(quorum, "127.0.0.1", &[("v1", true, true)])?;
    }
    quorum.node(1)?.set("kafka.advertised-host", "localhost");
    let controller = "localhost.pem --host localhost --truststore pem/kafka-ca.pem";
    serve(quorum, controller, "localhost").await?;
    connect(quorum, "localhost", &[("v1", true, true)])
}

fn mistakes(dir: &Path) -> anyhow::Result<()> {
    std::fs::write(dir.join("passwords"), "store-secret\r\nkey-secret\r\n")?;
    let unchecked = std::fs::read_to_string(dir.join("v1.properties"))?;
    let unchecked = unchecked + "ssl.endpoint.identification.algorithm=\n";
    std::fs::write(dir.join("unchecked.properties"), unchecked)?;
    for (arguments, code, part) in [
        ("jks", 1, "password is wrong or missing"),
        ("jks --password-file passwords", 0, "can serve"),
        ("jks keytool.store", 2, "--truststore"),
        ("properties keytool.store", 0, "User:keytool"),
        ("properties v1.p12", 1, "password is wrong or missing"),
        ("properties missing.jks", 1, "No such file"),
        ("properties v1.key", 1, "no PEM certificate"),
        ("properties --alias other", 1, "--alias: controller"),
        ("properties --host meta-1", 1, "only DNS:controller, IP:"),
        ("properties --host a unchecked.properties", 0, "not cover a"),
        ("properties --write-pem pem", 2, "already exists"),
        (
            "properties v1.pem --principal-mapping-rules RULE:x/y/",
            1,
            "no rule matches",
        ),
    ] {
        let arguments = format!("--controller controller.{arguments}");
        expect(dir, &arguments, code, part)?;
    }
    let sasl = std::fs::read_to_string(dir.join("controller.properties"))?;
    let sasl =
        sasl.replace(":SSL", ":SASL_SSL") + "listener.name.controller.ssl.client.auth=requested";
    std::fs::write(dir.join("sasl.properties"), sasl)?;
    expect(
        dir,
        "--controller sasl.properties --write-pem sasl",
        0,
        "key-file",
    )?;
    ensure!(
        !dir.join("sasl/kafka-ca.pem").exists(),
        "a certificate replaces SASL"
    );
    expect(dir, "--controller rsa1024.pem", 1, "is not supported")?;
    expect(dir, "--controller expired.pem --write-pem no", 1, "expired")?;
    ensure!(!dir.join("no").exists(), "an unusable key was converted");
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes, Kafka and openssl: cargo xtask test kafka"]
async fn keystores_from_kraft_work_or_are_explained() -> anyhow::Result<()> {
    let users = ACCEPTED.map(|name| format!("User:{name};")).concat() + "User:by-leaf";
    let options = QuorumOptions::of(1)
        .with("tls.kafka.mode", "required")
        .with(
            "kafka.ssl-principal-mapping-rules",
            "RULE:^CN=([^,]*).*$/$1/",
        )
        .with("kafka.super-users", &users);
    let mut quorum = Quorum::prepare(&options.with_kafka()).await?;
    let dir = quorum.dir();
    std::fs::write(dir.join("Handshakes.java"), include_str!("Handshakes.java"))?;
    run_script(&dir, include_str!("keystores.sh"))?;

    clients(&mut quorum).await?;
    mistakes(&dir)?;
    own_certificates(&mut quorum).await
}

#[test]
#[ignore = "needs the server, Java and openssl: cargo xtask test kafka"]
fn chains_get_the_verdicts_of_javas_trust_manager() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let dir = temporary.path();
    let table = run_script(dir, include_str!("chains.sh"))?;
    let rows: Vec<Vec<&str>> = table.lines().map(|it| it.split(' ').collect()).collect();
    let files: Vec<&str> = rows.iter().map(|row| row[0]).collect();
    ensure!(!files.is_empty(), "the script created no chains");

    let source = "TrustChains.java";
    std::fs::write(dir.join(source), include_str!("TrustChains.java"))?;
    let by_java = run(dir, Distribution::newest()?.java().arg(source).args(&files))?;
    std::fs::copy(dir.join(files[0]), dir.join("node.pem"))?;
    let flags = "--controller node.pem --truststore trusted.pem";
    let (_, by_node) = check(dir, &format!("{flags} {}", files.join(" ")))?;

    let mut unexpected = Vec::new();
    for row in &rows {
        let file = format!(": {}: ", row[0]);
        for (who, printed, accepts) in [("Java", &by_java, row[1]), ("node", &by_node, row[2])] {
            let line = printed.lines().find(|line| line.contains(&file));
            let line = line.with_context(|| format!("{who}{file}no verdict in {printed}"))?;
            if !line.starts_with(if accepts == "yes" { "ok" } else { "problem" }) {
                unexpected.push(format!("{who}: {line}"));
            }
        }
    }
    ensure!(unexpected.is_empty(), "{unexpected:#?}");
    Ok(())
}
