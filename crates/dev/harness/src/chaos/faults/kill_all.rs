//! Kills all nodes at once with SIGKILL.

use async_trait::async_trait;

use super::{Environment, Fault};

#[derive(Default)]
pub(super) struct KillAll;

#[async_trait(?Send)]
impl Fault for KillAll {
    fn has_victim(&self) -> bool {
        false
    }

    fn leaves_majority(&self) -> bool {
        false
    }

    async fn inject(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        for id in env.ids() {
            env.quorum.node(id)?.kill()?;
        }
        Ok(())
    }

    async fn heal(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        for id in env.ids() {
            env.quorum.node(id)?.start()?;
        }
        Ok(())
    }
}
