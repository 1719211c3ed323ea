//! Checks that the binaries in the images run without a shell, shared libraries or privileges.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Output};

use dmq_harness::image::Archive;
use dmq_harness::local::wait_until;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const PAUSE: &str = "registry.k8s.io/pause:3.10";

/// Builds a command that chroots into the image as the image's user, with a clean environment.
fn inside(root: &Path) -> Command {
    let mut command = Command::new("chroot");
    command
        .arg("--userspec=65532:65532")
        .arg(root)
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    command
}

fn run(root: &Path, words: &[&str]) -> anyhow::Result<Output> {
    Ok(inside(root).args(words).output()?)
}

#[test]
#[ignore = "needs container images: cargo xtask test image"]
fn binaries_run_in_empty_root() -> anyhow::Result<()> {
    for name in ["dmq-metadata", "dmq-operator", "dmq-load"] {
        let root = tempfile::tempdir()?;
        Archive::of(&format!("ghcr.io/dmq-io/{name}:{VERSION}"))?.unpack(root.path())?;
        open(root.path())?;
        let output = run(root.path(), &[&format!("/{name}"), "--help"])?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success(), "{name}: {output:?}");
        assert!(text.contains("Usage: "), "{name}: {text}");
    }
    Ok(())
}

/// Makes the temporary directory accessible to the image's user, since it is private by default.
fn open(root: &Path) -> std::io::Result<()> {
    std::fs::set_permissions(root, std::os::unix::fs::PermissionsExt::from_mode(0o755))
}

#[test]
#[ignore = "needs container images: cargo xtask test image"]
fn rollout_image_differs_only_in_config() -> anyhow::Result<()> {
    let now = Archive::of(&format!("ghcr.io/dmq-io/dmq-metadata:{VERSION}"))?;
    let next = Archive::of("ghcr.io/dmq-io/dmq-metadata:0.7.1")?;
    assert_eq!(now.contents()?, next.contents()?);
    assert_ne!(now.run()?, next.run()?);
    Ok(())
}

#[test]
#[ignore = "needs container images: cargo xtask test image"]
fn broken_image_exits_immediately() -> anyhow::Result<()> {
    let root = tempfile::tempdir()?;
    Archive::of("ghcr.io/dmq-io/dmq-metadata:0.7.2-broken")?.unpack(root.path())?;
    open(root.path())?;
    for arguments in [["format", "--if-empty"], ["serve", "--config=/x"]] {
        let mut words = vec!["/dmq-metadata"];
        words.extend(arguments);
        assert_eq!(run(root.path(), &words)?.status.code(), Some(1));
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn pause_binary_runs_until_sigterm() -> anyhow::Result<()> {
    let root = tempfile::tempdir()?;
    Archive::of(PAUSE)?.unpack(root.path())?;
    open(root.path())?;
    let mut child = inside(root.path()).arg("/pause").spawn()?;
    let pid = rustix::process::Pid::from_raw(child.id().cast_signed());
    let pid = pid.ok_or_else(|| anyhow::anyhow!("invalid PID"))?;
    // A SIGTERM sent before the handlers are installed would kill the process outright.
    wait_until("the signal handlers are installed", async || {
        assert!(child.try_wait()?.is_none(), "pause exited unexpectedly");
        Ok(has_signal_handlers(pid)?.then_some(()))
    })
    .await?;
    rustix::process::kill_process(pid, rustix::process::Signal::TERM)?;
    let status = child.wait()?;
    assert_eq!((status.code(), status.signal()), (Some(0), None));
    Ok(())
}

/// Whether the process handles SIGCHLD (bit 16 of `SigCgt`), which is the last handler it installs.
fn has_signal_handlers(pid: rustix::process::Pid) -> anyhow::Result<bool> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero()))?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let mask = u64::from_str_radix(mask.unwrap_or("0").trim(), 16)?;
    let is_pause = std::fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero()))?;
    Ok(is_pause.starts_with(b"/pause") && mask & (1 << 16) != 0)
}
