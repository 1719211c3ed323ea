//! Drops one node's database.

use async_trait::async_trait;

use super::{Environment, Fault};

#[derive(Default)]
pub(super) struct DatabaseEmptied;

#[async_trait(?Send)]
impl Fault for DatabaseEmptied {
    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.databases.empty(&mut env.quorum, node)
    }
}
