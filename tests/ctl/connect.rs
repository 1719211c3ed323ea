//! `watch`, `backup`, and the credentials with which the command-line tools connect.

use std::fs;

use dmq_harness::local::{Process, Quorum, QuorumOptions, free_port, wait_until};
use dmq_harness::terminal::Shell;
use rustix::process::Signal;
use serde_json::Value;

use super::{has, prints, sample_quorum, start_until, url, wait_for_output};

async fn start_watch(shell: &Shell, flags: &str) -> anyhow::Result<Process> {
    start_until(shell, "watch", &format!("dmqctl watch {flags}"), "present").await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn watch_misses_nothing_while_its_node_is_down() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(3).await?;
    // A linearizable read brings node 3 up to date, so that the sample data is not reported.
    shell.out("dmqctl topics list")?;
    let watch = start_watch(&shell, "-o json").await?;
    quorum.fence_broker().await?;
    prints(&watch, "topic/sessions").await?;

    watch.signal(Signal::STOP)?;
    quorum.node(3)?.kill()?;
    let other = url(&mut quorum, 1)?;
    shell.out(&format!(
        "export DMQ_URL={other}; dmqctl topics create brief -r 1; dmqctl topics delete brief
         dmqctl topics create last -r 1"
    ))?;
    watch.signal(Signal::CONT)?;
    prints(&watch, "topic/last").await?;

    let output = watch.output();
    let mut topics = Vec::new();
    for line in output.lines().filter(|line| line.contains("topic/")) {
        let event: Value = serde_json::from_str(line)?;
        assert!(event["time"].is_string(), "{line}");
        let fields = ["change", "object", "state"].map(|name| event[name].as_str().unwrap_or("?"));
        topics.push(fields.join("|"));
    }
    assert_eq!(
        topics,
        [
            "changed|topic/orders|partitions 3, offline 0, under-replicated 2",
            "changed|topic/sessions|partitions 2, offline 1, under-replicated 0",
            "added|topic/brief|partitions 1, offline 0, under-replicated 0",
            "deleted|topic/brief|",
            "added|topic/last|partitions 1, offline 0, under-replicated 0",
        ]
    );
    has(&output, &["broker/103", "fenced at"]);
    assert!(!output.contains("Resynchronised"), "{output}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn watch_resynchronises_when_its_position_is_compacted() -> anyhow::Result<()> {
    let mut quorum =
        Quorum::with_sample_data(QuorumOptions::of(1).with("server.kept-changes", "10")).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    let watch = start_watch(&shell, "").await?;
    watch.signal(Signal::STOP)?;
    quorum.node(1)?.kill()?;
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    shell.out("dmqctl topics create large -p 20; dmqctl topics delete audit")?;
    watch.signal(Signal::CONT)?;
    prints(&watch, "added    topic/large  partitions 20").await?;
    shell.out("dmqctl topics delete large")?;
    prints(&watch, "deleted  topic/large").await?;
    has(
        &watch.output(),
        &["no longer has the changes", "deleted  topic/audit"],
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn backup_to_standard_output_is_complete_or_fails() -> anyhow::Result<()> {
    let (_quorum, shell) = sample_quorum(1).await?;
    let summary = shell.out("dmqctl backup - -o json 2>summary | cat >file; cat summary")?;
    let saved: Value = serde_json::from_str(&summary)?;
    assert_eq!(saved["sha256"], shell.out("sha256sum file")?[..64]);
    shell.out("dmqctl backup - >file; dmq-metadata snapshot dump file")?;
    for (code, line, cause) in [
        (1, "dmqctl backup - >/dev/full", "No space left"),
        (1, "dmqctl backup - 2>&1 | cat", "remove 2>&1"),
        (0, "dmqctl backup - >both 2>&1 || cat both", "remove 2>&1"),
        (0, "dmqctl backup - >/dev/null 2>&1", ""),
        (
            1,
            "exec 3> >(true); wait $!; dmqctl backup - >&3",
            "Broken pipe",
        ),
        (1, "script -qec 'dmqctl backup -' /dev/null", "terminal"),
        (2, "dmq-metadata backup --url $DMQ_URL -", "dmqctl backup -"),
    ] {
        has(&shell.exits(code, line)?, &[cause]);
    }
    shell.out("test ! -e ./-").map(drop)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn backup_is_private_fresh_and_restorable() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    has(&shell.out("dmqctl backup file")?, &["file: cluster dmq"]);
    shell.out("dmqctl topics create kept")?;
    has(&shell.exits(1, "dmqctl backup file")?, &["--force"]);
    has(
        &shell.exits(1, "dmqctl backup no/file")?,
        &["cannot write no/file"],
    );
    shell.out("mkfifo pipe")?;
    for (code, backup) in [
        (1, "dmqctl backup"),
        (2, "dmq-metadata backup --url $DMQ_URL"),
    ] {
        let rejected = shell.exits(code, &format!("{backup} pipe --force"))?;
        has(&rejected, &["not a regular file"]);
    }
    shell.out("test -p pipe")?;
    let saved: Value = serde_json::from_str(&shell.out("dmqctl backup file --force -o json")?)?;
    assert_eq!(saved["sha256"], shell.out("sha256sum file")?[..64]);
    assert_eq!(
        shell.out("stat -c %a file; find . -name '*.part'")?,
        "600\n"
    );

    shell.out("dmqctl topics create lost")?;
    let watch = start_watch(&shell, "").await?;
    quorum.node(1)?.kill()?;
    fs::remove_dir_all(quorum.data_directory(1))?;
    shell.out(&format!(
        "dmq-metadata restore file --node-id 1 --config {} --log-dir {}",
        quorum.configuration_file(1).display(),
        quorum.dir().join("data").display()
    ))?;
    quorum.node(1)?.start()?;
    quorum.node(1)?.wait_until_ready().await?;
    assert_eq!(
        shell.out("dmqctl topics list -o name")?,
        "audit\nkept\norders\nsessions\n"
    );
    prints(&watch, "deleted  topic/lost").await?;
    has(&watch.output(), &["Resynchronised", "new incarnation"]);

    assert_eq!(saved["incarnation"], "1");
    let printed = shell.out("dmqctl backup second")?;
    let incarnation = printed.split_whitespace().next_back().unwrap_or_default();
    assert!(incarnation.starts_with("2-"), "{printed}");
    has(
        &shell.out("dmq-metadata snapshot dump second")?,
        &[incarnation],
    );
    Ok(())
}

/// Creates the certificates, the tokens, and an account for each kind of credential.
const CREDENTIALS: &str = r#"
ec='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'
for ca in ca other-ca; do
  openssl req -x509 $ec -days 365 -subj /CN=$ca -keyout $ca.key -out $ca.pem
done
sign() {
  openssl req $ec -subj /CN=$1 -keyout $1.key -out $1.csr
  echo subjectAltName=$3 > $1.ext
  openssl x509 -req -in $1.csr -CA $2.pem -CAkey $2.key -CAcreateserial -days 365 -extfile $1.ext -out $1.pem
}
sign node ca IP:127.0.0.1
sign ops ca DNS:ops.example
sign untrusted other-ca DNS:ops.example
openssl pkcs8 -topk8 -in ops.key -passout pass:secret -out encrypted.key
openssl ec -in ops.key -aes128 -passout pass:secret -out legacy.key
openssl x509 -in ops.pem -outform DER -out ops.der
(printf '\xef\xbb\xbf'; openssl x509 -in ops.pem -text; cat ops.key) | sed 's/^/  /; s/$/\r/' > both.pem
dmq-metadata token > printed.txt
(printf '# Admin tokens\n#old\n'; dmq-metadata token; echo short) > admin.txt
(echo '# Windows'; cat printed.txt) | iconv -t UTF-16 > wide.txt
for file in node.pem node.key; do sed 's/^/    /' $file > indented-$file; done
dmq-metadata token --token-file token > hash.txt
hashes=$(awk '/^hash:/ { printf "\"%s\",", $2 }' printed.txt hash.txt)
echo "accounts: [{name: ops, role: admin, certificates: [ops.example], tokens: [${hashes%,}]}]" > accounts.yaml
"#;

/// Starts a node with TLS and accounts. Also returns the address of its management port, which
/// requires a client certificate.
pub(super) async fn secure_node() -> anyhow::Result<(Quorum, Shell, String)> {
    let mut quorum = Quorum::prepare(&QuorumOptions::of(1)).await?;
    let shell = Shell::new(&format!("https://{}", url(&mut quorum, 1)?))?;
    shell.out(CREDENTIALS)?;
    let (node, management) = (quorum.node(1)?, free_port()?);
    let path = |file: &str| shell.dir().join(file).display().to_string();
    for port in ["server", "management"] {
        node.set(&format!("tls.{port}.mode"), "permissive");
        node.set(
            &format!("tls.{port}.certificate-file"),
            &path("indented-node.pem"),
        );
        node.set(&format!("tls.{port}.key-file"), &path("indented-node.key"));
        node.set(&format!("tls.{port}.ca-file"), &path("ca.pem"));
    }
    node.set("management.port", &management.to_string());
    node.set("auth.file", &path("accounts.yaml"));
    node.set("auth.admin-token-file", &path("admin.txt"));
    node.start()?;
    // The REST port has no readiness probe while there is a management port.
    let list = "dmqctl topics list --ca-file ca.pem --token-file token";
    wait_for_output(&shell, list, &["No topics found"]).await?;
    Ok((quorum, shell, format!("127.0.0.1:{management}")))
}

/// Both tools take the same flags, and give the same exit code for a request that fails.
const BACKUPS: [&str; 2] = [
    "dmqctl backup --force file",
    "dmq-metadata backup --force file --url $DMQ_URL",
];

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn certificates_and_tokens_are_accepted_by_both_tools() -> anyhow::Result<()> {
    let (mut quorum, shell, _) = secure_node().await?;
    for backup in BACKUPS {
        for flags in [
            "--cert-file ops.pem --key-file ops.key",
            "--cert-file both.pem",
            "--token-file token",
            "--token-file printed.txt",
            "--token-file admin.txt",
            "--token-file wide.txt",
        ] {
            shell.out(&format!("{backup} --ca-file ca.pem {flags}"))?;
        }
        let trusting = "unset SSL_CERT_DIR; DMQ_TOKEN=$(cat token) SSL_CERT_FILE";
        let warnings = shell.out(&format!("{trusting}=ca.pem {backup} 2>&1 >/dev/null"))?;
        assert_eq!(warnings, "");
        has(
            &shell.exits(1, &format!("{trusting}=other-ca.pem {backup}"))?,
            &["UnknownIssuer", "--ca-file"],
        );
    }
    let address = url(&mut quorum, 1)?;
    shell.out(&format!(
        "dmq-metadata backup plain --url {address} --token-file token
         dmqctl contexts set ops --url {address} --ca-file ca.pem --cert-file ops.pem --key-file ops.key
         export DMQCTL_CONFIG=$PWD/contexts.yaml; cd /; dmqctl topics list --context ops"
    ))?;

    // The certificate's date must appear in the table and, as a timestamp, in the JSON.
    let end = "$(openssl x509 -in node.pem -noout -enddate | cut -d= -f2)";
    let date = |format: &str| shell.out(&format!("date -u -d \"{end}\" +{format}"));
    let members = "dmqctl quorum members --context ops";
    wait_for_output(&shell, members, &["CERT-EXPIRES", date("%F")?.trim()]).await?;
    let expiry = format!("\"certificateExpiresAt\": {}000", date("%s")?.trim());
    has(&shell.out(&format!("{members} -o json"))?, &[&expiry]);

    let token = shell.out("cat token")?;
    assert_eq!(shell.out("stat -c %a token")?, "600\n");
    assert!(!shell.out("cat hash.txt")?.contains(token.trim()));
    has(
        &shell.exits(2, "dmq-metadata token --token-file token")?,
        &["already exists"],
    );
    assert_eq!(shell.out("cat token")?, token);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn comments_and_revoked_tokens_grant_nothing() -> anyhow::Result<()> {
    let (mut quorum, shell, _) = secure_node().await?;
    let list = "dmqctl topics list --ca-file ca.pem";
    for line in [
        "'#old'",
        "old",
        "'Admin tokens'",
        "$(grep -a ^hash admin.txt)",
    ] {
        let denied = shell.exits(1, &format!("DMQ_TOKEN={line} {list}"))?;
        has(&denied, &["UNAUTHENTICATED"]);
    }
    let log = wait_until("the node warns about its token file", async || {
        let log = quorum.node(1)?.log();
        Ok(log.contains("line 5 has fewer").then_some(()))
    });
    log.await?;

    shell.out("sed -i 's|^short|// short|' admin.txt")?;
    let denied = shell.exits(1, &format!("DMQ_TOKEN=short {list}"))?;
    has(&denied, &["UNAUTHENTICATED"]);
    wait_until("the node names the invalid line", async || {
        let log = quorum.node(1)?.log();
        Ok(log.contains("line 5 is not a token").then_some(()))
    })
    .await?;
    shell.out("sed -i '$d' admin.txt")?;

    shell.out(
        "cp admin.txt revoked.txt
         echo \"contexts: {a: {urls: $DMQ_URL, caFile: ~/ca.pem, tokenFile: ~/token}}\" |
           iconv -t UTF-16 > contexts.yaml
         HOME=$PWD dmqctl topics list --context a
         sed -i 's/^/# /' admin.txt
         printf 'accounts:\n- name: ops\n  role: admin\n  tokens:\n  # - old\n' > accounts.yaml",
    )?;
    for restarts in [false, true] {
        if restarts {
            quorum.node(1)?.kill()?;
            quorum.node(1)?.start()?;
        }
        for file in ["token", "revoked.txt"] {
            let line = format!("{list} --token-file {file}");
            wait_for_output(&shell, &line, &["UNAUTHENTICATED"]).await?;
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn unusable_credentials_are_reported_with_their_cause() -> anyhow::Result<()> {
    let (_quorum, shell, management) = secure_node().await?;
    for (backup, code) in BACKUPS.into_iter().zip([1, 2]) {
        for (flags, expected) in [
            ("ops.pem --key-file node.key", "does not match"),
            ("ops.pem --key-file encrypted.key", "key is encrypted"),
            ("ops.pem --key-file legacy.key", "key is encrypted"),
            ("ops.pem --key-file missing.key", "--key-file="),
            ("ops.pem", "no private key found"),
            ("ops.key --key-file ops.pem", "no certificate found"),
            ("ops.der --key-file ops.key", "convert it to PEM"),
        ] {
            let line = format!("{backup} --ca-file ca.pem --cert-file {flags}");
            has(&shell.exits(code, &line)?, &[expected]);
        }
        let empty = format!("unset SSL_CERT_DIR; SSL_CERT_FILE=missing {backup}");
        has(&shell.exits(code, &empty)?, &["trust store", "--ca-file"]);
        // These are retried, because the connection may be reset before the TLS alert is read.
        let line =
            format!("{backup} --ca-file ca.pem --cert-file untrusted.pem --key-file untrusted.key");
        wait_for_output(&shell, &line, &["does not trust the issuer"]).await?;
        let line = format!("export DMQ_URL={management}; {backup} --ca-file ca.pem");
        wait_for_output(&shell, &line, &["requires a client certificate"]).await?;
    }
    for (flags, expected) in [
        ("", "--cert-file"),
        ("--token-file hash.txt", "contains the hash of a token"),
        ("--key-file ops.key", "requires --cert-file"),
        (
            "--cert-file both.pem --url ${DMQ_URL/https/http}",
            "requires HTTPS",
        ),
    ] {
        let line = format!("dmqctl topics list --ca-file ca.pem {flags}");
        has(&shell.exits(1, &line)?, &[expected]);
    }
    Ok(())
}
