//! Checks that the Dockerfile and `cargo xtask images` produce the same images, which contain only
//! static binaries and run as an unprivileged user.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use dmq_harness::checkout;
use dmq_harness::image::{Archive, Docker, path_of};
use serde_json::{Value, json};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const NAMES: [&str; 2] = ["dmq-metadata", "dmq-operator"];

/// A stub for cargo, since the real Rust image needs registry access. The production binaries are
/// already in place, and the long form of this suite builds them for real.
const CARGO: &str = r#"#!/bin/sh
[ "$*" = build-production ] && exit
[ "$*" = build-quick ] || exit 1
for name in dmq-metadata dmq-operator dmqctl; do printf quick > target/host/quick/$name; done
"#;

/// Copies the host's shell and its libraries into the working directory.
const COPY_SHELL: &str = "cp --dereference --parents /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') .";

fn reference(name: &str) -> String {
    format!("ghcr.io/dmq-io/{name}:{VERSION}")
}

/// Extracts the image config fields that users rely on, ignoring builder-specific ones.
fn relevant_config(run: &Value) -> Value {
    let keys = [
        "User",
        "Entrypoint",
        "Cmd",
        "Env",
        "Labels",
        "ExposedPorts",
        "Volumes",
    ];
    let of = |key: &str| (key.to_owned(), run[key].clone());
    Value::Object(keys.map(of).into_iter().collect())
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(())
}

/// Imports `rust:stub-bookworm`, which contains [`CARGO`] and the binaries that cargo would build.
fn import_compiler_image(docker: &Docker, scratch: &Path) -> anyhow::Result<()> {
    let root = scratch.join("root");
    let built = root.join("source/target/host/production");
    fs::create_dir_all(&built)?;
    fs::create_dir(built.with_file_name("quick"))?;
    fs::create_dir(root.join("bin"))?;
    for name in NAMES {
        for (file, binary) in Archive::of(&reference(name))?.contents()? {
            fs::write(built.join(&file), binary.contents.unwrap_or_default())?;
            fs::set_permissions(built.join(&file), fs::Permissions::from_mode(0o755))?;
        }
    }
    fs::write(root.join("bin/cargo"), CARGO)?;
    fs::set_permissions(root.join("bin/cargo"), fs::Permissions::from_mode(0o755))?;
    run(Command::new("sh")
        .args(["-c", COPY_SHELL])
        .current_dir(&root))?;
    let tar = ["-cf", "root.tar", "-C", "root", "."];
    run(Command::new("tar").args(tar).current_dir(scratch))?;
    let archive = scratch.join("root.tar").display().to_string();
    docker
        .run(&["import", &archive, "rust:stub-bookworm"])
        .map(drop)
}

/// Builds the Dockerfile target `name` from this checkout and reads the resulting image.
fn build(docker: &Docker, name: &str, flags: &[&str], scratch: &Path) -> anyhow::Result<Archive> {
    let (tag, context) = (
        format!("built/{name}:test"),
        checkout().display().to_string(),
    );
    let options = [
        "--network=none",
        "--build-arg=RUST=stub",
        "--target",
        name,
        "--tag",
        &tag,
    ];
    docker.run(&[&["build"], &options[..], flags, &[&context]].concat())?;
    let saved = scratch.join(format!("{name}.tar"));
    docker.run(&["save", "--output", &saved.display().to_string(), &tag])?;
    Archive::read(&saved)
}

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn dockerfile_builds_the_tested_images_with_and_without_buildkit() -> anyhow::Result<()> {
    let mut docker = Docker::start().await?;
    let scratch = tempfile::tempdir()?;
    import_compiler_image(&docker, scratch.path())?;
    for buildkit in [true, false] {
        docker.buildkit = buildkit;
        for name in NAMES {
            let built = build(&docker, name, &[], scratch.path())?;
            let tested = Archive::of(&reference(name))?;
            let case = format!("{name}, BuildKit: {buildkit}");
            assert_eq!(built.contents()?, tested.contents()?, "{case}");
            assert_eq!(
                relevant_config(&built.run()?),
                relevant_config(&tested.run()?),
                "{case}"
            );
            let flags = ["--build-arg=PROFILE=quick"];
            let quick = build(&docker, name, &flags, scratch.path())?.contents()?;
            assert!(quick.keys().eq(tested.contents()?.keys()), "{case}");
            for (file, binary) in quick {
                let is_quick = binary.contents.unwrap_or_default() == b"quick";
                assert!(is_quick, "{case}: {file}");
            }
        }
    }
    Ok(())
}

#[test]
#[ignore = "checks what the stub replaces: cargo xtask test image"]
fn cargo_accepts_the_aliases_of_the_dockerfile() -> anyhow::Result<()> {
    for alias in ["build-production", "build-quick"] {
        run(Command::new(env!("CARGO"))
            .args([alias, "--help"])
            .current_dir(checkout()))?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn docker_loads_image_archives() -> anyhow::Result<()> {
    let docker = Docker::start().await?;
    for name in NAMES {
        let reference = reference(name);
        let path = path_of(&reference)?.display().to_string();
        docker.run(&["load", "--input", &path])?;
        let inspected = docker.run(&["image", "inspect", &reference])?;
        let inspected: Value = serde_json::from_str(&inspected)?;
        assert_eq!(inspected[0]["RepoTags"], json!([reference]));
        let kept = Archive::of(&reference)?;
        assert_eq!(
            relevant_config(&inspected[0]["Config"]),
            relevant_config(&kept.run()?)
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs container images: cargo xtask test image"]
fn images_contain_only_binaries_and_run_as_non_root() -> anyhow::Result<()> {
    for name in NAMES {
        let image = Archive::of(&reference(name))?;
        let contents = image.contents()?;
        let expected: &[&str] = if name == "dmq-metadata" {
            &[name, "dmqctl"]
        } else {
            &[name]
        };
        assert_eq!(contents.keys().collect::<Vec<_>>(), expected);
        assert_eq!((contents[name].mode, contents[name].owner), (0o755, (0, 0)));
        let run = image.run()?;
        assert_eq!(run["User"], "65532:65532");
        assert_eq!(run["Entrypoint"], json!([format!("/{name}")]));
        assert_eq!(run["Labels"]["org.opencontainers.image.version"], VERSION);
    }
    Ok(())
}
