//! Validates the certificate that Kafka brokers present to their clients.
//!
//! Java accepts certificates that rustls does not, and a public CA cannot issue for the names of
//! Services. So a renewal must be trusted and cover a host only if the current certificate does.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::names::key;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use x509_parser::public_key::PublicKey;

use super::brokers::{key_to_pem, to_pkcs8};
use super::{
    certificates, chain_with_key, check_validity, describe, describe_chain, pem_text, store,
    to_pem, unix_time, value, verify, verify_host,
};
use crate::observed::Certificate;

/// The contents of a TLS Secret that a broker can load.
#[derive(PartialEq, Eq)]
pub(crate) struct KeyStore {
    pub(crate) leaf: Certificate,
    chain: Vec<CertificateDer<'static>>,
    key: PrivatePkcs8KeyDer<'static>,
    /// Empty if the CA is public.
    authorities: Vec<CertificateDer<'static>>,
}

impl KeyStore {
    pub(crate) fn parse(secret: &Secret) -> Result<Self, String> {
        let chain = certificates(secret, key::CERTIFICATE)?;
        let key = to_pkcs8(&pem_text(secret, key::PRIVATE_KEY)?, &chain[0])?;
        if !is_pair_of_unsupported_type(&chain[0], &key) {
            chain_with_key(secret)?;
        }
        check_order(&chain)?;
        let has_ca = value(secret, key::AUTHORITIES).is_ok_and(|it| !it.trim_ascii().is_empty());
        let authorities = has_ca.then(|| certificates(secret, key::AUTHORITIES));
        Ok(Self {
            leaf: describe_chain(&chain)?,
            authorities: authorities.transpose()?.unwrap_or_default(),
            chain,
            key,
        })
    }

    /// Returns the certificate with the lifetime of its root CA, if that ends first. Java ignores an
    /// expired root, but clients that use OpenSSL do not.
    pub(crate) fn for_clients(&self) -> Certificate {
        let mut leaf = self.leaf.clone();
        let roots = self.authorities.iter().filter_map(|it| describe(it).ok());
        let root = roots.max_by_key(|it| it.not_after);
        if let Some(root) = root.filter(|it| it.not_after < leaf.not_after) {
            (leaf.not_before, leaf.not_after) = (root.not_before, root.not_after);
        }
        leaf
    }

    /// Checks that this certificate is valid now, and is no worse for clients than `current`.
    pub(crate) fn check_replaces(
        &self,
        current: Option<&Self>,
        hosts: &[&str],
        now: Timestamp,
    ) -> Result<(), String> {
        check_validity(&self.leaf, now)?;
        let Some(current) = current else {
            return Ok(());
        };
        if let Some(host) = hosts
            .iter()
            .find(|it| current.covers(it) && !self.covers(it))
        {
            return Err(format!("tls.crt no longer covers {host}"));
        }
        if current.is_trusted() && !self.is_trusted() {
            return Err("tls.crt is not a server certificate signed by a CA in ca.crt".to_owned());
        }
        Ok(())
    }

    /// Keeps the current CAs if this renewal has none, as after `kubectl create secret tls`, and is
    /// from one of them.
    pub(crate) fn inherit_authorities(&mut self, current: Option<&Self>) {
        if let Some(current) = current.filter(|_| self.authorities.is_empty()) {
            self.authorities.clone_from(&current.authorities);
            if !self.is_trusted() {
                self.authorities.clear();
            }
        }
    }

    /// Returns this certificate with the CAs in a PEM bundle, unless none of them has signed it.
    pub(crate) fn with_authorities(&self, bundle: &str) -> Option<Self> {
        let authorities = CertificateDer::pem_slice_iter(bundle.as_bytes());
        let next = Self {
            leaf: self.leaf.clone(),
            chain: self.chain.clone(),
            key: self.key.clone_key(),
            authorities: authorities.collect::<Result<_, _>>().ok()?,
        };
        (!next.authorities.is_empty() && next.is_trusted()).then_some(next)
    }

    /// Whether two thirds of the lifetime have passed, or one of these hosts or wildcards is missing.
    pub(crate) fn is_due(&self, hosts: &BTreeSet<String>, now: Timestamp) -> bool {
        let (from, until) = (self.leaf.not_before, self.leaf.not_after);
        let has = |host: &String| self.covers(&host.replacen('*', "any", 1));
        now.duration_until(until) < from.duration_until(until) / 3 || !hosts.iter().all(has)
    }

    /// Whether a broker that has loaded `other` must restart. It may verify clients with the CAs.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        self.chain != other.chain
            || (self.authorities.iter()).any(|it| !other.authorities.contains(it))
    }

    /// Re-encodes the files, so that Kafka sees only what has been validated.
    pub(crate) fn files(&self) -> BTreeMap<String, String> {
        let files = [
            (key::CERTIFICATE, to_pem(&self.chain)),
            (key::PRIVATE_KEY, key_to_pem(&self.key)),
            (key::AUTHORITIES, to_pem(&self.authorities)),
        ];
        files.map(|(name, text)| (name.to_owned(), text)).into()
    }

    fn covers(&self, host: &str) -> bool {
        verify_host(&self.chain[0], host).is_ok()
    }

    fn is_trusted(&self) -> bool {
        let at = unix_time(self.leaf.not_before);
        let (leaf, intermediates) = (&self.chain[0], &self.chain[1..]);
        self.authorities.is_empty()
            || self.authorities.contains(leaf)
            || store(&self.authorities)
                .is_ok_and(|roots| verify(leaf, intermediates, &roots, at).is_ok())
    }
}

/// Java's key store rejects a chain with a gap or a duplicate.
fn check_order(chain: &[CertificateDer<'_>]) -> Result<(), &'static str> {
    let follows = |at: usize| {
        let (_, child) = x509_parser::parse_x509_certificate(&chain[at - 1]).ok()?;
        let (_, parent) = x509_parser::parse_x509_certificate(&chain[at]).ok()?;
        let is_issuer = child.issuer().to_string() == parent.subject().to_string();
        (is_issuer && !chain[..at].contains(&chain[at])).then_some(())
    };
    let checked = (1..chain.len()).try_for_each(follows);
    checked
        .ok_or("each certificate in tls.crt must appear once, and be followed only by its issuer")
}

/// Matches keys that only Java can load, such as P-521 and RSA-8192, by the public key in them.
fn is_pair_of_unsupported_type(leaf: &CertificateDer<'_>, key: &PrivatePkcs8KeyDer<'_>) -> bool {
    let Ok((_, leaf)) = x509_parser::parse_x509_certificate(leaf) else {
        return false;
    };
    let der = key.secret_pkcs8_der();
    let has = |part: &[u8]| !part.is_empty() && der.windows(part.len()).any(|it| it == part);
    let has_public_key = match leaf.public_key().parsed() {
        Ok(PublicKey::RSA(rsa)) => rsa.key_size() > 4096 && has(rsa.modulus),
        Ok(PublicKey::EC(point)) => point.key_size() > 384 && has(point.data()),
        _ => false,
    };
    has_public_key && x509_parser::der_parser::parse_der(der).is_ok()
}
