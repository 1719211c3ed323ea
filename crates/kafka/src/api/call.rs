//! A decoded request of any type, together with its translation.

use std::fmt::{self, Debug};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeQuorumRequest;
use kafka_protocol::protocol::Request;

use super::{FORWARDING, Responder};
use crate::auth::{Access, Client, Notice};
use crate::context::Context;
use crate::error_response::ErrorResponse;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::response::Encoded;

/// What must hold before a node executes a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requires {
    /// Any node responds from its own image.
    Nothing,
    /// The node must be the active controller.
    Leader,
}

/// A request that is translated into commands.
#[derive(Debug)]
pub struct Call {
    responder: Responder,
    request: Box<dyn Translate>,
    /// If a broker forwarded the request, its client, or why that could not be decoded.
    forwarded: Option<Result<Client, Failure>>,
    /// From the header of the request itself, not that of its envelope.
    pub(super) client_id: String,
}

pub(crate) type Handler<Q> = fn(Q, i16, &Context<'_>) -> Plan<<Q as Request>::Response>;

/// Hides the type of a request.
trait Translate: Debug + Send + Sync {
    fn plan(&self, responder: Responder, context: &Context<'_>) -> Plan<Encoded>;
    fn refuse(&self, responder: Responder, failure: &Failure) -> Encoded;
}

struct TypedRequest<Q: Request> {
    request: Q,
    handler: Handler<Q>,
}

impl Call {
    pub(crate) fn new<Q: ErrorResponse>(
        responder: Responder,
        request: Q,
        handler: Handler<Q>,
    ) -> Self {
        Self {
            responder,
            request: Box::new(TypedRequest { request, handler }),
            forwarded: None,
            client_id: String::new(),
        }
    }

    pub(crate) fn on_behalf_of(mut self, client: Result<Client, Failure>) -> Self {
        self.forwarded = Some(client);
        self
    }

    /// Returns the client that a broker forwarded the request for.
    pub fn forwarded_client(&self) -> Option<&Client> {
        self.forwarded.as_ref()?.as_ref().ok()
    }

    pub fn requires(&self) -> Requires {
        match self.responder.api().requires {
            // A broker forwards requests only to the node that it believes to be the leader.
            Requires::Nothing if self.responder.is_forwarded() => Requires::Leader,
            requires => requires,
        }
    }

    /// Whether the response needs the voters and observers of the [`crate::Quorum`].
    pub fn describes_replicas(&self) -> bool {
        self.responder.api().key == DescribeQuorumRequest::KEY
    }

    /// Authorises and translates the request. Both this context and the one for the response must
    /// have the access of the connection. The plan's response is a complete frame.
    pub fn plan(&self, context: &Context<'_>) -> Plan<Encoded> {
        if let Err(failure) = self.check_envelope(&context.access) {
            return Plan::ready(self.responder.fail_envelope(failure.error));
        }
        let context = as_seen_by(self.forwarded_client(), context);
        if let Err(failure) = self.responder.authorize(&context.access) {
            return Plan::ready(self.refuse(&failure));
        }
        let principal = self.forwarded_client().map(|it| it.principal.as_str());
        let meter = context.meter.map(|it| it.of(principal, &self.client_id));
        let context = Context { meter, ..context };
        let plan = self.request.plan(self.responder, &context);
        let client = self.forwarded_client().cloned();
        plan.wrap(move |respond, context, outcomes| {
            respond(&as_seen_by(client.as_ref(), context), outcomes)
        })
    }

    fn check_envelope(&self, connection: &Access<'_>) -> Result<(), Failure> {
        let Some(client) = &self.forwarded else {
            return Ok(());
        };
        FORWARDING.check(connection)?;
        connection.report_if_unchecked(client.as_ref().ok());
        match client {
            // Without an authorizer, a broker may encode principals in any way.
            Err(failure) if connection.is_restricted() => {
                let (request, reason) = ("Envelope", failure.message.as_str());
                connection.report(Notice::Rejected { request, reason });
                Err(failure.clone())
            }
            _ => Ok(()),
        }
    }

    /// Fails the whole request without executing it.
    pub fn refuse(&self, failure: &Failure) -> Encoded {
        if failure.error == ResponseError::NotController
            && let Some(redirect) = self.responder.redirect()
        {
            return redirect;
        }
        self.request.refuse(self.responder, failure)
    }
}

/// Replaces the connection's access with that of the client in an envelope, if there is one.
fn as_seen_by<'a>(client: Option<&'a Client>, context: &Context<'a>) -> Context<'a> {
    let access = client.map_or(context.access, |client| context.access.of(client));
    Context { access, ..*context }
}

impl<Q: ErrorResponse> Translate for TypedRequest<Q> {
    fn plan(&self, responder: Responder, context: &Context<'_>) -> Plan<Encoded> {
        let plan = (self.handler)(self.request.clone(), responder.version(), context);
        let throttle = plan.throttle;
        plan.wrap(move |respond, context, outcomes| {
            let mut failures = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
            if failures.any(|failure| failure.error == ResponseError::NotController)
                && let Some(redirect) = responder.redirect()
            {
                return redirect;
            }
            let mut response = responder.encode(&respond(context, outcomes))?;
            // A broker forwards for all its clients on one connection, and pauses this one itself.
            if !responder.is_forwarded() {
                response.pause = throttle;
            }
            Ok(response)
        })
    }

    fn refuse(&self, responder: Responder, failure: &Failure) -> Encoded {
        responder.encode(&self.request.error_response(responder.version(), failure))
    }
}

impl<Q: ErrorResponse> Debug for TypedRequest<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The request itself may contain passwords.
        f.write_str(std::any::type_name::<Q>())
    }
}
