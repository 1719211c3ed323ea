//! All nodes are stopped in order and started, one after the other.

use anyhow::ensure;
use async_trait::async_trait;

use super::{Fault, Stage};

#[derive(Default)]
pub(super) struct RollingRestart;

#[async_trait(?Send)]
impl Fault for RollingRestart {
    fn ends_by_itself(&self) -> bool {
        true
    }

    fn has_victim(&self) -> bool {
        false
    }

    async fn strike(&mut self, stage: &mut Stage, _node: u32) -> anyhow::Result<()> {
        for id in stage.ids() {
            let node = stage.quorum.node(id)?;
            let status = node.stop().await?;
            ensure!(
                status.success(),
                "node {id} was asked to stop and ended with {status}"
            );
            node.start()?;
            node.wait_until_ready().await?;
            // Ready says that it has caught up; the next one stops only when this one follows.
            stage.quorum.controller().await?;
        }
        Ok(())
    }
}
