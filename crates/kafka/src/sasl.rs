//! Decides who a connection belongs to, and which requests it may send until that is known.

pub(crate) mod scram;
#[cfg(test)]
mod tests;

use dmq_metadata::kafka::{ScramCredential, ScramMechanism};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use kafka_protocol::protocol::StrBytes;

use crate::api::{API_VERSIONS, Body, Request, Responder, SaslMessage};
use crate::auth::ANONYMOUS;
use crate::failure::Failure;
use crate::frame::FrameError;
use crate::response::{Encoded, Response};

/// A SASL mechanism that the listener can offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(ScramMechanism),
}

/// What an exchange needs from the node.
pub trait Environment {
    /// Whether this is the user's password for PLAIN. Timing must reveal neither value.
    fn has_password(&self, user: &str, password: &str) -> bool;
    fn scram_credential(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential>;
    /// Returns a stored credential, the same on every node. Unknown users are made to resemble it.
    fn first_scram_credential(&self) -> Option<ScramCredential>;
    /// Returns unpredictable, printable ASCII without commas.
    fn nonce(&self) -> String;
    /// Counts a login attempt. Returns false if the client has failed too often.
    fn count_attempt(&self, user: &str, is_valid: bool) -> bool;
}

/// What to do with a request.
#[derive(Debug)]
pub enum Step {
    /// Serve it as [`Session::principal`].
    Serve,
    /// It was part of the exchange; send this frame.
    Respond(Response),
    /// Send the frame if there is one, and close the connection. The reason holds no secrets.
    Close {
        response: Option<Response>,
        reason: String,
    },
}

/// The authentication state of one connection.
pub struct Session<'a> {
    mechanisms: &'a [Mechanism],
    /// `None` while the connection is not authenticated.
    principal: Option<String>,
    /// Why the client's certificate gave it no principal.
    unmapped: Option<String>,
    state: State,
}

enum State {
    /// Only `ApiVersions` has been served, so an exchange may still start.
    New,
    Chosen(Mechanism),
    Challenged(Box<scram::Challenge>),
    /// The principal can no longer change.
    Settled,
}

impl Mechanism {
    pub const ALL: [Self; 3] = [
        Self::Plain,
        Self::Scram(ScramMechanism::Sha256),
        Self::Scram(ScramMechanism::Sha512),
    ];

    /// Ignores letter case.
    pub fn from_name(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|known| known.as_str().eq_ignore_ascii_case(name))
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(mechanism) => mechanism.as_str(),
        }
    }
}

impl SaslMessage {
    /// Returns the response for a connection that expects no SASL request.
    pub fn refuse(&self, responder: Responder) -> Encoded {
        self.fail(responder, &unexpected(), &[])
    }

    fn fail(&self, responder: Responder, failure: &Failure, offered: &[Mechanism]) -> Encoded {
        match self {
            Self::Handshake(_) => {
                responder.encode(&handshake_response(offered).with_error_code(failure.code()))
            }
            Self::Token(_) => responder.encode(
                &SaslAuthenticateResponse::default()
                    .with_error_code(failure.code())
                    .with_error_message(Some(failure.text())),
            ),
        }
    }
}

impl<'a> Session<'a> {
    /// `certificate` is the principal of a verified client certificate. Such a client need not use
    /// SASL, but if it does, its SASL user replaces that principal, as in Kafka.
    pub fn new(mechanisms: &'a [Mechanism], certificate: Option<String>) -> Self {
        let anonymous = || mechanisms.is_empty().then(|| ANONYMOUS.to_owned());
        Self {
            mechanisms,
            principal: certificate.or_else(anonymous),
            unmapped: None,
            state: State::New,
        }
    }

    /// For a client whose certificate the mapping rules reject. It is never anonymous, but may use
    /// SASL, because Kafka does not apply the rules to such a client.
    pub fn unmapped(mechanisms: &'a [Mechanism], reason: String) -> Self {
        Self {
            mechanisms,
            principal: None,
            unmapped: Some(reason),
            state: State::New,
        }
    }

    /// Whether the connection may send requests other than `ApiVersions` and SASL.
    pub fn is_authenticated(&self) -> bool {
        self.principal.is_some()
    }

    pub fn principal(&self) -> &str {
        self.principal.as_deref().unwrap_or(ANONYMOUS)
    }

    /// Handles the connection's next request. Every request must pass through here.
    pub fn step(
        &mut self,
        request: &Request,
        environment: &impl Environment,
    ) -> Result<Step, FrameError> {
        let responder = request.responder;
        if responder.api().key == API_VERSIONS {
            return Ok(Step::Serve);
        }
        let state = std::mem::replace(&mut self.state, State::Settled);
        let Body::Sasl(message) = &request.body else {
            if self.is_authenticated() {
                return Ok(Step::Serve);
            }
            let reason = self.unmapped.take().unwrap_or_else(|| {
                format!(
                    "the client sent {} without authenticating; it needs a client certificate, or \
                     SASL_SSL or SASL_PLAINTEXT as the security protocol of the controller \
                     listener",
                    responder.name()
                )
            });
            let response = None;
            return Ok(Step::Close { response, reason });
        };
        self.principal = None;
        let response = match (state, message) {
            (State::New, SaslMessage::Handshake(name)) => self
                .choose(name)
                .map(|response| responder.encode(&response)),
            (state, SaslMessage::Token(token)) => {
                self.exchange(state, token, environment).map(|text| {
                    responder
                        .encode(&SaslAuthenticateResponse::default().with_auth_bytes(text.into()))
                })
            }
            (_, SaslMessage::Handshake(_)) => Err(unexpected()),
        };
        Ok(match response {
            Ok(frame) => Step::Respond(frame?),
            Err(failure) => Step::Close {
                response: Some(message.fail(responder, &failure, self.mechanisms)?),
                reason: failure.message,
            },
        })
    }

    fn choose(&mut self, name: &str) -> Result<SaslHandshakeResponse, Failure> {
        if self.mechanisms.is_empty() {
            let message = "the client uses SASL, but `kafka.sasl-mechanisms` is not set";
            return Err(Failure::new(ResponseError::IllegalSaslState, message));
        }
        let mut offered = self.mechanisms.iter();
        let Some(mechanism) = offered.find(|mechanism| mechanism.as_str() == name) else {
            let message = format!(
                "the SASL mechanism {} is not in `kafka.sasl-mechanisms`; check the broker's \
                 `sasl.mechanism.controller.protocol`",
                quoted(name)
            );
            let error = ResponseError::UnsupportedSaslMechanism;
            return Err(Failure::new(error, message));
        };
        self.state = State::Chosen(*mechanism);
        Ok(handshake_response(self.mechanisms))
    }

    /// Returns the server's next token.
    fn exchange(
        &mut self,
        state: State,
        token: &[u8],
        environment: &impl Environment,
    ) -> Result<String, Failure> {
        let token = str::from_utf8(token).map_err(|_| malformed());
        let (user, response) = match state {
            State::New | State::Settled => return Err(unexpected()),
            State::Chosen(Mechanism::Plain) => {
                let (user, password) = parse_plain(token?)?;
                let is_valid = environment.has_password(user, password);
                (user.to_owned(), is_valid.then(String::new))
            }
            State::Chosen(Mechanism::Scram(mechanism)) => {
                let (challenge, response) = scram::challenge(mechanism, token?, environment)?;
                self.state = State::Challenged(Box::new(challenge));
                return Ok(response);
            }
            State::Challenged(challenge) => {
                (challenge.user().to_owned(), challenge.verify(token?)?)
            }
        };
        if !environment.count_attempt(&user, response.is_some()) {
            return Err(failed(
                "too many failed logins from this address (see auth.wrong-tokens-per-second)",
            ));
        }
        // The user name is left out, because people sometimes enter their password there.
        let response = response.ok_or_else(|| failed("invalid user name or password"))?;
        self.principal = Some(format!("User:{user}"));
        Ok(response)
    }
}

/// Returns the user and the password of an RFC 4616 message.
fn parse_plain(token: &str) -> Result<(&str, &str), Failure> {
    let parts: Vec<&str> = token.splitn(4, '\0').collect();
    let [acting_as, user, password] = parts[..] else {
        return Err(malformed());
    };
    if user.is_empty() || password.is_empty() {
        return Err(failed("the user name or the password is empty"));
    }
    check_authorization_id(acting_as, user)?;
    Ok((user, password))
}

fn check_authorization_id(acting_as: &str, user: &str) -> Result<(), Failure> {
    if acting_as.is_empty() || acting_as == user {
        Ok(())
    } else {
        Err(failed("the authorisation ID differs from the user name"))
    }
}

fn handshake_response(offered: &[Mechanism]) -> SaslHandshakeResponse {
    let names = offered.iter().map(|mechanism| mechanism.as_str());
    SaslHandshakeResponse::default().with_mechanisms(names.map(StrBytes::from_static_str).collect())
}

/// Shortens and escapes a client's text for the log.
fn quoted(text: &str) -> String {
    let start = text.chars().take(32).flat_map(char::escape_default);
    format!("`{}`", start.collect::<String>())
}

fn failed(reason: &str) -> Failure {
    let message = format!("SASL authentication failed: {reason}");
    Failure::new(ResponseError::SaslAuthenticationFailed, message)
}

fn malformed() -> Failure {
    failed("the message is malformed")
}

fn unexpected() -> Failure {
    let message = "the SASL request is out of sequence; a connection can authenticate only once, \
                   before its other requests";
    Failure::new(ResponseError::IllegalSaslState, message)
}
