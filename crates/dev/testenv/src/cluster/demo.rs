//! The `demo` command, which goes from a clone to a running quorum on a cluster of its own.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use clap::Args;
use serde_json::json;

use super::directory::Cluster;
use super::{Provider, kind, prerequisites};
use crate::image::{self, Archive, Contents};
use crate::process::{output, say, step};
use crate::progress::Steps;
use crate::tools;
use crate::workspace::root;

const EXAMPLE: &str = "crates/dev/testenv/src/cluster/demo.yaml";
const OPERATOR_NAMESPACE: &str = "dmq-system";

/// The pod annotation that identifies an image's contents. A rebuilt image keeps its tag, so
/// nothing else would restart the pods.
const IMAGE_ANNOTATION: &str = "demo-image";

const FIRST_TOPIC: &str = "
To create a first topic, on three fake brokers that store nothing:
  kubectl dmq brokers fake &
  kubectl dmq brokers wait --caught-up 103
  kubectl dmq topics create orders";

/// Options for the demo.
#[derive(Debug, Args)]
pub struct Options {
    /// How to run the cluster.
    #[arg(long, value_enum, default_value = "kind")]
    provider: Provider,
    /// The `kind` node image, which selects the Kubernetes version, such as `kindest/node:v1.34.0`.
    #[arg(long, value_name = "IMAGE")]
    node_image: Option<String>,
    /// Name of the cluster.
    #[arg(long, default_value = "dmq-demo")]
    name: String,
}

/// Creates or updates the cluster, the operator and the example quorum.
pub fn run(options: &Options) -> anyhow::Result<()> {
    let cluster = Cluster::of(&options.name)?;
    prerequisites::check(options.provider)?;
    let steps = Steps::new(super::step_count(options.provider) + 2);
    let up = super::Options {
        nodes: 1,
        provider: Some(options.provider),
        node_image: options.node_image.clone(),
        name: options.name.clone(),
        kept_images: false,
        images: Contents::default(),
        owned: false,
    };
    super::start(&up, &steps)?;
    let deployed = deploy(&cluster, options.provider, &steps);
    drop(steps);
    // A cluster needs inspecting and deleting after a failure too.
    say(&usage(&cluster));
    deployed?;
    say(FIRST_TOPIC);
    Ok(())
}

fn deploy(cluster: &Cluster, provider: Provider, steps: &Steps) -> anyhow::Result<()> {
    steps.announce("building the images");
    let is_offline = provider == Provider::Local;
    let build = image::for_demo(is_offline)?;
    super::load(cluster, &build.archives(), steps)?;
    steps.announce("installing the operator and `kubectl dmq`");
    install_plugin(cluster, &build.plugin).context("failed to install `kubectl dmq`")?;
    install_operator(cluster, &build.operator)?;
    steps.announce("creating the quorum `meta`");
    apply_example(cluster, &build.node)?;
    let table = output(kubectl(cluster, "default", &["get", "dmqmc"]))?;
    say(&format!("\n$ kubectl get dmqmc\n{}", table.trim_end()));
    Ok(())
}

/// Returns the plugin's directory. The cluster's `bin` is a link to a cache that clusters share.
fn plugins(cluster: &Cluster) -> PathBuf {
    cluster.run.join("plugins")
}

fn install_plugin(cluster: &Cluster, binary: &[u8]) -> std::io::Result<()> {
    let dir = plugins(cluster);
    fs::create_dir_all(&dir)?;
    // A running binary can be replaced, but not overwritten.
    let new = dir.join(".new");
    fs::write(&new, binary)?;
    fs::set_permissions(&new, fs::Permissions::from_mode(0o755))?;
    fs::rename(new, dir.join("kubectl-dmq"))
}

fn install_operator(cluster: &Cluster, image: &Archive) -> anyhow::Result<()> {
    // An interrupted Helm leaves a pending revision, which blocks every later upgrade.
    let pending = "owner=helm,name=dmq-operator,status in (pending-install,pending-upgrade)";
    let delete = ["delete", "secret", "--selector", pending];
    output(kubectl(cluster, OPERATOR_NAMESPACE, &delete))?;
    let annotation = format!("podAnnotations.{IMAGE_ANNOTATION}={}", revision(image));
    let binary = if kind::made(cluster) {
        PathBuf::from("helm")
    } else {
        tools::helm()?
    };
    let mut helm = client(cluster, &binary, "--kube-context");
    helm.args([
        "upgrade",
        "--install",
        "dmq-operator",
        "charts/dmq-operator",
    ])
    .args(["--namespace", OPERATOR_NAMESPACE, "--create-namespace"])
    .args(["--set", "replicaCount=1", "--set-string", &annotation]);
    let mut version = client(cluster, &binary, "--kube-context");
    version.args(["version", "--short"]);
    if !output(version)?.starts_with("v3.") {
        // Helm 4 would otherwise fail on a field that the user has changed with `kubectl`.
        helm.args(["--server-side=true", "--force-conflicts"]);
    }
    output(helm)?;
    let wait = [
        "rollout",
        "status",
        "deployment/dmq-operator",
        "--timeout=5m",
    ];
    step(
        "waiting for the operator",
        kubectl(cluster, OPERATOR_NAMESPACE, &wait),
    )
    .context("the operator is not ready: see `kubectl describe pods --namespace dmq-system`")
}

fn apply_example(cluster: &Cluster, image: &Archive) -> anyhow::Result<()> {
    // Patch before applying, so that a new quorum does not start with a rolling update.
    let patch = json!({"spec": {"pod": {"annotations": {IMAGE_ANNOTATION: revision(image)}}}});
    let mut render = kubectl(cluster, "default", &["patch", "--local", "--type=merge"]);
    render.args(["--filename", EXAMPLE, "--output=yaml", "--patch"]);
    render.arg(patch.to_string());
    let mut apply = kubectl(cluster, "default", &["apply", "--filename"]);
    let manifest = cluster.run.join("quorum.yaml");
    fs::write(&manifest, output(render)?)?;
    apply.arg(manifest);
    say(output(apply)?.trim_end());
    for (what, condition) in [("quorum", "Ready"), ("database", "ProjectionHealthy")] {
        let mut wait = kubectl(cluster, "default", &["wait", "--filename", EXAMPLE]);
        wait.args([&format!("--for=condition={condition}"), "--timeout=10m"]);
        step(&format!("waiting for the {what}"), wait).with_context(|| {
            format!("the {what} is not ready: see `kubectl describe dmqmc,pods`")
        })?;
    }
    Ok(())
}

/// Returns the archive's name, which includes a hash of its contents.
fn revision(image: &Archive) -> String {
    let name = image.path.file_stem().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

fn kubectl(cluster: &Cluster, namespace: &str, arguments: &[&str]) -> Command {
    let binary = if kind::made(cluster) {
        PathBuf::from("kubectl")
    } else {
        cluster.bin().join("kubectl")
    };
    let mut command = client(cluster, &binary, "--context");
    command.args(["--namespace", namespace]).args(arguments);
    command
}

/// Builds a `kubectl` or `helm` command that can only reach this cluster.
fn client(cluster: &Cluster, binary: &Path, context_flag: &str) -> Command {
    let context = if kind::made(cluster) {
        format!("kind-{}", cluster.name)
    } else {
        "dmq".to_owned()
    };
    let mut command = Command::new(binary);
    // Variables such as HELM_KUBEAPISERVER take precedence over the kubeconfig.
    for (variable, _) in std::env::vars_os() {
        let text = variable.to_string_lossy();
        if text.starts_with("HELM_") || text.starts_with("KUBERNETES_") {
            command.env_remove(&variable);
        }
    }
    // While the user has this kubeconfig exported, other tools may add their contexts to it.
    command
        .args([context_flag, &context])
        .env("KUBECONFIG", cluster.kubeconfig())
        .current_dir(root());
    command
}

fn usage(cluster: &Cluster) -> String {
    let mut path = vec![plugins(cluster).display().to_string()];
    if cluster.bin().exists() {
        path.push(cluster.bin().display().to_string());
    }
    // kind uses the host's Helm.
    if !kind::made(cluster)
        && let Some(helm) = tools::installed_helm()
    {
        path.extend(helm.parent().map(|dir| dir.display().to_string()));
    }
    format!(
        r#"
To use the cluster:
  export KUBECONFIG="{}"
  export PATH="{}:$PATH"
  kubectl dmq status meta

To delete it, with all its data:
  cargo xtask cluster down --name {}"#,
        cluster.kubeconfig().display(),
        path.join(":"),
        cluster.name
    )
}
