//! The operator's CAs and certificates, as they are stored in Secrets.

pub use dmq_ca::{Pair, issue, issue_as, issue_client, new_authority};
use dmq_crd::names::key;
use k8s_openapi::api::core::v1::Secret;

use super::{certificates, chain_with_key, describe, pem_text};
use crate::observed::Certificate;

/// Converts a [`Pair`] from and to a Secret.
pub trait InSecret: Sized {
    /// Reads the certificate and key from a Secret.
    fn of(secret: &Secret) -> Result<Self, String>;

    /// Returns the Secret data for this pair and the given CA bundle.
    fn with<'a>(&'a self, authorities: &'a str) -> [(&'static str, &'a str); 3];
}

impl InSecret for Pair {
    fn of(secret: &Secret) -> Result<Self, String> {
        Ok(Self {
            certificate: pem_text(secret, key::CERTIFICATE)?,
            key: pem_text(secret, key::PRIVATE_KEY)?,
        })
    }

    fn with<'a>(&'a self, authorities: &'a str) -> [(&'static str, &'a str); 3] {
        [
            (key::CERTIFICATE, &self.certificate),
            (key::PRIVATE_KEY, &self.key),
            (key::AUTHORITIES, authorities),
        ]
    }
}

/// Returns the CA certificate in a Secret, or `None` if the Secret does not hold a complete, usable
/// CA.
pub fn authority_of(secret: &Secret) -> Option<Certificate> {
    let chain = chain_with_key(secret).ok()?;
    Pair::of(secret).ok().filter(Pair::can_sign)?;
    let is_whole = certificates(secret, key::AUTHORITIES).ok()? == chain;
    describe(&chain[0]).ok().filter(|_| is_whole)
}

/// Returns the Secret keys of the certificate and the private key at this position in [`signers`].
pub fn signer_keys(position: usize) -> [String; 2] {
    ["crt", "key"].map(|extension| format!("signer-{position}.{extension}"))
}

/// Returns the usable CAs in `<name>-kafka-trust` that have a private key, oldest first.
pub fn signers(secret: &Secret) -> Vec<(Certificate, Pair)> {
    let trusted = certificates(secret, key::AUTHORITIES).unwrap_or_default();
    let read = |position: usize| {
        let [certificate, key] = signer_keys(position);
        let der = certificates(secret, &certificate).ok()?.pop()?;
        let pair = Pair {
            certificate: pem_text(secret, &certificate).ok()?,
            key: pem_text(secret, &key).ok()?,
        };
        let is_usable = pair.can_sign() && trusted.contains(&der);
        is_usable.then_some((describe(&der).ok()?, pair))
    };
    (0..trusted.len()).filter_map(read).collect()
}
