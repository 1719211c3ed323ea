//! Submits a job again that was only in the memory of a former controller.

use anyhow::bail;
use dmq_api::rest::jobs::JobRequest;
use dmq_api::rest::quorum::QuorumResponse;
use dmq_api::rest::topics::PartitionResponse;

use super::Watch;
use crate::connect::{Connection, Freshness};
use crate::hints::has_code;
use crate::moves::replicas::{is_same_set, target};

impl Watch {
    /// Below feature level 8, a failover loses the job. It must stay lost if another client may
    /// have cancelled it, or if the quorum was restored.
    pub(super) async fn prepare_resubmission(
        &mut self,
        connection: &Connection,
        not_found: anyhow::Error,
    ) -> anyhow::Result<()> {
        let Some(last) = &self.job else {
            return Err(not_found);
        };
        let quorum: QuorumResponse = connection.client.read("/quorum").await?.body;
        let mut is_intact = !last.durable && quorum.incarnation == last.incarnation;
        for moving in &last.moves {
            let path = format!(
                "/topics/{}/partitions/{}",
                moving.topic_name, moving.partition_id
            );
            match connection
                .read_at::<PartitionResponse>(&path, Freshness::Latest)
                .await
            {
                Err(error) if has_code(&error, "UNKNOWN_TOPIC_OR_PARTITION") => {}
                partition => {
                    is_intact &= is_same_set(&target(&partition?), &moving.target_replicas);
                }
            }
        }
        let last = self.job.take().unwrap_or_default();
        let request = self
            .request
            .as_mut()
            .filter(|_| is_intact && last.error.is_none());
        let Some(JobRequest { plan, moves, .. }) = request else {
            bail!(
                "the controller no longer has job {}; check `reassignments list`, and run the \
                 job's command again to resume",
                last.id
            );
        };
        *moves = None;
        plan.no_throttle &= last.throttle.is_none();
        (plan.throttle, self.completed_earlier) = (last.throttle, last.completed_moves);
        Ok(())
    }
}
