//! Keeps the moves of a run throttled, and reports what other commands do to that throttle.

use dmq_api::rest::plans::{PlannedMove, ThrottlesResponse};

use super::Execution;
use crate::moves::api::Partitions;
use crate::moves::limit::removal_note;
use crate::moves::meter::per_second;
use crate::moves::replicas::{copies, key, sources};
use crate::moves::throttle;

impl Execution<'_> {
    /// Throttles the running moves and the wave that is about to start.
    pub(super) async fn throttle(
        &mut self,
        wave: &[PlannedMove],
        moving: &Partitions,
    ) -> anyhow::Result<()> {
        let mut moves: Vec<PlannedMove> = self.running.values().chain(wave).cloned().collect();
        // A move that replaces an unfinished one still copies from the original replicas.
        for step in &mut moves {
            if let Some(partition) = moving.get(&key(step)) {
                step.from = sources(partition);
            }
        }
        if self.limit.is_none() || !moves.iter().any(copies) {
            return Ok(());
        }
        let current = self.api.throttles().await?;
        // The second read rules out moves that have only just ended.
        let was_removed = self.has_lost_throttle(&current, moving)
            && self.has_lost_throttle(&current, &self.api.moving().await?);
        let Some(limit) = &mut self.limit else {
            return Ok(());
        };
        let request = limit.request(&current, &moves);
        self.api.throttle(&current, &request, moving).await?;
        if let Some(message) = limit.record(&current, &request) {
            self.progress.print(&message);
        }
        if was_removed {
            self.progress.print(&format!(
                "warning: another client removed the throttle of these moves, so it was set to {} \
                 again. To lift it, press Ctrl-C and run this command again with --no-throttle.",
                per_second(request.rate)
            ));
        }
        for setting in throttle::conflicts(&current, &moves) {
            let text = format!("warning: dmqctl did not set this, so it stays as it is: {setting}");
            self.progress.print_once(text);
        }
        self.throttled = moves;
        Ok(())
    }

    /// Removes the throttles that are no longer needed, and gives the moves of other runs their
    /// rate back.
    pub(super) async fn release_throttles(&self) -> anyhow::Result<()> {
        if self.source.only_reorders() {
            return Ok(());
        }
        // A run that has used the throttle names the rate in its advice, if it has work left.
        if let Some(rate) = self.api.release_throttles().await?
            && self.throttled.is_empty()
        {
            self.progress.print(&removal_note(rate));
        }
        if let Some(limit) = self.limit.as_ref().filter(|_| self.running.is_empty())
            && let Some((rate, changes)) = limit.hand_back(&self.api.throttles().await?)
        {
            self.api.change_throttles(changes).await?;
            let rate = per_second(rate);
            let text = format!("Restored the throttle of {rate} for the other moves in progress.");
            self.progress.print(&text);
        }
        Ok(())
    }

    fn has_lost_throttle(&self, current: &ThrottlesResponse, moving: &Partitions) -> bool {
        let is_running = |step: &&PlannedMove| {
            let key = key(step);
            self.running.contains_key(&key) && moving.contains_key(&key)
        };
        let running: Vec<PlannedMove> = self.throttled.iter().filter(is_running).cloned().collect();
        !throttle::is_in_effect(current, &running)
    }
}
