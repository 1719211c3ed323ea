//! The commands that a request needs, and how to respond once their outcomes are known.

use std::time::Duration;

use dmq_metadata::{BrokerId, Command};

use crate::context::Context;
use crate::failure::Outcome;

/// Builds a response from one outcome per command.
pub type Respond<R> = Box<dyn FnOnce(&Context<'_>, Vec<Outcome>) -> R + Send>;

/// A translated request. The listener proposes the commands in order, and then calls `respond` with
/// a fresh context. If there are no commands, it confirms its leadership instead.
pub struct Plan<R> {
    pub commands: Vec<Command>,
    /// Whether to preview the commands instead of proposing them.
    pub validate_only: bool,
    /// A broker that acts on the response, and must therefore fetch the commands' records first.
    /// Otherwise a rebuild from its log could undo a change that it relies on.
    pub fetched_by: Option<BrokerId>,
    /// How long the client must wait before its next request, because it has exceeded its quota.
    pub throttle: Duration,
    pub respond: Respond<R>,
}

impl<R: 'static> Plan<R> {
    pub fn new(
        commands: Vec<Command>,
        respond: impl FnOnce(&Context<'_>, Vec<Outcome>) -> R + Send + 'static,
    ) -> Self {
        Self {
            commands,
            validate_only: false,
            fetched_by: None,
            throttle: Duration::ZERO,
            respond: Box::new(respond),
        }
    }

    /// Creates a plan whose response is already known.
    pub fn ready(response: R) -> Self
    where
        R: Send,
    {
        Self::new(Vec::new(), move |_, _| response)
    }

    #[must_use]
    pub fn with_validate_only(self, validate_only: bool) -> Self {
        Self {
            validate_only,
            ..self
        }
    }

    /// Converts the response.
    pub fn map<T>(self, convert: impl FnOnce(R) -> T + Send + 'static) -> Plan<T> {
        self.wrap(move |respond, context, outcomes| convert(respond(context, outcomes)))
    }

    /// Replaces `respond` with a function that is given the old one, and keeps everything else.
    pub(crate) fn wrap<T>(
        self,
        outer: impl FnOnce(Respond<R>, &Context<'_>, Vec<Outcome>) -> T + Send + 'static,
    ) -> Plan<T> {
        let inner = self.respond;
        Plan {
            commands: self.commands,
            validate_only: self.validate_only,
            fetched_by: self.fetched_by,
            throttle: self.throttle,
            respond: Box::new(move |context, outcomes| outer(inner, context, outcomes)),
        }
    }
}
