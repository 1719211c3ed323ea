//! Adds 500 ms to every fsync on one node.

use std::process::Command;

use anyhow::{Context as _, ensure};
use async_trait::async_trait;
use rustix::process::Signal;

use super::{Environment, Fault};
use crate::local::Process;

#[derive(Default)]
pub(super) struct SlowDisk {
    /// `strace` delays only the thread that calls fsync.
    tracer: Option<Process>,
}

#[async_trait(?Send)]
impl Fault for SlowDisk {
    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        let pid = env.quorum.node(node)?.pid()?;
        let mut strace = Command::new("strace");
        strace
            .args(["-qq", "-f", "-o", "/dev/null"])
            .args(["-e", "trace=fsync,fdatasync"])
            .args(["-e", "inject=fsync,fdatasync:delay_enter=500ms"])
            .args(["-p", &pid.to_string()]);
        let log = env.quorum.dir().join("strace.log");
        self.tracer = Some(Process::start(&mut strace, log)?);
        Ok(())
    }

    async fn has_effect(&mut self, _env: &mut Environment, _node: u32) -> anyhow::Result<bool> {
        let tracer = self.tracer.as_mut().context("strace is not running")?;
        ensure!(
            tracer.exit_status()?.is_none(),
            "strace exited: {}",
            tracer.output()
        );
        Ok(true)
    }

    async fn heal(&mut self, _env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        // SIGTERM makes strace detach cleanly, so that all threads resume.
        let mut tracer = self.tracer.take().context("strace is not running")?;
        tracer.signal(Signal::TERM)?;
        tracer.wait().await.map(drop)
    }
}
