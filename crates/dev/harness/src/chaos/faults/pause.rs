//! Pauses one node with SIGSTOP for longer than an election takes.

use async_trait::async_trait;

use super::{Environment, Fault};

#[derive(Default)]
pub(super) struct Pause;

#[async_trait(?Send)]
impl Fault for Pause {
    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.quorum.node(node)?.pause()
    }

    async fn heal(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.quorum.node(node)?.resume()
    }
}
