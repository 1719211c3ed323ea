//! Runs every command of the quickstart and the REST API reference as a user would. Each code
//! block has a tag after its language, as in ` ```sh tour `.
//!
//! The tests make only two substitutions: free ports replace the ranges starting at 8080 and 9093,
//! and the binary under test replaces `cargo run --`.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, bail};
use dmq_harness::local::{
    Process, Rest, code_blocks, free_ports_in_a_row, page_blocks, server_binary, wait_until,
};
use serde_json::{Value, json};

fn blocks_marked(mark: &str) -> anyhow::Result<Vec<String>> {
    let all = page_blocks("docs/quickstart.md")?;
    let marked: Vec<String> = all
        .into_iter()
        .filter(|(known, _)| known == mark)
        .map(|(_, body)| body)
        .collect();
    anyhow::ensure!(!marked.is_empty(), "the quickstart has no block `{mark}`");
    Ok(marked)
}

/// The base ports that replace those in the manual for one test run.
struct Ports {
    rest: u16,
    grpc: u16,
}

impl Ports {
    fn allocate() -> anyhow::Result<Self> {
        Ok(Self {
            rest: free_ports_in_a_row(3)?,
            grpc: free_ports_in_a_row(3)?,
        })
    }

    /// Replaces whole numbers only, because an allocated port such as 19094 contains a default one.
    fn apply(&self, text: &str) -> String {
        let runs = text
            .as_bytes()
            .chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
        runs.map(String::from_utf8_lossy)
            .map(|run| match run.parse::<u16>() {
                Ok(port @ 8080..=8082) => (self.rest + (port - 8080)).to_string(),
                Ok(port @ 9093..=9095) => (self.grpc + (port - 9093)).to_string(),
                _ => run.into_owned(),
            })
            .collect()
    }

    /// Returns environment variables that put `dmqctl` on the `PATH` and point it at the first
    /// node.
    fn environment(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let bin_dir = server_binary()?.with_file_name("");
        let path = format!("{}:{}", bin_dir.display(), std::env::var("PATH")?);
        let url = self.apply("localhost:8080");
        Ok([("PATH".to_owned(), path), ("DMQ_URL".to_owned(), url)].into())
    }
}

#[test]
#[ignore = "checks the quickstart test: cargo xtask test tour"]
fn allocated_port_is_not_replaced_again() {
    let (rest, grpc) = (18_081, 19_094);
    let replaced = Ports { rest, grpc }.apply("a:8080,8081 9093");
    assert_eq!(replaced, "a:18081,18082 19094");
}

/// Runs one line in a shell and returns its stdout. Every command in the line must succeed.
fn run_line(line: &str, variables: &mut BTreeMap<String, String>) -> anyhow::Result<String> {
    // Variable assignments carry over to later lines, as in an interactive shell.
    let assigned = line.split_once('=').map(|(name, _)| name).filter(|name| {
        name.bytes()
            .all(|byte| byte.is_ascii_uppercase() || byte == b'_')
    });
    let script = match assigned {
        Some(name) => format!("set -eu; {line}; printf %s \"${name}\""),
        None => format!("set -eu; {line}"),
    };
    // Use a temporary directory, because the command may write files.
    let dir = tempfile::tempdir()?;
    let output = Command::new("bash")
        .args(["-c", &script])
        .envs(&*variables)
        .current_dir(dir.path())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        bail!(
            "`{line}` failed: {text}{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    if let Some(name) = assigned {
        variables.insert(name.to_owned(), text.clone());
    }
    Ok(text)
}

/// Runs each line of a block and returns the outputs.
fn run_block(block: &str, variables: &mut BTreeMap<String, String>) -> anyhow::Result<Vec<String>> {
    block
        .lines()
        .map(|line| run_line(line, variables))
        .collect()
}

/// A running `dev` process with piped stdin for sending keys.
struct Dev {
    child: Child,
    ports: Ports,
    dir: tempfile::TempDir,
}

impl Dev {
    fn start(more: &[&str]) -> anyhow::Result<Self> {
        let (ports, dir) = (Ports::allocate()?, tempfile::tempdir()?);
        let child = Command::new(server_binary()?)
            .args(["dev", &format!("--rest-port={}", ports.rest)])
            .arg(format!("--grpc-port={}", ports.grpc))
            .args(more)
            .current_dir(dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()?;
        Ok(Self { child, ports, dir })
    }

    fn type_key(&mut self, key: &str) -> anyhow::Result<()> {
        let input = self.child.stdin.as_mut().context("no standard input")?;
        Ok(writeln!(input, "{key}")?)
    }

    /// Waits until the nodes at these port offsets agree that one of them is the controller, and
    /// returns the term.
    async fn controlled_by(&self, nodes: &[u16]) -> anyhow::Result<u64> {
        agreed(nodes.iter().map(|node| self.ports.rest + node).collect()).await
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn agreed(ports: Vec<u16>) -> anyhow::Result<u64> {
    let mut views = Vec::new();
    let term = wait_until("all nodes agree on a live controller", async || {
        views.clear();
        for port in &ports {
            let view = Rest::new(*port)?.get("/controller").await;
            views.push(view.map_or_default(|view| view.json));
        }
        let first = &views[0];
        let leads = views.iter().any(|view| view["isLeader"] == json!(true));
        let same = views
            .iter()
            .all(|view| view["leaderId"] == first["leaderId"] && view["term"] == first["term"]);
        Ok(first["term"].as_u64().filter(|_| leads && same))
    })
    .await;
    term.with_context(|| format!("last responses: {views:?}"))
}

#[tokio::test]
#[ignore = "needs a server and curl: cargo xtask test tour"]
async fn tour_commands_work_as_written() -> anyhow::Result<()> {
    let line = blocks_marked("tour:dev")?.concat();
    assert_eq!(line.trim(), "cargo run -- dev");
    let readme = code_blocks("README.md")?;
    assert!(
        readme.iter().any(|block| block.text.starts_with(&line)),
        "{readme:?}"
    );
    let mut dev = Dev::start(&[])?;
    let mut variables = dev.ports.environment()?;
    let first_term = dev.controlled_by(&[0, 1, 2]).await?;
    wait_until("the fake brokers are online", async || {
        let list = Rest::new(dev.ports.rest)?.get("/brokers").await?.json;
        let brokers = list.as_array().map_or(&[][..], Vec::as_slice);
        let online = brokers
            .iter()
            .filter(|broker| broker["fenced"] == json!(false))
            .count();
        Ok((online == 3).then_some(()))
    })
    .await?;

    let [first, preview, mistake] = &blocks_marked("tour")?[..] else {
        bail!("expected exactly three `tour` blocks");
    };
    let out = run_block(&dev.ports.apply(first), &mut variables)?;
    assert!(out[0].contains("node 1 at http"), "{}", out[0]);
    assert_eq!(out[1], "topic orders created\n");
    assert!(out[2].contains("1 config changed"), "{}", out[2]);
    assert!(out[3].contains("retention.ms=86400000"), "{}", out[3]);
    let out = run_block(&dev.ports.apply(preview), &mut variables)?;
    assert_eq!(out[0].matches("Online").count(), 3, "{}", out[0]);
    assert!(out[1].contains("2 -> 0"), "{}", out[1]);
    let out = run_block(mistake, &mut variables)?;
    assert!(out[2].contains("orders"), "{}", out[2]);
    assert_eq!(out[3], "topic orders undeleted\n");

    dev.type_key("k")?;
    let term = dev.controlled_by(&[1, 2]).await?;
    assert!(term > first_term, "term {term} after {first_term}");
    let block = dev.ports.apply(&blocks_marked("tour:after-kill")?.concat());
    let out = run_block(&block, &mut variables)?;
    assert!(out[0].contains("Controller"), "{out:?}");
    assert!(
        out[2].contains("orders") && out[2].contains("payments"),
        "{out:?}"
    );

    dev.type_key("r")?;
    dev.controlled_by(&[0, 1, 2]).await?;
    wait_until("the restarted node is ready", async || {
        let rest = Rest::new(dev.ports.rest)?;
        let ready = rest.send(reqwest::Method::GET, "/readyz", None, &[]).await;
        Ok(ready
            .ok()
            .filter(|response| response.status == 200)
            .map(drop))
    })
    .await?;
    let block = dev
        .ports
        .apply(&blocks_marked("tour:after-return")?.concat());
    let out = run_block(&block, &mut variables)?;
    assert!(out[0].contains("Controller"), "{}", out[0]);
    assert!(out[1].contains("payments"), "{}", out[1]);

    dev.type_key("q")?;
    let status = wait_until("dev exits on `q`", async || Ok(dev.child.try_wait()?)).await?;
    assert!(status.success(), "{status}");
    let data = dev.dir.path().join("data/dev");
    assert!(data.is_dir(), "the documented data directory is missing");
    Ok(())
}

/// Each documented response must have the same fields as the real one, or the same status if there
/// is no body.
#[tokio::test]
#[ignore = "needs a server and curl: cargo xtask test tour"]
async fn rest_reference_examples_match_real_responses() -> anyhow::Result<()> {
    let dev = Dev::start(&["--brokers=0"])?;
    dev.controlled_by(&[0, 1, 2]).await?;
    let (mut variables, mut out, mut compared) = (BTreeMap::new(), String::new(), 0);
    for (mark, block) in page_blocks("docs/reference/rest-api.md")? {
        if mark == "rest" {
            let block = dev.ports.apply(&block);
            out = run_block(&block, &mut variables)?.pop().unwrap_or_default();
        } else if mark == "answer" {
            assert_eq!(shape(&out)?, shape(&block)?, "{out}");
            compared += 1;
        }
    }
    assert!(compared > 10, "only {compared} responses were compared");
    Ok(())
}

/// Returns the part of a response that is the same in every run: an object's field names, or a
/// number. For an array, only the first item is used.
fn shape(response: &str) -> anyhow::Result<Vec<String>> {
    // A stream has one object per line.
    let first = response.lines().next().unwrap_or_default();
    let response: Value = serde_json::from_str(first).context(response.to_owned())?;
    Ok(match response.get(0).unwrap_or(&response).as_object() {
        Some(fields) => fields.keys().cloned().collect(),
        None => vec![response.to_string()],
    })
}

#[tokio::test]
#[ignore = "needs a server and curl: cargo xtask test tour"]
async fn three_servers_sharing_a_config_file_form_a_quorum() -> anyhow::Result<()> {
    let (ports, dir) = (Ports::allocate()?, tempfile::tempdir()?);
    let file = blocks_marked("tour:file=quorum.yaml")?.concat();
    std::fs::write(dir.path().join("quorum.yaml"), ports.apply(&file))?;
    let mut nodes = Vec::new();
    for line in blocks_marked("tour:serve")?.concat().lines() {
        let line = ports.apply(line);
        let arguments = line
            .strip_prefix("cargo run -- ")
            .context("unexpected command")?;
        let mut command = Command::new(server_binary()?);
        command.args(arguments.split(' ')).current_dir(dir.path());
        let log = dir.path().join(format!("terminal-{}.log", nodes.len()));
        nodes.push(Process::start(&mut command, log)?);
    }
    assert_eq!(nodes.len(), 3);
    let rest = (0..3).map(|node| ports.rest + node).collect();
    let logs = || nodes.iter().map(Process::output).collect::<String>();
    agreed(rest).await.with_context(logs)?;
    let block = blocks_marked("tour:verify")?.concat();
    let out = run_block(&block, &mut ports.environment()?)?.concat();
    assert!(out.contains("1,2,3") && out.contains(" at http"), "{out}");
    Ok(())
}
