//! Follows the guides for quorums outside Kubernetes, one after another, against real nodes.
//!
//! The `sh` blocks are joined into one Bash script. Loopback addresses and directories stand in for
//! the machines (see `guides/machines.sh`), and free ports replace the documented ones. Every block
//! runs and must succeed, unless a word after its language says otherwise:
//!
//! - `tls`, `plaintext`: runs only if the security guide was followed, or only if it was not.
//! - `before=F`, `after=F`: calls a function from `guides/scenario.sh`, or a named block.
//! - `exit=N`: must exit with this code.
//! - `output=A,B`: must print these lines.
//! - `background`: a single command that keeps running.
//! - `skip: REASON`: does not run. Allowed only for installation commands and the Java programs.
//! - Any other word names the block, so that a later step can repeat it.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, anyhow, bail, ensure};
use dmq_harness::checkout;
use dmq_harness::local::{CodeBlock, code_blocks, free_port, server_binary};

/// The guides, in the order in which they are followed.
const GUIDES: [&str; 12] = [
    "install",
    "secure",
    "scale",
    "replace-member",
    "upgrade",
    "backup-restore",
    "recover",
    "daily-tasks",
    "move-replicas",
    "remove-broker",
    "sick-broker",
    "java-brokers",
];

/// These guides and the ones for Kubernetes are not part of the sequence. Those for Kafka need
/// Java, so the `kafka` suite covers their settings instead.
const OTHER_GUIDES: [&str; 8] = [
    "kafka-brokers",
    "kafka-chart",
    "migrate-kafka",
    "monitor",
    "rebuild-kafka",
    "restart-brokers",
    "secure-kafka",
    "troubleshoot",
];

/// Languages of blocks that contain no shell commands.
const OTHER_LANGUAGES: [&str; 4] = ["json", "sql", "text", "yaml"];

/// A skipped block must contain one of these commands.
const SKIPPABLE: [&str; 3] = ["cargo install ", "sudo install ", "java -jar "];

/// Turns host `meta-N` into `127.0.0.1N`, and makes paths relative to the machine's directory.
const SUBSTITUTIONS: [(&str, &str); 4] = [
    ("DNS:meta-", "IP:127.0.0.1"),
    ("meta-", "127.0.0.1"),
    ("/etc/", "./etc/"),
    ("/var/", "./var/"),
];

const PORTS: [&str; 4] = ["8080", "8081", "8082", "9093"];

/// Only guards against hangs.
const TIMEOUT_SECONDS: u64 = 360;

/// The two runs are concurrent, because both spend most of their time waiting.
#[test]
#[ignore = "needs a server, curl, jq, openssl and systemd: cargo xtask test tour"]
fn guides_work_in_sequence_with_and_without_tls() -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        let plaintext = scope.spawn(|| follow_guides(false));
        follow_guides(true).context("with TLS")?;
        let result = plaintext.join().map_err(|_| anyhow!("the run panicked"))?;
        result.context("without TLS")
    })
}

#[test]
#[ignore = "checks the guide tests: cargo xtask test tour"]
fn every_guide_is_covered_by_the_walkthrough_test() -> anyhow::Result<()> {
    for entry in fs::read_dir(checkout().join("docs/guides"))? {
        let path = entry?.path();
        let name = path.file_stem().and_then(|stem| stem.to_str());
        let name = name.context("invalid file name")?;
        ensure!(
            GUIDES.contains(&name) || OTHER_GUIDES.contains(&name) || name.ends_with("-kubernetes"),
            "{} is not tested; add it to `GUIDES`",
            path.display()
        );
    }
    Ok(())
}

fn follow_guides(tls: bool) -> anyhow::Result<()> {
    let sandbox = tempfile::tempdir()?;
    let dir = sandbox.path();
    fs::write(dir.join("script.sh"), script(tls)?)?;
    let transcript = dir.join("transcript");
    let output = File::options()
        .create(true)
        .append(true)
        .open(&transcript)?;
    let bin_dir = server_binary()?.with_file_name("");
    let path = format!("{}:{}", bin_dir.display(), std::env::var("PATH")?);
    let deadline = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() + TIMEOUT_SECONDS;
    let status = Command::new("bash")
        .arg("script.sh")
        .current_dir(dir)
        .env_clear()
        .env("PATH", path)
        .env("HOME", dir)
        .env("SANDBOX", dir)
        .env("BASH_ENV", checkout().join("tests/tour/guides/machines.sh"))
        .env("DEADLINE", deadline.to_string())
        // The guides create many data directories, so keep each one small.
        .env("DMQ_SEGMENT_BYTES", "1048576")
        // The fake brokers send no regular heartbeats.
        .env("BROKER_SESSION_TIMEOUT_MS", "3600000")
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .status()?;
    if status.success() {
        return Ok(());
    }
    let text = fs::read_to_string(&transcript)?;
    let step = text.lines().rfind(|line| line.starts_with("==> "));
    let mut report = vec![step.unwrap_or_default().to_owned(), tail(&transcript, 30)];
    for entry in fs::read_dir(dir.join("services"))? {
        report.push(tail(&entry?.path(), 10));
    }
    bail!("{status}\n{}", report.join("\n"))
}

/// Returns the name of a file, followed by its last lines.
fn tail(file: &Path, count: usize) -> String {
    let text = fs::read_to_string(file).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let last = lines[lines.len().saturating_sub(count)..].join("\n");
    format!("--- {}\n{last}", file.display())
}

fn script(tls: bool) -> anyhow::Result<String> {
    let ports = PORTS.iter().map(|_| free_port());
    let ports = ports.collect::<anyhow::Result<Vec<u16>>>()?;
    let mut parts = vec![
        localise("REST_PORT=8080 KAFKA_PORT=8081 PEER_PORT=9093", &ports),
        include_str!("guides/scenario.sh").to_owned(),
    ];
    for guide in GUIDES.iter().filter(|guide| tls || **guide != "secure") {
        let page = format!("docs/guides/{guide}.md");
        for block in code_blocks(&page)? {
            let place = format!("{page}:{}", block.line);
            if should_run(&block, tls).with_context(|| place.clone())? {
                parts.push(format!("echo '==> {place}'"));
                parts.push(apply_tag(&block.tag, localise(&block.text, &ports))?);
            }
        }
    }
    Ok(parts.join("\n"))
}

/// Fails for a block that could contain commands but is neither run nor validly skipped.
fn should_run(block: &CodeBlock, tls: bool) -> anyhow::Result<bool> {
    if OTHER_LANGUAGES.contains(&block.language.as_str()) {
        return Ok(false);
    }
    ensure!(
        block.language == "sh",
        "the block's language must be `sh` or one of {OTHER_LANGUAGES:?}"
    );
    if let Some(reason) = block.tag.strip_prefix("skip:") {
        ensure!(!reason.trim().is_empty(), "`skip:` needs a reason");
        ensure!(
            SKIPPABLE
                .iter()
                .any(|&command| block.text.contains(command)),
            "only installation commands and the Java programs may be skipped"
        );
        return Ok(false);
    }
    let other_run = if tls { "plaintext" } else { "tls" };
    Ok(!block.tag.split(' ').any(|word| word == other_run))
}

/// Rewrites the hosts, paths and ports in a block.
fn localise(commands: &str, ports: &[u16]) -> String {
    let mut commands = commands.to_owned();
    for (documented, local) in SUBSTITUTIONS {
        commands = commands.replace(documented, local);
    }
    // Use placeholders, because a free port such as 18081 can contain a documented one.
    for (position, documented) in PORTS.into_iter().enumerate() {
        commands = commands.replace(documented, &format!("<port {position}>"));
    }
    for (position, port) in ports.iter().enumerate() {
        commands = commands.replace(&format!("<port {position}>"), &port.to_string());
    }
    commands
}

/// Wraps the commands of a block as its tag requires.
fn apply_tag(tag: &str, mut commands: String) -> anyhow::Result<String> {
    let (mut before, mut after) = (Vec::new(), Vec::new());
    for word in tag.split_whitespace() {
        match word.split_once('=').unwrap_or((word, "")) {
            ("tls" | "plaintext", "") => {}
            ("before", function) => before.push(function),
            ("after", function) => after.push(function),
            ("exit", code) => {
                let actual = format!("$(set +e; (\n{commands}\n) >&2; echo $?)");
                commands = format!("expect 'the exit code' {code} \"{actual}\"");
            }
            ("output", lines) => {
                let actual = format!("$({{\n{commands}\n}} | paste -sd, -)");
                commands = format!("expect 'the output' {lines} \"{actual}\"");
            }
            ("background", "") => commands = format!("start_service background {commands}"),
            (name, "") => commands = format!("{name}() {{\n{commands}\n}}\n{name}"),
            _ => bail!("unknown word `{word}` on a code block"),
        }
    }
    Ok([before.join("\n"), commands, after.join("\n")].join("\n"))
}
