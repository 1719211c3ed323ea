//! The client's side of SCRAM, with which the controller logs in on a broker.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use dmq_metadata::kafka::{SCRAM_ITERATIONS, ScramMechanism};
use ring::{digest, pbkdf2};

use super::sign;
use crate::auth::hmac_algorithm;

/// The GS2 header: no channel binding, and no other user to act as.
const HEADER: &str = "n,,";

/// The client's first message.
pub(crate) struct Greeting {
    mechanism: ScramMechanism,
    nonce: String,
    /// The message without its header.
    bare: String,
}

pub(crate) struct Proof {
    /// The client's final message.
    pub(crate) message: String,
    /// The response of a server that has the user's credential.
    pub(crate) verifier: String,
}

impl Greeting {
    pub(crate) fn new(mechanism: ScramMechanism, user: &str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self {
            mechanism,
            bare: format!("n={user},r={nonce}"),
            nonce,
        }
    }

    pub(crate) fn message(&self) -> String {
        format!("{HEADER}{}", self.bare)
    }

    /// Returns `None` if the server's challenge is invalid. Too few iterations would make the
    /// password cheap to guess from the proof, and too many would occupy the node.
    pub(crate) fn prove(&self, password: &str, challenge: &str) -> Option<Proof> {
        let mut attributes = challenge.split(',');
        let mut next = |name: &str| attributes.next()?.strip_prefix(name);
        let nonce = next("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = BASE64.decode(next("s=")?).ok()?;
        let iterations: u32 = next("i=")?.parse().ok()?;
        let rounds =
            NonZeroU32::new(iterations).filter(|_| SCRAM_ITERATIONS.contains(&iterations))?;

        let algorithm = hmac_algorithm(self.mechanism);
        let derivation = match self.mechanism {
            ScramMechanism::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            ScramMechanism::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let mut salted = vec![0; algorithm.digest_algorithm().output_len()];
        pbkdf2::derive(derivation, rounds, &salt, password.as_bytes(), &mut salted);
        let client_key = sign(algorithm, &salted, "Client Key");
        let stored_key = digest::digest(algorithm.digest_algorithm(), &client_key);
        let server_key = sign(algorithm, &salted, "Server Key");

        let signed = format!("c={},r={nonce}", BASE64.encode(HEADER));
        let transcript = format!("{},{challenge},{signed}", self.bare);
        let signature = sign(algorithm, stored_key.as_ref(), &transcript);
        let pairs = client_key.iter().zip(&signature);
        let proof: Vec<u8> = pairs.map(|(left, right)| left ^ right).collect();
        let verifier = sign(algorithm, &server_key, &transcript);
        Some(Proof {
            message: format!("{signed},p={}", BASE64.encode(proof)),
            verifier: format!("v={}", BASE64.encode(verifier)),
        })
    }
}
