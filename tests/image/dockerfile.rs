//! Checks that the Dockerfile and `cargo xtask images` produce the same images, which contain only
//! static binaries and run as an unprivileged user.
//!
//! The Dockerfile runs the real Cargo, but on a miniature workspace, since ours compiles for an hour.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use dmq_harness::checkout;
use dmq_harness::image::{Archive, Docker, path_of};
use serde_json::{Value, json};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const NAMES: [&str; 2] = ["dmq-metadata", "dmq-operator"];

/// The directory and binary of each package that the Dockerfile builds.
const PACKAGES: [(&str, &str); 3] = [
    ("node", "dmq-metadata"),
    ("operator", "dmq-operator"),
    ("ctl", "dmqctl"),
];

const WORKSPACE: &str = r#"
workspace = { resolver = "3", members = ["crates/*"], exclude = [".cargo"] }
profile.production.inherits = "release"
profile.quick.inherits = "dev"
"#;

/// Gives the miniature's only dependency a stamp that changes whenever it is compiled.
const STAMP_SCRIPT: &str = r#"fn main() {
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos();
    println!("cargo::rustc-env=STAMP={now}");
    println!("cargo::rerun-if-changed=build.rs");
}"#;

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

fn write(root: &Path, path: &str, contents: &str) -> anyhow::Result<()> {
    let path = root.join(path);
    fs::create_dir_all(path.with_file_name(""))?;
    Ok(fs::write(path, contents)?)
}

/// Writes a workspace with our Dockerfile, Cargo aliases and package names.
fn write_miniature(root: &Path) -> anyhow::Result<()> {
    for file in ["Dockerfile", ".dockerignore", ".cargo/config.toml"] {
        write(root, file, &fs::read_to_string(checkout().join(file))?)?;
    }
    for (path, contents) in [
        ("Cargo.toml", WORKSPACE),
        ("manifests/empty", ""),
        ("tests/empty", ""),
        (".cargo/stamp/Cargo.toml", r#"package.name = "stamp""#),
        (".cargo/stamp/build.rs", STAMP_SCRIPT),
        (
            ".cargo/stamp/src/lib.rs",
            r#"pub const STAMP: &str = env!("STAMP");"#,
        ),
    ] {
        write(root, path, contents)?;
    }
    for (directory, binary) in PACKAGES {
        let manifest = format!(
            r#"package = {{ name = "dmq-{directory}", edition = "2024" }}
               bin = [{{ name = "{binary}", path = "src/main.rs" }}]
               features.jemalloc = []
               dependencies.stamp.path = "../../.cargo/stamp""#
        );
        write(root, &format!("crates/{directory}/Cargo.toml"), &manifest)?;
    }
    write_sources(root, "original")?;
    run(Command::new(env!("CARGO"))
        .args(["generate-lockfile", "--offline"])
        .current_dir(root))
}

/// Makes each binary print its name, `revision`, whether it is a debug build, and the stamp.
fn write_sources(root: &Path, revision: &str) -> anyhow::Result<()> {
    for (directory, binary) in PACKAGES {
        let main = format!(
            r#"fn main() {{
                print!("{binary} {revision} {{}} {{}}", cfg!(debug_assertions), stamp::STAMP);
            }}"#
        );
        write(root, &format!("crates/{directory}/src/main.rs"), &main)?;
        // A new module must not invalidate the cache either.
        write(
            root,
            &format!("crates/{directory}/src/{revision}/mod.rs"),
            "",
        )?;
    }
    Ok(())
}

/// Builds a target of the Dockerfile, and tags it with its name.
fn build(docker: &Docker, context: &Path, target: &str, flags: &[&str]) -> anyhow::Result<()> {
    let context = context.display().to_string();
    let mut arguments = vec!["build", "--network=none", "--build-arg=RUST=host"];
    arguments.extend(flags);
    arguments.extend(["--target", target, "--tag", target, &context]);
    docker.run(&arguments).map(drop)
}

fn run_container(docker: &Docker, image_and_arguments: &[&str]) -> anyhow::Result<String> {
    docker.run(&[&["run", "--rm", "--network=none"], image_and_arguments].concat())
}

fn compare_with_tested_image(docker: &Docker, name: &str) -> anyhow::Result<()> {
    let saved = tempfile::NamedTempFile::new()?;
    docker.run(&["save", "--output", &saved.path().to_string_lossy(), name])?;
    let describe = |image: Archive| {
        let mut files = image.contents()?;
        for file in files.values_mut() {
            file.contents = None;
        }
        anyhow::Ok((files, relevant_config(&image.run()?)))
    };
    assert_eq!(
        describe(Archive::read(saved.path())?)?,
        describe(Archive::of(&reference(name))?)?
    );
    Ok(())
}

fn check_miniature(docker: &Docker) -> anyhow::Result<()> {
    let context = tempfile::tempdir()?;
    write_miniature(context.path())?;
    let build_and_run = |name, flags: &[&str]| {
        build(docker, context.path(), name, flags)?;
        compare_with_tested_image(docker, name)?;
        run_container(docker, &[name])
    };
    for name in NAMES {
        let production = build_and_run(name, &[])?;
        assert!(
            production.starts_with(&format!("{name} original false")),
            "{production}"
        );
        let quick = build_and_run(name, &["--build-arg=PROFILE=quick"])?;
        assert!(
            quick.starts_with(&format!("{name} original true")),
            "{quick}"
        );
    }
    let before = build_and_run("dmq-metadata", &[])?;
    write_sources(context.path(), "edited")?;
    let after = build_and_run("dmq-metadata", &[])?;
    assert_eq!(after, before.replace("original", "edited"));
    Ok(())
}

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn dockerfile_builds_the_tested_images_and_caches_the_dependencies() -> anyhow::Result<()> {
    let mut docker = Docker::start().await?;
    let base = path_of("docker.io/library/rust:host-bookworm")?;
    docker.run(&["load", "--input", &base.to_string_lossy()])?;
    for buildkit in [true, false] {
        docker.buildkit = buildkit;
        check_miniature(&docker)?;
    }
    // To Cargo, the skeleton of our own workspace must have all of its packages and targets.
    build(&docker, &checkout(), "skeleton", &[])?;
    let list = ["metadata", "--no-deps", "--format-version=1"];
    let skeleton = run_container(&docker, &[&["skeleton", "cargo"], &list[..]].concat())?;
    let ours = Command::new(env!("CARGO")).args(list).output()?.stdout;
    let targets = |metadata: &str| metadata.matches("src_path").count();
    assert_eq!(targets(&skeleton), targets(&String::from_utf8(ours)?));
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
