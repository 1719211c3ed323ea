//! Runs `cargo xtask demo` and the commands that it prints. It creates a cluster of its own, and
//! the suite's cluster plays the one in the user's `KUBECONFIG`.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use anyhow::Context as _;
use dmq_harness::checkout;
use dmq_harness::kube::get;
use dmq_harness::local::page_blocks;

use crate::tour::run_line;

const XTASK: &str = r#""${DMQ_XTASK_BIN:?}""#;

/// The name of a cluster that is deleted on drop.
struct DemoCluster(String);

impl DemoCluster {
    fn delete(&self) -> anyhow::Result<String> {
        run_line(&format!("{XTASK} cluster down --name {}", self.0))
    }
}

impl Drop for DemoCluster {
    fn drop(&mut self) {
        let _ = self.delete();
    }
}

/// Returns the cells of the header and the first row of `kubectl get dmqmc`.
fn table(text: &str) -> Vec<Vec<&str>> {
    let lines = text.lines().skip_while(|line| !line.starts_with("NAME "));
    lines
        .take(2)
        .map(|line| line.split_whitespace().collect())
        .collect()
}

/// The README must show the resource that the demo applies, and the table that it prints.
fn compare_with_readme(output: &str) -> anyhow::Result<()> {
    let blocks = page_blocks("README.md")?;
    let block = |tag: &str| blocks.iter().find(|it| it.0 == tag).unwrap().1.as_str();
    let example = std::fs::read_to_string(checkout().join("manifests/examples/minimal.yaml"))?;
    assert!(example.trim_end().ends_with(block("demo:resource")));
    let (real, shown) = (table(output), table(block("demo:output")));
    assert_eq!(real[0], shown[0]);
    assert_eq!(real[1][..3], shown[1][..3]);
    assert!(real[1][3].starts_with("meta-postgres-"), "{real:?}");
    assert!(real[1][4].parse::<u64>()? > 0, "{real:?}");
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn demo_starts_a_quorum_and_can_be_repeated() -> anyhow::Result<()> {
    let kubeconfig = PathBuf::from(std::env::var("KUBECONFIG")?);
    let is_kind = kubeconfig.with_file_name("kind.yaml").exists();
    let provider = if is_kind { "kind" } else { "local" };
    // One name per checkout, so that the next run deletes the cluster of a killed test.
    let cluster = DemoCluster(format!("e2e-{:x}", checkout().metadata()?.ino()));
    cluster.delete()?;
    let demo = format!(
        "HELM_KUBECONTEXT=absent {XTASK} demo --provider {provider} --name {}",
        cluster.0
    );
    let output = run_line(&demo)?;
    compare_with_readme(&output)?;
    assert!(get(&["dmqmc", "meta-postgres", "-n", "default"]).is_err());

    let (_, usage) = output
        .split_once("To use the cluster:\n")
        .context("no usage")?;
    let lines: Vec<&str> = usage.lines().collect();
    let in_demo = |line: &str| run_line(&format!("{} && {} && {line}", lines[0], lines[1]));
    assert!(in_demo(lines[2])?.contains("Controller:"));

    let pods = "kubectl get pods --all-namespaces -o jsonpath='{.items[*].metadata.uid}' \
                --selector 'app.kubernetes.io/name in (dmq-metadata,dmq-operator)'";
    let before = in_demo(pods)?;
    assert_eq!(before.split_whitespace().count(), 4);
    // The label of a release whose installation was interrupted.
    in_demo("kubectl label secret -n dmq-system -l owner=helm --overwrite status=pending-install")?;
    compare_with_readme(&run_line(&demo)?)?;
    assert_eq!(in_demo(pods)?, before, "the repeated run restarted pods");

    run_line(&lines.last().unwrap().replace("cargo xtask", XTASK))?;
    in_demo(r#"test ! -e "$KUBECONFIG""#).map(drop)
}
