//! Runs `cargo xtask demo` and the commands that it prints. It creates a cluster of its own, and
//! the suite's cluster plays the one in the user's `KUBECONFIG`.

mod kind;

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::Command;

use dmq_harness::checkout;
use dmq_harness::image::Docker;
use dmq_harness::kube::get;
use dmq_harness::local::page_blocks;

use crate::tour::run_in;

const XTASK: &str = r#""${DMQ_XTASK_BIN:?}""#;

/// A user's shell, and the demo's cluster, which is deleted on drop.
struct Demo {
    name: String,
    command: String,
    /// What the demo printed, once it has run.
    output: String,
    /// A private daemon, to use instead of the host's.
    docker: Option<Docker>,
}

impl Demo {
    fn new(provider: &str, flags: &str, docker: Option<Docker>) -> anyhow::Result<Self> {
        // One name per checkout, so that the next run deletes the cluster of a killed test.
        let name = format!("{provider}-{:x}", checkout().metadata()?.ino());
        let command = format!(
            "HELM_KUBECONTEXT=absent HELM_KUBEAPISERVER=https://localhost:1 \
             {XTASK} demo --provider {provider} --name {name} {flags}"
        );
        let demo = Self {
            name,
            command,
            output: String::new(),
            docker,
        };
        demo.delete()?;
        Ok(demo)
    }

    /// Runs a script after the `export` lines that the demo has printed.
    fn shell(&self, script: &str) -> anyhow::Result<String> {
        let mut lines = self.printed("To use");
        lines.retain(|line| line.starts_with("export "));
        let mut bash = Command::new("bash");
        if let Some(docker) = &self.docker {
            bash = docker.command("bash");
            lines.push(r#"PATH="${DMQ_TEST_KIND%/*}:${DMQ_TEST_DOCKER%/*}:$PATH""#);
        }
        bash.args(["-e", "-o", "pipefail"]);
        lines.push(script);
        run_in(bash, &lines.join("\n"))
    }

    /// Returns the commands that the demo printed under a heading.
    fn printed(&self, heading: &str) -> Vec<&str> {
        let lines = self.output.lines();
        let section = lines.skip_while(|line| !line.starts_with(heading)).skip(1);
        section.map_while(|line| line.strip_prefix("  ")).collect()
    }

    fn run_and_check(&mut self) -> anyhow::Result<()> {
        self.output = self.shell(&self.command)?;
        compare_with_readme(&self.output)?;
        assert!(get(&["dmqmc", "meta", "-n", "default"]).is_err());
        let status = self.shell(self.printed("To use")[2])?;
        assert!(status.contains("Controller:"), "{status}");
        assert!(!status.contains("resources.requests"), "{status}");
        let first_topic = self.printed("To create a first topic").join("\n");
        let created = self.shell(&format!("trap 'kill $!' EXIT\n{first_topic}"))?;
        assert!(created.contains("topic orders created"), "{created}");
        self.repeat()
    }

    fn repeat(&self) -> anyhow::Result<()> {
        let before = self.pods("dmq-metadata,dmq-operator")?;
        assert_eq!(before.split_whitespace().count(), 4);
        // Helm was interrupted, the user has changed one of its fields, and another tool has
        // switched the exported kubeconfig's context.
        let output = self.shell(&format!(
            "kubectl label secret -n dmq-system -l owner=helm --overwrite status=pending-install
             kubectl label deployment -n dmq-system --all --overwrite app.kubernetes.io/version=mine
             ours=$(kubectl config current-context)
             kubectl config set current-context absent
             {}
             kubectl config use-context $ours",
            self.command
        ))?;
        compare_with_readme(&output)?;
        let after = self.pods("dmq-metadata,dmq-operator")?;
        assert_eq!(after, before, "the repeated run restarted pods");
        Ok(())
    }

    /// Returns the UIDs of the pods of these applications.
    fn pods(&self, applications: &str) -> anyhow::Result<String> {
        self.shell(&format!(
            "kubectl get pods --all-namespaces -o jsonpath='{{.items[*].metadata.uid}}' \
             --selector 'app.kubernetes.io/name in ({applications})'"
        ))
    }

    fn delete_as_printed(&self) -> anyhow::Result<()> {
        self.shell(&self.printed("To delete")[0].replace("cargo xtask", XTASK))?;
        self.shell(r#"test ! -e "$KUBECONFIG""#).map(drop)
    }

    fn delete(&self) -> anyhow::Result<String> {
        self.shell(&format!("{XTASK} cluster down --name {}", self.name))
    }
}

impl Drop for Demo {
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
    let example =
        std::fs::read_to_string(checkout().join("crates/dev/testenv/src/cluster/demo.yaml"))?;
    assert!(example.trim_end().ends_with(block("demo:resource")));
    let (real, shown) = (table(output), table(block("demo:output")));
    assert_eq!(real[0], shown[0]);
    assert_eq!(real[1][..3], shown[1][..3]);
    assert!(real[1][3].starts_with("meta-"), "{real:?}");
    assert!(real[1][4].parse::<u64>()? > 0, "{real:?}");
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn demo_runs_on_the_local_provider() -> anyhow::Result<()> {
    let kubeconfig = PathBuf::from(std::env::var("KUBECONFIG")?);
    if kubeconfig.with_file_name("kind.yaml").exists() {
        println!("SKIPPED: the local provider's demo, because the suite runs on kind");
        return Ok(());
    }
    let mut demo = Demo::new("local", "", None)?;
    demo.run_and_check()?;
    demo.delete_as_printed()
}
