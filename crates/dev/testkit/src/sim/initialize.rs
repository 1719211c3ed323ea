//! A simulated administrator who initialises the quorum, retrying until it succeeds.

use dmq_replica::{DriverInput, InitializeRequest, RequestError};

use super::history::Violation;
use super::node::{CLUSTER, SimNode};
use super::params::MS;
use super::responses::RoutedResponse;
use super::world::{Event, World};

impl World {
    pub(super) fn initialize(&mut self) {
        if self.initialized {
            return;
        }
        self.after(700 * MS, Event::Initialize);
        let voters = self.nodes[..self.params.nodes]
            .iter()
            .map(SimNode::member)
            .collect();
        let request = InitializeRequest {
            cluster_id: CLUSTER.into(),
            incarnation: dmq_metadata::Incarnation::FIRST,
            voters,
        };
        let pid = self.nodes[0].pid;
        let reply = self.reply(RoutedResponse::Initialize);
        self.queue_driver(0, pid, DriverInput::Initialize(request, reply));
    }

    /// Handles the response to an `initialize` request.
    pub(super) fn initialized(
        &mut self,
        answer: &Result<(), RequestError>,
    ) -> Result<(), Violation> {
        match answer {
            Ok(()) => self.initialized = true,
            Err(error) if error.retriable() => {}
            // A wiped voter has a new member ID, but the others have already pinned the request
            // with its old ID.
            Err(RequestError::Conflict(_)) if self.faults.replaced_disks > 0 => {}
            Err(error) => return Err(format!("failed to initialise the quorum: {error}")),
        }
        Ok(())
    }
}
