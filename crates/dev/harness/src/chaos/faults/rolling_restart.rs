//! Restarts all nodes gracefully, one at a time.

use anyhow::ensure;
use async_trait::async_trait;

use super::{Environment, Fault};

#[derive(Default)]
pub(super) struct RollingRestart;

#[async_trait(?Send)]
impl Fault for RollingRestart {
    fn is_one_shot(&self) -> bool {
        true
    }

    fn has_victim(&self) -> bool {
        false
    }

    async fn inject(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        for id in env.ids() {
            let node = env.quorum.node(id)?;
            let status = node.stop().await?;
            ensure!(
                status.success(),
                "node {id} did not shut down cleanly: {status}"
            );
            node.start()?;
            node.wait_until_ready().await?;
            // Readiness means that the node has caught up. Also wait until it follows the
            // controller before stopping the next one.
            env.quorum.controller().await?;
        }
        Ok(())
    }
}
