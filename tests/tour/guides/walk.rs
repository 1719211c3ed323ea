//! Follows the guides for hosts, one after another, against real nodes. The `tour` and `kafka`
//! suites share this file.
//!
//! The `sh` blocks are joined into one Bash script. Loopback addresses and directories stand in for
//! the machines (see `machines.sh`), and free ports replace the documented ones. Every block runs and
//! must succeed, unless a word after its language says otherwise:
//!
//! - `open`: runs only if the walk starts from an open cluster that was installed by hand.
//! - `brokers`: runs only with real brokers.
//! - `optional`: belongs to an alternative that no walk takes.
//! - `follows=GUIDE`: follows another guide first.
//! - `before=F`, `after=F`: calls a function from `scenario.sh` or `security.sh`, or a named block.
//! - `exit=N`: must exit with this code.
//! - `output=A,B`: must print these lines.
//! - `background`: a single command that keeps running.
//! - `skip: REASON`: does not run. Allowed only for installation commands and the Java programs.
//! - Any other word names the block, so that a later step can repeat it.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, bail, ensure};
use dmq_harness::checkout;
use dmq_harness::local::{CodeBlock, code_blocks, free_port, server_binary};

/// Languages of blocks that contain no shell commands.
const OTHER_LANGUAGES: [&str; 5] = ["json", "properties", "sql", "text", "yaml"];

/// A skipped block must contain one of these commands.
const SKIPPABLE: [&str; 3] = ["cargo install ", "sudo install ", "java -jar "];

/// Turns host `meta-N` into `127.0.0.1N`, and `kafka-N` into `127.0.0.2N`.
const SUBSTITUTIONS: [(&str, &str); 7] = [
    ("meta-", "127.0.0.1"),
    ("kafka-$id", "127.0.0.2$id"),
    ("kafka-0", "127.0.0.20"),
    ("kafka-1", "127.0.0.21"),
    ("kafka-2", "127.0.0.22"),
    ("kafka-3", "127.0.0.23"),
    ("/opt/kafka/bin/", ""),
];

const PORTS: [&str; 8] = [
    "8080", "8081", "8082", "9091", "9092", "9093", "9094", "9193",
];
const PORT_VARIABLES: &str =
    "REST_PORT=8080 PEER_PORT=9093 KAFKA_PORT=9193 BROKER_PORT=9091 CLIENT_PORT=9092";

/// Only guards against hangs.
const TIMEOUT_SECONDS: u64 = 360;
const TIMEOUT_SECONDS_WITH_BROKERS: u64 = 2400;

pub(crate) struct Walk<'a> {
    pub(crate) guides: &'a [&'a str],
    /// Whether to start from an open cluster that serves Kafka, instead of from empty machines.
    pub(crate) is_open: bool,
    /// Runs Java with Kafka's jars. Without it, no Kafka broker runs.
    pub(crate) java: Option<Command>,
}

impl Walk<'_> {
    pub(crate) fn follow(&self) -> anyhow::Result<()> {
        let sandbox = tempfile::tempdir()?;
        let dir = sandbox.path();
        fs::write(dir.join("script.sh"), self.script()?)?;
        let transcript = dir.join("transcript");
        let output = File::options()
            .create(true)
            .append(true)
            .open(&transcript)?;
        let bin_dir = server_binary()?.with_file_name("");
        let path = format!("{}:{}", bin_dir.display(), std::env::var("PATH")?);
        let timeout = if self.java.is_some() {
            TIMEOUT_SECONDS_WITH_BROKERS
        } else {
            TIMEOUT_SECONDS
        };
        let deadline = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() + timeout;
        let mut bash = Command::new("bash");
        bash.arg("script.sh")
            .current_dir(dir)
            .env_clear()
            .env("PATH", path)
            .env("HOME", dir)
            .env("SANDBOX", dir)
            .env("TMPDIR", dir)
            .env("BASH_ENV", checkout().join("tests/tour/guides/machines.sh"))
            .env("DEADLINE", deadline.to_string())
            // The guides create many data directories, so keep each one small.
            .env("DMQ_SEGMENT_BYTES", "1048576")
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        if let Some(java) = &self.java {
            let arguments: Vec<_> = java.get_args().collect();
            bash.env("JAVA_ARGUMENTS", arguments.join("\n".as_ref()));
        } else {
            // The fake brokers send no regular heartbeats.
            bash.env("BROKER_SESSION_TIMEOUT_MS", "3600000");
        }
        let status = bash.status()?;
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

    fn script(&self) -> anyhow::Result<String> {
        let ports = PORTS.iter().map(|_| free_port());
        let ports = ports.collect::<anyhow::Result<Vec<u16>>>()?;
        let mut parts = vec![
            localise(PORT_VARIABLES, &ports),
            r#"source "${BASH_ENV%/*}/scenario.sh""#.to_owned(),
            r#"source "${BASH_ENV%/*}/security.sh""#.to_owned(),
        ];
        if self.is_open {
            parts.push("install_open_cluster".to_owned());
        }
        for guide in self.guides {
            parts.push(self.steps(guide, &ports)?);
        }
        Ok(parts.join("\n"))
    }

    fn steps(&self, guide: &str, ports: &[u16]) -> anyhow::Result<String> {
        let (page, mut parts) = (format!("docs/guides/{guide}.md"), Vec::new());
        for mut block in code_blocks(&page)? {
            let place = format!("{page}:{}", block.line);
            if !self.should_run(&block).with_context(|| place.clone())? {
                continue;
            }
            for other in block
                .tag
                .split(' ')
                .filter_map(|word| word.strip_prefix("follows="))
            {
                parts.push(self.steps(other, ports)?);
            }
            if self.java.is_none() {
                block.text = block.text.replace(" --brokers kafka-0,kafka-1,kafka-2", "");
            }
            parts.push(format!("echo '==> {place}'"));
            parts.push(apply_tag(&block.tag, localise(&block.text, ports))?);
        }
        Ok(parts.join("\n"))
    }

    /// Fails for a block that could contain commands but is neither run nor validly skipped.
    fn should_run(&self, block: &CodeBlock) -> anyhow::Result<bool> {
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
        Ok(block.tag.split(' ').all(|word| match word {
            "open" => self.is_open,
            "brokers" => self.java.is_some(),
            _ => word != "optional",
        }))
    }
}

/// Returns the name of a file, followed by its last lines.
fn tail(file: &Path, count: usize) -> String {
    let text = fs::read_to_string(file).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let last = lines[lines.len().saturating_sub(count)..].join("\n");
    format!("--- {}\n{last}", file.display())
}

/// Rewrites the hosts and ports in a block.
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
            ("open" | "brokers", "") | ("follows", _) => {}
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
