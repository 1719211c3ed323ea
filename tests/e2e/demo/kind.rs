//! Runs the demo with real kind and Docker, and then other tests of this suite on its cluster.
//!
//! With `--provider kind`, this uses the host's Docker and `kindest/node`. Otherwise it starts a
//! daemon that has no route out, and uses our own node image.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use dmq_harness::checkout;
use dmq_harness::image::Docker;
use dmq_harness::local::page_blocks;

use super::{Demo, XTASK};

const NODE_IMAGE: &str = "localhost/dmq-kind-node:test";
const ABSENT_IMAGE: &str = "localhost:1/absent";

/// Short tests that pass on one Kubernetes node.
const TESTS: [&str; 3] = ["failover::", "tour::kubernetes", "replace::"];

/// Stands in for Cargo inside Docker, where compiling would take a quarter of an hour. It returns
/// the host's binaries, as if the operator's source had been edited.
const CARGO: &str = r#"#!/bin/sh
[ "$*" = build-quick ] || exit
mkdir -p target/host/quick && cp /prebuilt/* target/host/quick
echo edited >>target/host/quick/dmq-operator
"#;

#[tokio::test]
#[ignore = "needs kind and Docker: cargo xtask test e2e"]
async fn demo_and_short_tests_pass_on_kind() -> anyhow::Result<()> {
    let Ok(node_archive) = std::env::var("DMQ_TEST_KIND_NODE_ARCHIVE") else {
        return test(Demo::new("kind", "", None)?);
    };
    let docker = Docker::start().await?;
    docker.run(&["load", "--input", &node_archive])?;
    let flags = format!("--node-image {NODE_IMAGE}");
    test(Demo::new("kind", &flags, Some(docker))?)
}

fn test(mut demo: Demo) -> anyhow::Result<()> {
    broken_setup_fails_before_the_build(&demo)?;
    interrupt_creation(&demo)?;
    demo.run_and_check()?;
    // These steps would replace images in the user's own daemon.
    if demo.docker.is_some() {
        edit_is_built_in_docker_and_rolled_out(&demo)?;
        guide_loads_its_images(&demo)?;
    }
    short_tests_pass(&demo)?;
    foreign_cluster_is_left_alone(&demo)
}

/// kind checks its arguments and its config file before it pulls the node image.
fn broken_setup_fails_before_the_build(demo: &Demo) -> anyhow::Result<()> {
    let without_daemon = format!("DOCKER_HOST=unix:///nonexistent {}", demo.command);
    fails_early(demo, &without_daemon, "a reachable Docker daemon")?;
    let name = &demo.name;
    let three_nodes =
        format!("{XTASK} cluster up --provider kind --name {name} --node-image {ABSENT_IMAGE}");
    fails_early(demo, &three_nodes, "failed to pull image")?;
    if demo.docker.is_some() {
        let defaults = format!("{XTASK} demo --name {name}");
        fails_early(demo, &defaults, r#"failed to pull image "kindest/node"#)?;
    }
    Ok(())
}

fn fails_early(demo: &Demo, command: &str, cause: &str) -> anyhow::Result<()> {
    let output = demo.shell(&format!("! {command} 2>&1"))?;
    assert!(output.contains(cause), "{output}");
    assert!(!output.contains("building the images"), "{output}");
    Ok(())
}

/// Leaves a node that is not set up, which the next run must replace.
fn interrupt_creation(demo: &Demo) -> anyhow::Result<()> {
    let Demo { command, name, .. } = demo;
    let nodes = demo.shell(&format!(
        "{command} >&2 &
         until docker exec {name}-control-plane true 2>/dev/null; do kill -0 $!; sleep 0.2; done
         kill $!
         wait
         kind get nodes --name {name}"
    ))?;
    assert_eq!(nodes.trim(), format!("{name}-control-plane"));
    Ok(())
}

/// Takes the path of a Mac, whose `rustc` cannot link static Linux binaries.
fn edit_is_built_in_docker_and_rolled_out(demo: &Demo) -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    build_base_image(demo, dir.path())?;
    let nodes = demo.pods("dmq-metadata")?;
    let operator = demo.pods("dmq-operator")?;
    let bin = dir.path().join("bin");
    fs::create_dir(&bin)?;
    std::os::unix::fs::symlink("/bin/false", bin.join("rustc"))?;
    let output = demo.shell(&format!(
        r#"RUSTC="$(rustc --print=sysroot)/bin/rustc" PATH="{}:$PATH" {}"#,
        bin.display(),
        demo.command
    ))?;
    assert!(output.contains("Docker compiles the images"), "{output}");
    assert_eq!(demo.pods("dmq-metadata")?, nodes);
    assert_ne!(demo.pods("dmq-operator")?, operator);
    Ok(())
}

/// Builds a base image for the Dockerfile, with [`CARGO`] and the binaries that the cluster runs.
fn build_base_image(demo: &Demo, dir: &Path) -> anyhow::Result<()> {
    let dockerfile = fs::read_to_string(checkout().join("Dockerfile"))?;
    let rust = dockerfile
        .lines()
        .find_map(|it| it.strip_prefix("ARG RUST="));
    let rust = rust.context("the Dockerfile names no Rust version")?;
    fs::write(dir.join("cargo"), CARGO)?;
    fs::set_permissions(dir.join("cargo"), fs::Permissions::from_mode(0o755))?;
    let recipe =
        format!("FROM {NODE_IMAGE}\nENTRYPOINT []\nCOPY cargo /usr/bin/\nCOPY dmq* /prebuilt/");
    fs::write(dir.join("Dockerfile"), recipe)?;
    demo.shell(&format!(
        r#"built=$(dirname "$DMQ_METADATA_BIN")/../debug
           cp "$built"/{{dmq-metadata,dmq-operator,dmqctl}} "{0}"
           docker build --tag rust:{rust}-bookworm "{0}""#,
        dir.display()
    ))
    .map(drop)
}

fn guide_loads_its_images(demo: &Demo) -> anyhow::Result<()> {
    let blocks = page_blocks("docs/guides/install-kubernetes.md")?;
    let (_, block) = blocks.iter().find(|it| it.0 == "images-kind").unwrap();
    let quick = block.replace("docker build", "docker build --build-arg PROFILE=quick");
    demo.shell(&format!("export KIND_CLUSTER_NAME={}\n{quick}", demo.name))
        .map(drop)
}

fn short_tests_pass(demo: &Demo) -> anyhow::Result<()> {
    // Makes room on the node, frees the name for the README's quorum, and loads the tests' images.
    demo.shell(&format!(
        "kubectl delete dmqmc meta --cascade=foreground
         kubectl delete configmap,pvc,secret -l dmq.io/cluster=meta
         kubectl delete events --field-selector reason=LeaderChanged
         {XTASK} cluster up --provider kind --nodes 1 --name {}",
        demo.name
    ))?;
    let suite = format!("/proc/{}/exe", std::process::id());
    for test in TESTS {
        // The prefix keeps xtask from counting these results twice.
        let output = demo.shell(&format!("{suite} --ignored {test} | sed 's/^/kind: /'"))?;
        assert!(output.contains("ok. 1 passed"), "{output}");
    }
    Ok(())
}

/// The user replaces our cluster with one of the same name.
fn foreign_cluster_is_left_alone(demo: &Demo) -> anyhow::Result<()> {
    let name = &demo.name;
    let theirs = demo.shell(&format!(
        "image=$(docker inspect --format '{{{{.Image}}}}' {name}-control-plane)
         kind delete cluster --name {name}
         docker create --label io.x-k8s.kind.cluster={name} $image"
    ))?;
    fails_early(demo, &demo.command, "did not create it")?;
    demo.delete_as_printed()?;
    fails_early(demo, &demo.command, "did not create it")?;
    // This fails if the container is gone.
    demo.shell(&format!("docker rm {theirs}")).map(drop)
}
