//! Kills all database servers with SIGKILL (PostgreSQL only).

use async_trait::async_trait;

use super::{Environment, Fault, StoreKind};

#[derive(Default)]
pub(super) struct DatabaseKilled;

#[async_trait(?Send)]
impl Fault for DatabaseKilled {
    fn is_supported(&self, _nodes: u32, store: StoreKind) -> bool {
        store == StoreKind::Postgres
    }

    fn has_victim(&self) -> bool {
        false
    }

    async fn inject(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        env.databases.kill().await
    }

    async fn heal(&mut self, env: &mut Environment, _node: u32) -> anyhow::Result<()> {
        env.databases.restart().await
    }
}
