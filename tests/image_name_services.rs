//! A static server runs on machines that name libraries in `/etc/nsswitch.conf`. Such a library can crash a static program.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{bail, ensure};
use dmq_harness::image::Archive;
use dmq_harness::local::{free_port, wait_until};

const IMAGE: &str = concat!("ghcr.io/dmq-io/dmq-metadata:", env!("CARGO_PKG_VERSION"));

/// Crashes the program that loads this library.
const LIBRARY: &str = "__attribute__((constructor)) static void crash(void) { __builtin_trap(); }";

/// The PostgreSQL client looks up the user of the process, the home folder of that user, and the host.
#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn the_server_reaches_postgres_without_the_libraries_of_the_machine() -> anyhow::Result<()> {
    let root = machine_with_a_crashing_library()?;
    let database = TcpListener::bind("127.0.0.1:0")?;
    database.set_nonblocking(true)?;
    let configuration = configuration(database.local_addr()?.port())?;
    fs::write(root.path().join("config.yaml"), configuration)?;

    let mut server = serve(root.path())?;
    wait_until("the server connects to the database", async || {
        if let Some(status) = server.try_wait()? {
            bail!("the server ended: {status}");
        }
        Ok(database.accept().ok())
    })
    .await?;
    Ok(server.kill().await?)
}

fn machine_with_a_crashing_library() -> anyhow::Result<tempfile::TempDir> {
    let root = tempfile::tempdir()?;
    Archive::of(IMAGE)?.unpack(root.path())?;
    // The server creates its data folder here.
    fs::set_permissions(root.path(), fs::Permissions::from_mode(0o777))?;
    let etc = root.path().join("etc");
    fs::create_dir_all(&etc)?;
    fs::write(etc.join("hosts"), "127.0.0.1 database\n")?;
    let sources = "passwd: crash files\nhosts: crash files\n";
    fs::write(etc.join("nsswitch.conf"), sources)?;
    // A container runtime provides this device. The server reads only a few bytes.
    fs::create_dir_all(root.path().join("dev"))?;
    fs::write(root.path().join("dev/urandom"), [7; 64])?;
    fs::write(root.path().join("crash.c"), LIBRARY)?;
    let compiled = Command::new("cc")
        .args(["-shared", "-nostdlib", "-o", "libnss_crash.so.2", "crash.c"])
        .current_dir(root.path())
        .status()?;
    ensure!(compiled.success(), "cc ended: {compiled}");
    Ok(root)
}

fn configuration(database_port: u16) -> anyhow::Result<String> {
    let (rest_port, peer_port) = (free_port()?, free_port()?);
    Ok(format!(
        "
server:
  port: {rest_port}
dmq:
  kraft:
    node-id: 1
    cluster:
      id: orders
      nodes:
        - {{ id: 1, host: 127.0.0.1, port: {peer_port} }}
    raft:
      log-dir: /data
store:
  url: postgres://dmq@database:{database_port}/dmq
"
    ))
}

fn serve(root: &Path) -> std::io::Result<tokio::process::Child> {
    tokio::process::Command::new("chroot")
        .arg("--userspec=65532:65532")
        .arg(root)
        .args(["/dmq-metadata", "serve", "--bootstrap"])
        .arg("--config=/config.yaml")
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .env("LD_LIBRARY_PATH", "/")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .spawn()
}
