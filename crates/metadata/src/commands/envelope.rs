//! The payload of a log entry: a command plus its request details, timestamps and seed. Together
//! with the image, these fully determine the outcome.

use bytes::Bytes;
use prost::Message as _;

use super::Command;
use crate::rows::dedup::{Fingerprint, Idempotency};
use crate::rows::events::Evidence;
use crate::rows::ids::{LogTime, RequestId, WallTime};
use crate::rows::names::{IdempotencyKey, Principal};
use crate::rows::wire::{DecodeError, FORMAT, Wire, check_format, decode, known, message};

/// A command as it is stored in the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// Assigned by the node that received the request.
    pub request_id: RequestId,
    /// The sender of the request.
    pub principal: Principal,
    /// Set if the client sent an idempotency key.
    pub idempotency: Option<Idempotency>,
    /// The controller's log time. The image adopts it unless that would move log time backwards.
    pub log_time: LogTime,
    /// The controller's wall-clock time. Only the expiry of delegation tokens depends on it.
    pub wall_clock: WallTime,
    /// The seed for any random choices, such as replica placement.
    pub seed: u64,
    /// Whether the sender is an administrator, and can therefore use the space reserved for admin
    /// idempotency records. Ignored below feature level 6.
    pub is_admin: bool,
    /// The controller's limit on [`crate::Image::state_bytes`] when it appended the entry, or
    /// `None` for no limit. Ignored below feature level 6.
    pub state_budget: Option<u64>,
    /// Why the controller has decided on the command. It affects only events.
    pub evidence: Vec<Evidence>,
    pub command: Command,
}

impl Envelope {
    /// Encodes the envelope as a log entry payload.
    pub fn encode(&self) -> Bytes {
        let idempotency = self.idempotency.as_ref();
        let fingerprint = idempotency.map(|given| given.fingerprint.to_message());
        let message = message::Envelope {
            format: FORMAT,
            request_id: self.request_id.to_message(),
            principal: self.principal.to_message(),
            idempotency_key: idempotency.map(|given| given.key.to_message()),
            fingerprint: fingerprint.unwrap_or_default(),
            log_time: self.log_time.to_message(),
            wall_clock: self.wall_clock.to_message(),
            seed: self.seed,
            is_admin: self.is_admin,
            state_budget: self.state_budget,
            evidence: self.evidence.to_message(),
            command: Some(self.command.to_message()),
        };
        message.encode_to_vec().into()
    }

    /// Decodes a log entry payload.
    ///
    /// # Errors
    /// See [`DecodeError`]. On error, the node must not apply this entry or any later one.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let message: message::Envelope = decode("entry", bytes)?;
        check_format("an entry", message.format)?;
        let idempotency = |key| -> Result<_, DecodeError> {
            Ok(Idempotency {
                key: IdempotencyKey::from_message(key)?,
                fingerprint: Fingerprint::from_message(message.fingerprint)?,
            })
        };
        Ok(Self {
            request_id: RequestId::from_message(message.request_id)?,
            principal: Principal::from_message(message.principal)?,
            idempotency: message.idempotency_key.map(idempotency).transpose()?,
            log_time: LogTime::from_message(message.log_time)?,
            wall_clock: WallTime::from_message(message.wall_clock)?,
            seed: message.seed,
            is_admin: message.is_admin,
            state_budget: message.state_budget,
            evidence: Wire::from_message(message.evidence)?,
            command: Command::from_message(known("a command", message.command)?)?,
        })
    }
}
