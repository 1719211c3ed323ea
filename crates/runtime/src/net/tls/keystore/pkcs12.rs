//! PKCS#12 (RFC 7292): a list of safes, which may be encrypted, with bags of keys and certificates.

use std::collections::{HashMap, HashSet};
use std::iter;

use der::asn1::{AnyRef, BmpString, ObjectIdentifier};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::asn1::{ReadError, Result, fields, items, octets, sequence, typed};
use super::pbe::{self, Password};
use super::{CONVERT, Keystore, WRONG_PASSWORD};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const SHROUDED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const X509_CERTIFICATE: &str = "1.2.840.113549.1.9.22.1";
const FRIENDLY_NAME: &str = "1.2.840.113549.1.9.20";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
const JAVA_TRUSTED_USAGE: &str = "2.16.840.1.113894.746875.1.1";
const ANY_USAGE: &str = "2.5.29.37.0";

/// Keys can share certificates, so their chains can be far larger than the file.
const CHAINS_BYTES_MAX: usize = 16 << 20;

pub(super) fn parse(file: &[u8], passwords: &[String], budget: u32) -> Result<Keystore, String> {
    let passwords = passwords.iter().map(String::as_str).chain([""]);
    let bags = pbe::try_passwords(passwords, budget, |password| open(file, password));
    bags.and_then(Bags::into_store)
        .map_err(|error| match error {
            ReadError::WrongPassword => WRONG_PASSWORD.to_owned(),
            _ => format!("it cannot be read as PKCS#12 ({error}); {CONVERT}"),
        })
}

fn open(file: &[u8], password: &mut Password<'_>) -> Result<Bags> {
    match sequence(file)?[..] {
        [version, ..] if version.decode_as() != Ok(3_u8) => Err(ReadError::Malformed),
        [_, safes] => Bags::read(content(safes, DATA)?, password),
        [_, safes, mac] => {
            let safes = content(safes, DATA)?;
            password.verify_mac(mac, safes)?;
            Bags::read(safes, password).map_err(|error| match error {
                ReadError::WrongPassword => ReadError::SecondPassword,
                _ => error,
            })
        }
        _ => Err(ReadError::Malformed),
    }
}

/// Returns the bytes in a `ContentInfo` or a `CertBag` of the expected type.
fn content<'a>(value: AnyRef<'a>, expected: &str) -> Result<&'a [u8]> {
    let (oid, tagged) = typed(value)?;
    if oid != expected {
        return Err(ReadError::Unsupported(oid));
    }
    let [content] = fields(tagged)?;
    octets(content)
}

fn open_safe(safe: AnyRef<'_>, password: &mut Password<'_>) -> Result<Vec<u8>> {
    let (oid, tagged) = typed(safe)?;
    if oid != ENCRYPTED_DATA {
        return Ok(content(safe, DATA)?.to_vec());
    }
    let [encrypted] = fields(tagged)?;
    let [_version, info] = fields(encrypted)?;
    let [_type, algorithm, data] = fields(info)?;
    password.decrypt(algorithm, data.value())
}

struct Bags {
    keys: Vec<(PrivateKeyDer<'static>, Attributes)>,
    certificates: Vec<(Certificate, Attributes)>,
}

impl Bags {
    fn read(safes: &[u8], password: &mut Password<'_>) -> Result<Self> {
        let (mut keys, mut certificates) = (Vec::new(), Vec::new());
        for safe in sequence(safes)? {
            for bag in sequence(&open_safe(safe, password)?)? {
                let ((oid, tagged), attributes) = (typed(bag)?, Attributes::read(bag)?);
                let der = tagged.value();
                match oid.as_str() {
                    KEY_BAG => keys.push((PrivateKeyDer::Pkcs8(der.to_vec().into()), attributes)),
                    SHROUDED_KEY_BAG => keys.push((password.decrypt_key(der)?, attributes)),
                    CERTIFICATE_BAG => certificates.push((Certificate::read(tagged)?, attributes)),
                    // Kafka uses neither secret keys nor CRLs.
                    _ => {}
                }
            }
        }
        Ok(Self { keys, certificates })
    }

    /// The file has no chains: an ID links a key to its certificate, and names link the rest.
    fn into_store(self) -> Result<Keystore> {
        let (mut leaves, mut issuers, mut trusted) = (HashMap::new(), HashMap::new(), Vec::new());
        for (certificate, attributes) in &self.certificates {
            if let Some(id) = &attributes.key_id {
                leaves.entry(id).or_insert(certificate);
            } else if attributes.is_trusted {
                trusted.push((
                    attributes.alias(certificate),
                    vec![certificate.der.clone()],
                    None,
                ));
            }
            if !attributes.is_trusted {
                issuers.entry(&certificate.subject).or_insert(certificate);
            }
        }
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for (key, attributes) in self.keys {
            let leaf = attributes.key_id.as_ref().and_then(|id| leaves.get(id));
            let Some(&leaf) = leaf else { continue };
            let mut seen = HashSet::new();
            let chain: Vec<_> = iter::successors(Some(leaf), |it| issuers.get(&it.issuer).copied())
                .take_while(|it| seen.insert(&it.subject))
                .map(|it| it.der.clone())
                .collect();
            bytes += chain.iter().map(|it| it.len()).sum::<usize>();
            if bytes > CHAINS_BYTES_MAX {
                return Err(ReadError::TooExpensive);
            }
            entries.push((attributes.alias(leaf), chain, Some(key)));
        }
        entries.extend(trusted);
        entries.sort_by(|a, b| a.0.cmp(&b.0));

        let (mut store, mut uses) = (Keystore::default(), HashMap::new());
        for (alias, chain, key) in entries {
            let nth = uses.entry(alias.clone()).or_insert(0);
            *nth += 1;
            match key {
                Some(key) if *nth == 1 => store.add(&alias, chain, Ok(key)),
                // `--alias` must be able to choose any key.
                Some(key) => store.add(&format!("{alias}#{nth}"), chain, Ok(key)),
                None => store.trusted.extend(chain),
            }
        }
        Ok(store)
    }
}

struct Certificate {
    der: CertificateDer<'static>,
    subject: String,
    issuer: String,
}

impl Certificate {
    fn read(tagged: AnyRef<'_>) -> Result<Self> {
        let [bag] = fields(tagged)?;
        let der = content(bag, X509_CERTIFICATE)?;
        let parsed = x509_parser::parse_x509_certificate(der);
        let (_, parsed) = parsed.map_err(|_| ReadError::Malformed)?;
        Ok(Self {
            der: der.to_vec().into(),
            subject: parsed.subject().to_string(),
            issuer: parsed.issuer().to_string(),
        })
    }
}

#[derive(Default)]
struct Attributes {
    name: Option<String>,
    key_id: Option<Vec<u8>>,
    /// Java trusts a certificate without a key only if it has this mark.
    is_trusted: bool,
}

impl Attributes {
    fn read(bag: AnyRef<'_>) -> Result<Self> {
        let mut found = Self::default();
        let [_type, _value, attributes] = items(bag)?[..] else {
            return Ok(found);
        };
        for attribute in items(attributes)? {
            let (oid, values) = typed(attribute)?;
            match (oid.as_str(), items(values)?.first()) {
                (FRIENDLY_NAME, Some(name)) => {
                    found.name = name.decode_as().ok().as_ref().map(BmpString::to_string);
                }
                (LOCAL_KEY_ID, Some(id)) => found.key_id = Some(id.value().to_vec()),
                (JAVA_TRUSTED_USAGE, Some(usage)) => {
                    let usage = usage.decode_as::<ObjectIdentifier>();
                    found.is_trusted = usage.is_ok_and(|it| it.to_string() == ANY_USAGE);
                }
                _ => {}
            }
        }
        Ok(found)
    }

    fn alias(&self, certificate: &Certificate) -> String {
        self.name.as_ref().unwrap_or(&certificate.subject).clone()
    }
}
