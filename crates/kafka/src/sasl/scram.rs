//! The server's side of SCRAM (RFC 5802). As in Kafka, there is no channel binding, and names are
//! not normalised.

pub(crate) mod client;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use dmq_metadata::kafka::{ScramCredential, ScramMechanism, ScramUser};
use ring::{digest, hmac};
use subtle::ConstantTimeEq as _;

use super::{Environment, check_authorization_id, failed, malformed};
use crate::auth::hmac_algorithm;
use crate::failure::Failure;

/// The default of Kafka's tools.
const ITERATIONS_DEFAULT: u32 = 4_096;

/// An exchange that is waiting for the client's proof.
pub(super) struct Challenge {
    /// A decoy if the user is unknown, so that the exchange fails only at its last step.
    credential: ScramCredential,
    is_known: bool,
    /// The channel binding and the nonce, with which the final message must start.
    expected: String,
    /// The first two messages, which both signatures cover.
    transcript: String,
}

struct ClientFirst<'a> {
    user: String,
    nonce: &'a str,
    /// The GS2 header, such as `n,,`.
    header: &'a str,
    /// The message without its header.
    bare: &'a str,
}

/// Handles the client's first message, and returns the server's.
pub(super) fn challenge(
    mechanism: ScramMechanism,
    message: &str,
    environment: &impl Environment,
) -> Result<(Challenge, String), Failure> {
    let first = ClientFirst::parse(message)?;
    let stored = environment.scram_credential(&first.user, mechanism);
    let name = first.user;
    // Always computed, so that a known user takes no less time.
    let model = environment.first_scram_credential();
    let decoy = decoy(ScramUser { name, mechanism }, model.as_ref());
    let is_known = stored.is_some();
    let credential = stored.unwrap_or(decoy);
    let nonce = format!("{}{}", first.nonce, environment.nonce());
    let salt = BASE64.encode(&credential.salt);
    let response = format!("r={nonce},s={salt},i={}", credential.iterations);
    let challenge = Challenge {
        credential,
        is_known,
        expected: format!("c={},r={nonce}", BASE64.encode(first.header)),
        transcript: format!("{},{response}", first.bare),
    };
    Ok((challenge, response))
}

impl Challenge {
    pub(super) fn user(&self) -> &str {
        &self.credential.user.name
    }

    /// Handles the client's final message. Returns the server's, or `None` if the proof is wrong.
    pub(super) fn verify(&self, message: &str) -> Result<Option<String>, Failure> {
        let (signed, proof) = message.rsplit_once(",p=").ok_or_else(malformed)?;
        let proof = BASE64.decode(proof).map_err(|_| malformed())?;
        let extensions = signed.strip_prefix(self.expected.as_str());
        if !extensions.is_some_and(|rest| rest.is_empty() || rest.starts_with(',')) {
            return Err(failed("the nonce or the channel binding does not match"));
        }
        let credential = &self.credential;
        let algorithm = hmac_algorithm(credential.user.mechanism);
        let transcript = format!("{},{signed}", self.transcript);
        let signature = sign(algorithm, &credential.stored_key, &transcript);
        let pairs = proof.iter().zip(&signature);
        let client_key: Vec<u8> = pairs.map(|(left, right)| left ^ right).collect();
        let stored_key = digest::digest(algorithm.digest_algorithm(), &client_key);
        let is_equal = bool::from(stored_key.as_ref().ct_eq(&credential.stored_key[..]));
        let is_valid = is_equal && self.is_known && proof.len() == signature.len();
        Ok(is_valid.then(|| {
            let signature = sign(algorithm, &credential.server_key, &transcript);
            format!("v={}", BASE64.encode(signature))
        }))
    }
}

impl<'a> ClientFirst<'a> {
    fn parse(message: &'a str) -> Result<Self, Failure> {
        let Some(rest) = message.strip_prefix("n,") else {
            return Err(failed(
                "a SCRAM message must start with `n,` (no channel binding)",
            ));
        };
        let (acting_as, bare) = rest.split_once(',').ok_or_else(malformed)?;
        let mut attributes = bare.split(',');
        let mut next = |name: &str| {
            let value = attributes.next().and_then(|text| text.strip_prefix(name));
            value.ok_or_else(malformed)
        };
        let (user, nonce) = (unescape(next("n=")?)?, next("r=")?);
        if nonce.is_empty() || !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(malformed());
        }
        if !acting_as.is_empty() {
            let name = acting_as.strip_prefix("a=").ok_or_else(malformed)?;
            check_authorization_id(&unescape(name)?, &user)?;
        }
        // Like Kafka, allow extension names of any length, and ignore unknown ones.
        for extension in attributes {
            let (name, value) = extension.split_once('=').ok_or_else(malformed)?;
            if name == "tokenauth" && value.eq_ignore_ascii_case("true") {
                return Err(failed("delegation tokens are not supported"));
            }
        }
        Ok(Self {
            user,
            nonce,
            header: &message[..message.len() - bare.len()],
            bare,
        })
    }
}

fn unescape(name: &str) -> Result<String, Failure> {
    let mut escapes = name.split('=').skip(1);
    let is_escaped = escapes.all(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
    if name.is_empty() || name.contains('\0') || !is_escaped {
        return Err(malformed());
    }
    Ok(name.replace("=2C", ",").replace("=3D", "="))
}

/// Invents a credential for an unknown user. Its salt is derived from the secret key of `model`, so
/// it is the same in every attempt and on every node, but a client cannot compute it.
fn decoy(user: ScramUser, model: Option<&ScramCredential>) -> ScramCredential {
    let secret = model.map_or(&[][..], |model| &model.server_key[..]);
    let label = format!("decoy {} {}", user.mechanism.as_str(), user.name);
    let random = sign(hmac_algorithm(user.mechanism), secret, &label);
    ScramCredential {
        user,
        salt: salt_like_kafka(&random),
        stored_key: random.clone(),
        server_key: random,
        iterations: model.map_or(ITERATIONS_DEFAULT, |model| model.iterations),
    }
}

/// Kafka's tools use a number of 130 bits in base 36. `random` must have 32 bytes or more.
fn salt_like_kafka(random: &[u8]) -> Vec<u8> {
    let number = |bytes: &[u8]| {
        let bytes = bytes.iter().take(16);
        bytes.fold(0_u128, |number, byte| (number << 8) | u128::from(*byte))
    };
    let digit = |number: u128| {
        let value = u8::try_from(number % 36).unwrap_or(0);
        value + if value < 10 { b'0' } else { b'a' - 10 }
    };
    // Without its last digit, such a number is below 2¹³⁰ / 36, which is 2¹²⁸ / 9.
    let (mut rest, mut salt) = (number(random) / 9, vec![digit(number(&random[16..]))]);
    while rest > 0 {
        salt.push(digit(rest));
        rest /= 36;
    }
    salt.reverse();
    salt
}

fn sign(algorithm: hmac::Algorithm, key: &[u8], text: &str) -> Vec<u8> {
    let tag = hmac::sign(&hmac::Key::new(algorithm, key), text.as_bytes());
    tag.as_ref().to_vec()
}
