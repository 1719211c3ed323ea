//! Executes the Kubernetes tour line by line. It starts in the README and continues in the install
//! guide. Its code blocks are tagged after the language, as in ` ```sh tour:install `.

use std::process::Command;

use anyhow::{Context as _, bail};
use dmq_harness::checkout;
use dmq_harness::kube::{Operator, Quorum, kubectl, until};
use dmq_harness::local::page_blocks;

/// Returns the lines of the code block with this tag.
fn lines(mark: &str) -> anyhow::Result<Vec<String>> {
    let page = match mark {
        "tour:install" => "README.md",
        _ => "docs/guides/install-kubernetes.md",
    };
    let text = std::fs::read_to_string(checkout().join(page))?;
    let block = text.split(&format!("\n```sh {mark}\n")).nth(1);
    let block = block.with_context(|| format!("{page} has no block `{mark}`"))?;
    let (body, _) = block
        .split_once("\n```")
        .context("unterminated code block")?;
    Ok(body.lines().map(str::to_owned).collect())
}

/// Runs each line of a block in the repository root and returns the outputs. Every line must
/// succeed.
fn run_block(mark: &str) -> anyhow::Result<Vec<String>> {
    lines(mark)?.iter().map(|line| run_line(line)).collect()
}

/// Runs the README's commands, with its resource saved as `meta.yaml`.
fn install() -> anyhow::Result<Vec<String>> {
    let blocks = page_blocks("README.md")?;
    let resource = blocks.iter().find(|(tag, _)| tag == "demo:resource");
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, &resource.context("the README has no resource")?.1)?;
    let path = file.path().to_string_lossy();
    let run = |line: &String| run_line(&line.replace("meta.yaml", &path));
    lines("tour:install")?.iter().map(run).collect()
}

pub(crate) fn run_line(line: &str) -> anyhow::Result<String> {
    run_in(Command::new("bash"), line)
}

pub(crate) fn run_in(mut bash: Command, line: &str) -> anyhow::Result<String> {
    let output = bash.args(["-c", line]).current_dir(checkout()).output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    println!("$ {line}\n{text}");
    if !output.status.success() {
        bail!(
            "`{line}`: {text}{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(text)
}

/// Only the long form runs the guides, but a new block should fail the short form too.
#[test]
#[ignore = "belongs to the Kubernetes guides: cargo xtask test e2e"]
fn every_block_of_the_guides_is_listed() -> anyhow::Result<()> {
    crate::guides::read_guides().map(drop)
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn kubernetes_tour_commands_succeed() -> anyhow::Result<()> {
    // The tour starts with an install, so remove anything that other tests left behind.
    Operator::install()?.uninstall()?;
    let output = install()?;
    assert!(
        output[3].contains("\nmeta ") && output[3].contains("Running"),
        "{}",
        output[3]
    );
    crate::anonymous::is_denied(&Quorum::named("default", "meta"))?;
    let term = |table: &str| -> Option<i64> {
        table
            .lines()
            .nth(1)?
            .split_whitespace()
            .nth(4)?
            .parse()
            .ok()
    };
    let before = term(&output[3]).context("no term")?;
    let output = run_block("tour:move")?;
    assert!(
        term(&output[2]).context("no term")? > before,
        "{}",
        output[2]
    );
    assert!(output[3].contains("became leader"), "{}", output[3]);
    run_block("tour:roll")?;
    // The Event is emitted after the status update.
    let describe = &lines("tour:roll")?[2];
    until("the rolling update is reported as complete", || {
        Ok(run_line(describe)?
            .contains("RollingUpdateCompleted")
            .then_some(()))
    })?;
    let [delete, uninstall] = &lines("tour:remove")?[..] else {
        bail!("expected two commands in `tour:remove`");
    };
    run_line(delete)?;
    // The guide leaves this out, so that pasting its commands destroys no data.
    run_line("kubectl delete configmap,pvc,secret -l dmq.io/cluster=meta")?;
    run_line(uninstall)?;
    until("all resources are deleted", || {
        let kinds = "sts,pods,svc,cm,secret,pvc";
        let mut left = String::new();
        for label in ["app.kubernetes.io/instance", "dmq.io/cluster"] {
            let selector = format!("{label}=meta");
            left += &kubectl(&["get", kinds, "-l", &selector, "-o", "name"])?;
        }
        Ok(left.is_empty().then_some(()))
    })
}
