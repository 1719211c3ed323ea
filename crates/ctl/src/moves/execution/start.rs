//! Starts the next wave of moves, provided that their partitions are still as planned.

use std::collections::BTreeSet;

use dmq_api::client::ClientError;
use dmq_api::rest::plans::PlannedMove;
use dmq_api::rest::topics::PartitionResponse;

use super::Execution;
use crate::moves::api::{Partitions, by_id};
use crate::moves::replicas::{copies, key, sources, target};
use crate::moves::throttle::ThrottleRequest;
use crate::moves::wave::{self, BATCH_MAX, Limits};
use crate::output::counted;

impl Execution<'_> {
    pub(super) async fn start_wave(&mut self, moving: &Partitions) -> anyhow::Result<()> {
        let limits = Limits {
            total: self.flags.wave_size.into(),
            per_broker: self.flags.per_broker.into(),
        };
        let positions = wave::select(&self.pending, &self.running, limits);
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
                for (position, partition) in positions.into_iter().zip(started).rev() {
                    let step = self.pending.swap_remove(position);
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
                    let step = self.pending.swap_remove(*position);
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
        self.pending
            .retain(|step| !self.rejected.contains_key(&key(step)));
        Ok(())
    }

    /// Throttles the running moves and the wave that is about to start.
    async fn throttle(&mut self, wave: &[PlannedMove], moving: &Partitions) -> anyhow::Result<()> {
        let Some(rate) = self.flags.throttle else {
            return Ok(());
        };
        let mut moves: Vec<PlannedMove> = self.running.values().chain(wave).cloned().collect();
        // A move that replaces an unfinished one still copies from the original replicas.
        for step in &mut moves {
            if let Some(partition) = moving.get(&key(step)) {
                step.from = sources(partition);
            }
        }
        let wanted = ThrottleRequest {
            rate,
            replaces_rate: !self.has_set_rate,
            moves: &moves,
        };
        for setting in self.api.throttle(&wanted, moving).await? {
            let text = format!("warning: dmqctl did not set this, so it stays as it is: {setting}");
            self.progress.print_once(text);
        }
        self.has_set_rate |= moves.iter().any(copies);
        Ok(())
    }
}
