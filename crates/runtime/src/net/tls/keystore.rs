//! Reads the formats of Kafka's keystores and truststores: JKS, PKCS#12 and PEM. Errors never quote
//! a file, because it has a private key.

mod jks;
mod pem;
mod pkcs12;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

const JCEKS_MAGIC: [u8; 4] = [0xce; 4];
const SEQUENCE: u8 = 0x30;
const WRONG_PASSWORD: &str = "the password is wrong or missing; put it in the properties file, in \
                              --password-file or in KEYSTORE_PASSWORD";
const CONVERT: &str = "convert it with `keytool -importkeystore -deststoretype PKCS12`";

/// A file chooses its iteration counts, and how many it has. `p12-keystore` limits each of them to
/// a tenth of this total.
const FILE_ITERATIONS_MAX: u32 = 10_000_000;

#[derive(Default)]
pub struct Keystore {
    pub entries: Vec<KeyEntry>,
    /// What Java trusts if this is a truststore, which includes the certificate of every key.
    pub trusted: Vec<CertificateDer<'static>>,
}

pub struct KeyEntry {
    pub alias: String,
    /// Never empty.
    pub chain: Vec<CertificateDer<'static>>,
    /// A client is checked without its key, so an unreadable one is not yet an error.
    pub key: Result<PrivateKeyDer<'static>, String>,
}

/// Whether the file is in one of the binary formats.
pub fn is_binary(file: &[u8]) -> bool {
    // A PKCS#12 file is longer than 127 bytes, so its length has the long form.
    matches!(file, [SEQUENCE, 0x80..=0x84, ..])
        || file.starts_with(&jks::MAGIC)
        || file.starts_with(&JCEKS_MAGIC)
}

impl Keystore {
    /// Detects the format, and tries each password on the store and on its keys.
    pub fn parse(file: &[u8], passwords: &[String]) -> Result<Self, String> {
        Self::parse_within(file, passwords, FILE_ITERATIONS_MAX)
    }

    /// Like [`Self::parse`], but spends at most `budget` iterations of key derivation on each
    /// password.
    pub fn parse_within(file: &[u8], passwords: &[String], budget: u32) -> Result<Self, String> {
        if file.starts_with(&jks::MAGIC) {
            jks::parse(file, passwords).ok_or_else(|| "the JKS file is damaged".to_owned())
        } else if file.starts_with(&JCEKS_MAGIC) {
            Err(format!("JCEKS is not supported; {CONVERT}"))
        } else if is_binary(file) {
            pkcs12::parse(file, passwords, budget)
        } else {
            pem::parse(file, passwords, budget)
        }
    }

    fn add(
        &mut self,
        alias: &str,
        chain: Vec<CertificateDer<'static>>,
        key: Result<PrivateKeyDer<'static>, String>,
    ) {
        if let Some(leaf) = chain.first() {
            self.trusted.push(leaf.clone());
            let alias = alias.to_owned();
            self.entries.push(KeyEntry { alias, chain, key });
        }
    }
}

#[cfg(test)]
mod tests;
