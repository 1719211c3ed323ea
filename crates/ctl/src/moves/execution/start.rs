//! Starts the next wave of moves, provided that their partitions are still as planned.

use std::collections::BTreeSet;

use dmq_api::client::ClientError;
use dmq_api::rest::plans::PlannedMove;
use dmq_api::rest::topics::PartitionResponse;

use super::Execution;
use crate::moves::api::{Partitions, by_id};
use crate::moves::blockers::Brokers;
use crate::moves::replicas::{key, target};
use crate::moves::wave::{self, BATCH_MAX, Limits};
use crate::output::counted;

impl Execution<'_> {
    pub(super) async fn start_wave(
        &mut self,
        moving: &Partitions,
        brokers: &Brokers,
    ) -> anyhow::Result<()> {
        let limits = Limits {
            total: self.flags.wave_size.into(),
            per_broker: self.flags.per_broker.into(),
        };
        let is_down = |id| brokers.get(&id).is_none_or(|broker| broker.fenced);
        let positions = wave::select(&self.pending, &self.running, limits, is_down);
        let wave: Vec<PlannedMove> = positions
            .iter()
            .map(|at| self.pending[*at].clone())
            .collect();
        let partitions = self.api.partitions(&wave).await?;
        let is_as_planned = |(step, partition): (&PlannedMove, &Option<PartitionResponse>)| {
            partition.as_ref().is_some_and(|it| target(it) == step.from)
        };
        if !wave.iter().zip(&partitions).all(is_as_planned) {
            self.revise(&positions, partitions);
            return Ok(());
        }
        self.throttle(&wave, moving).await?;
        if wave.is_empty() {
            return Ok(());
        }
        let topics = wave.iter().map(|step| by_id(step.topic_id));
        let mut epochs: Vec<_> = topics.zip(partitions.iter().flatten()).collect();
        // Include the running moves, so that no wave starts after they have been cancelled.
        let running = (self.running.iter())
            .filter_map(|(key, step)| Some((by_id(step.topic_id), moving.get(key)?)));
        epochs.extend(running.take(BATCH_MAX));
        match self.api.start(&wave, epochs).await {
            Ok(Some(started)) => {
                wave::remove(&mut self.pending, &positions);
                for (step, partition) in wave.into_iter().zip(started) {
                    self.track(step, &partition);
                }
            }
            Ok(None) => {}
            Err(error) => self.set_aside_rejected(error).await?,
        }
        Ok(())
    }

    /// Updates the pending moves at `positions` after some of their partitions have changed.
    fn revise(&mut self, positions: &[usize], partitions: Vec<Option<PartitionResponse>>) {
        let mut deleted = BTreeSet::new();
        for (position, partition) in positions.iter().zip(partitions).rev() {
            let step = &mut self.pending[*position];
            match partition {
                Some(partition) if target(&partition) == step.from => {}
                // Another run has started it, or a request whose outcome was unknown.
                Some(partition) if target(&partition) == step.to => {
                    let step = self.pending.remove(*position);
                    self.track(step, &partition);
                }
                Some(partition) => {
                    step.from = target(&partition);
                    self.is_outdated = true;
                }
                None => {
                    let step = step.clone();
                    self.record_deleted(&step);
                    deleted.insert(step.topic_id);
                }
            }
        }
        if !deleted.is_empty() {
            self.pending
                .retain(|step| !deleted.contains(&step.topic_id));
        }
    }

    /// One rejected move fails the whole transaction. Finds such moves, so that the others can
    /// start without them. It checks the whole plan, because one cause usually affects many waves.
    async fn set_aside_rejected(&mut self, error: ClientError) -> anyhow::Result<()> {
        let rejections = match &error {
            ClientError::Refused(_) => self.api.rejections(&self.pending).await?,
            _ => Vec::new(),
        };
        let Some((first, why)) = rejections.first() else {
            return Err(anyhow::Error::from(error).context("failed to start the moves"));
        };
        self.progress.print(&format!(
            "warning: the controller rejected {}, starting with {first}: {why}",
            counted(rejections.len(), "move")
        ));
        self.rejected.extend(rejections);
        (self.progress.meter).abandon(|key| self.rejected.contains_key(key));
        self.pending
            .retain(|step| !self.rejected.contains_key(&key(step)));
        Ok(())
    }
}
