//! Kills one node with SIGKILL.

use async_trait::async_trait;

use super::{Environment, Fault};

#[derive(Default)]
pub(super) struct Kill;

#[async_trait(?Send)]
impl Fault for Kill {
    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.quorum.node(node)?.kill()
    }

    async fn heal(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.quorum.node(node)?.start()
    }
}
