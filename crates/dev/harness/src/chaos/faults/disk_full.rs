//! Fills one node's disk.

use async_trait::async_trait;
use dmq_api::rest::controller::ControllerResponse;

use super::{Environment, Fault};

#[derive(Default)]
pub(super) struct DiskFull;

#[async_trait(?Send)]
impl Fault for DiskFull {
    async fn inject(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.volume(node).fill()
    }

    async fn has_effect(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<bool> {
        let response = env.quorum.rest(node)?.get("/controller").await?;
        let alarms = response.body::<ControllerResponse>()?.alarms;
        Ok(alarms.iter().any(|alarm| alarm == "NO_SPACE"))
    }

    async fn heal(&mut self, env: &mut Environment, node: u32) -> anyhow::Result<()> {
        env.volume(node).free()
    }
}
