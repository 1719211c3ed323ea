//! The requests that open a connection to a broker: `ApiVersions`, and then a SASL login.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeLogDirsRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::Request as _;

use super::log_dirs::Version;
use super::{ClientError, body, error_code, frame};
use crate::sasl::Mechanism;
use crate::sasl::scram::client::{self as scram, Greeting};

const API_VERSIONS_VERSION: i16 = 0;
const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

/// What a SASL login needs. It has no `Debug`, so that the password cannot be logged.
pub struct Login {
    pub mechanism: Mechanism,
    pub user: String,
    pub password: String,
    /// Unpredictable, printable ASCII without commas.
    pub nonce: String,
}

/// A connection that is waiting for a response before it can be used.
pub struct Opening(State);

/// What to do next on a new connection.
pub enum Step {
    /// Send this frame, and pass the response to [`Opening::receive`].
    Send(Vec<u8>, Opening),
    Ready(Version),
}

enum State {
    Versions(Option<Login>),
    Handshake(Version, Login),
    Challenge(Version, Greeting, String),
    /// Holds the token with which a SCRAM server must end the exchange.
    Verdict(Version, Option<String>),
}

impl Opening {
    pub fn start(login: Option<Login>) -> Result<Step, ClientError> {
        let request = frame(&ApiVersionsRequest::default(), API_VERSIONS_VERSION)?;
        Ok(Step::Send(request, Self(State::Versions(login))))
    }

    /// Handles a response without its length prefix. For SCRAM, this takes a few milliseconds.
    pub fn receive(self, response: &[u8]) -> Result<Step, ClientError> {
        match self.0 {
            State::Versions(None) => Ok(Step::Ready(version(response)?)),
            State::Versions(Some(login)) => {
                let version = version(response)?;
                let name = login.mechanism.as_str().into();
                let request = SaslHandshakeRequest::default().with_mechanism(name);
                let next = Self(State::Handshake(version, login));
                Ok(Step::Send(frame(&request, HANDSHAKE_VERSION)?, next))
            }
            State::Handshake(version, login) => {
                check_handshake(response, login.mechanism)?;
                log_in(version, login)
            }
            State::Challenge(version, greeting, password) => {
                let proof = greeting.prove(&password, token(response)?);
                let scram::Proof { message, verifier } = proof.ok_or(ClientError::Unproven)?;
                send_token(message, State::Verdict(version, Some(verifier)))
            }
            State::Verdict(version, verifier) => {
                let first = token(response)?.split(',').next();
                if verifier.is_some_and(|it| first != Some(it.as_str())) {
                    return Err(ClientError::Unproven);
                }
                Ok(Step::Ready(version))
            }
        }
    }
}

fn log_in(version: Version, login: Login) -> Result<Step, ClientError> {
    let (user, password) = (login.user, login.password);
    match login.mechanism {
        Mechanism::Plain => {
            let message = format!("\0{user}\0{password}");
            send_token(message, State::Verdict(version, None))
        }
        Mechanism::Scram(mechanism) => {
            let greeting = Greeting::new(mechanism, &user, login.nonce);
            let message = greeting.message();
            send_token(message, State::Challenge(version, greeting, password))
        }
    }
}

fn send_token(token: String, next: State) -> Result<Step, ClientError> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(token.into());
    let request = frame(&request, AUTHENTICATE_VERSION)?;
    Ok(Step::Send(request, Opening(next)))
}

fn version(response: &[u8]) -> Result<Version, ClientError> {
    let mut reader = body::<ApiVersionsRequest>(response, API_VERSIONS_VERSION)?;
    if let Some(error) = error_code(&mut reader)? {
        return Err(ClientError::Other(error));
    }
    for _ in 0..i32::from_be_bytes(reader.array()?) {
        let mut number = || reader.array().map(i16::from_be_bytes);
        let (key, min, max) = (number()?, number()?, number()?);
        if key == DescribeLogDirsRequest::KEY {
            return Version::newest_of(&(min..=max)).ok_or(ClientError::TooOld);
        }
    }
    Err(ClientError::TooOld)
}

fn check_handshake(response: &[u8], mechanism: Mechanism) -> Result<(), ClientError> {
    let mut reader = body::<SaslHandshakeRequest>(response, HANDSHAKE_VERSION)?;
    match error_code(&mut reader)? {
        None => Ok(()),
        Some(ResponseError::UnsupportedSaslMechanism) => {
            Err(ClientError::Mechanism(mechanism.as_str()))
        }
        Some(error) => Err(ClientError::Other(error)),
    }
}

fn token(response: &[u8]) -> Result<&str, ClientError> {
    let mut reader = body::<SaslAuthenticateRequest>(response, AUTHENTICATE_VERSION)?;
    match error_code(&mut reader)? {
        None => {}
        Some(ResponseError::SaslAuthenticationFailed) => return Err(ClientError::LoginRejected),
        Some(error) => return Err(ClientError::Other(error)),
    }
    let (_message, token) = (reader.text()?, reader.text()?);
    str::from_utf8(token).map_err(|_| ClientError::Malformed)
}
