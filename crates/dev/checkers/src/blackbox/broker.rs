//! Models a broker registration as a register that holds the most recently written rack.

use crate::wgl::Model;

/// The model of one broker ID. The state is the latest mark, or `None` if the broker is not
/// registered.
pub(super) struct Racks;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Register { mark: u64 },
    Unregister,
    Read,
}

/// A response. `Mark` holds the current mark, or `None` if the broker is not registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    Mark(Option<u64>),
    Unregistered,
    /// Any other rejection. The test clients' registrations should never be rejected.
    Rejected,
}

impl Model for Racks {
    type State = Option<u64>;
    type Call = Call;
    type Response = Response;

    fn initial(&self) -> Option<u64> {
        None
    }

    fn step(
        &self,
        state: &Option<u64>,
        call: &Call,
        response: Option<&Response>,
    ) -> Option<Option<u64>> {
        let next = match call {
            Call::Register { mark } => Some(*mark),
            // Registrations that were neither acknowledged nor read are dropped from the history,
            // so unregistering can succeed even though the state has no mark.
            Call::Unregister if matches!(response, None | Some(Response::Unregistered)) => {
                return Some(None);
            }
            Call::Unregister | Call::Read => *state,
        };
        response
            .is_none_or(|response| *response == Response::Mark(next))
            .then_some(next)
    }

    fn changes_nothing(&self, call: &Call, response: &Response) -> bool {
        *call == Call::Read || matches!(response, Response::Mark(None) | Response::Rejected)
    }
}
