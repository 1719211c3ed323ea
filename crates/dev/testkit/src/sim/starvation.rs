//! Runs in which members are healthy but starved of CPU or slowed by their disks, and connections
//! drop. The controller must not change.

use dmq_replica::DriverInput;

use super::history::Violation;
use super::params::SECOND;
use super::world::{Event, World};

/// The time by which the first election has finished, even with the slowest members.
pub(super) const FIRST_ELECTION: u64 = 60 * SECOND;
/// The range of intervals between dropped connections. A healthy controller is never silent for
/// this long.
const GAP: (u64, u64) = (2 * SECOND, 8 * SECOND);

impl World {
    /// Drops the controller's connections to both followers, or to one follower that is also told
    /// that the controller has exited. The connections are restored immediately, so no heartbeats
    /// are lost. `before` is the number of terms that had a leader at the previous call.
    pub(super) fn starve(&mut self, before: Option<usize>) -> Result<(), Violation> {
        if !self.plan.chaos {
            return Ok(());
        }
        let terms = self.history.terms_led();
        let stays = before.is_none_or(|before| before == terms);
        let Some(controller) = self.controller().filter(|_| stays) else {
            let now = self.describe();
            return Err(format!("a healthy controller lost leadership: {now}"));
        };
        let both = self.rng.chance(500);
        let follower = (controller + 1 + self.rng.below(2)) % self.nodes.len();
        for node in (0..self.nodes.len()).filter(|node| *node != controller) {
            if both || node == follower {
                self.lose_connection(controller, node);
                self.lose_connection(node, controller);
            }
        }
        if !both {
            let (pid, leader) = (self.nodes[follower].pid, self.nodes[controller].member());
            self.queue_driver(follower, pid, DriverInput::Gone(leader));
        }
        let next = self.rng.between(GAP.0, GAP.1);
        self.after(next, Event::Starvation(Some(terms)));
        Ok(())
    }

    fn lose_connection(&mut self, from: usize, to: usize) {
        let (pid, peer) = (self.nodes[from].pid, self.nodes[to].member());
        self.queue_driver(from, pid, DriverInput::Unreachable(peer));
    }
}
