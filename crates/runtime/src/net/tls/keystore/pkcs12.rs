//! PKCS#12 files and encrypted PKCS#8 keys, which `p12-keystore` decrypts.

use der::asn1::{AnyRef, ObjectIdentifier};
use der::{Encode as _, Tag, TagNumber};
use p12_keystore::error::Error;
use p12_keystore::{
    Certificate, KeyStore, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy, Pkcs12Limits,
    PrivateKey,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{CONVERT, Keystore, WRONG_PASSWORD};

const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
const ENCRYPTED_KEY_BAG: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");

/// Keys can share certificates, so their chains can be far larger than the file.
const CHAINS_BYTES_MAX: usize = 64 << 20;

pub(super) fn parse(file: &[u8], passwords: &[String], budget: u32) -> Result<Keystore, String> {
    let limits = limits(budget);
    let passwords = passwords.iter().map(String::as_str).chain([""]);
    let (password, archive) =
        open(file, passwords, &limits).map_err(|error| explain(&error, "the file", CONVERT))?;

    // `KeyStore` builds the chains without a limit, so their size is checked first.
    let linkable = archive.certs.iter().filter(|bag| !bag.trusted);
    let chain_bytes: usize = linkable.map(|bag| bag.cert.as_der().len()).sum();
    if archive.keys.len().saturating_mul(chain_bytes) > CHAINS_BYTES_MAX {
        return Err("it has too many keys; export the one that Kafka uses".to_owned());
    }
    let policy = Pkcs12ImportPolicy::Strict;
    let linked = KeyStore::from_pkcs12_with_limits(file, password, policy, &limits);
    let linked = linked.map_err(|error| explain(&error, "the file", CONVERT))?;

    let mut store = Keystore::default();
    for (alias, entry) in linked.entries() {
        match entry {
            KeyStoreEntry::PrivateKeyChain(entry) => {
                let chain = entry.certs().iter().map(certificate_der).collect();
                store.add(alias, chain, Ok(key_der(entry.key())));
            }
            KeyStoreEntry::Certificate(trusted) => store.trusted.push(certificate_der(trusted)),
            KeyStoreEntry::Secret(_) => {}
        }
    }
    Ok(store)
}

/// Decrypts a PKCS#8 `EncryptedPrivateKeyInfo` as the only entry of a PKCS#12 file. The `pkcs8`
/// crate has no limits, and lacks PBE-SHA1-3DES, with which Kafka's PEM keys are often encrypted.
pub(super) fn decrypt_key(
    key: &[u8],
    passwords: &[String],
    budget: u32,
) -> Result<PrivateKeyDer<'static>, String> {
    let decrypt = || {
        let passwords = passwords.iter().map(String::as_str).chain([""]);
        let (_, archive) = open(&file_with(key)?, passwords, &limits(budget))?;
        let bag = archive.keys.first().ok_or(Error::InvalidPrivateKey)?;
        Ok(key_der(&bag.key))
    };
    let fix = "decrypt the key with `openssl pkey`";
    decrypt().map_err(|error| explain(&error, "the encrypted key", fix))
}

/// Encodes a file with one bag and no MAC (RFC 7292, section 4).
fn file_with(encrypted_key: &[u8]) -> der::Result<Vec<u8>> {
    let encode = |tag, content: &[u8]| AnyRef::new(tag, content)?.to_der();
    let explicit = Tag::ContextSpecific {
        constructed: true,
        number: TagNumber(0),
    };
    let typed = |oid: ObjectIdentifier, value: &[u8]| {
        let fields = [oid.to_der()?, encode(explicit, value)?];
        encode(Tag::Sequence, &fields.concat())
    };
    let list_of = |item: &[u8]| {
        let list = encode(Tag::Sequence, item)?;
        typed(DATA, &encode(Tag::OctetString, &list)?)
    };
    let safe = list_of(&typed(ENCRYPTED_KEY_BAG, encrypted_key)?)?;
    let version = 3_u8.to_der()?;
    encode(Tag::Sequence, &[version, list_of(&safe)?].concat())
}

/// Kafka cannot read a key that uses scrypt, and `pkcs5` panics if its cost is 0.
fn limits(budget: u32) -> Pkcs12Limits {
    let limits = Pkcs12Limits::default().allow_scrypt(false);
    limits.max_kdf_cost(budget.into())
}

/// Returns the first password that opens the file. Otherwise it prefers an error that is not about
/// the password.
fn open<'a>(
    file: &[u8],
    passwords: impl Iterator<Item = &'a str>,
    limits: &Pkcs12Limits,
) -> Result<(&'a str, Pkcs12Archive), Error> {
    let mut reason = Error::UnpadError;
    for password in passwords {
        match Pkcs12Archive::from_pkcs12_with_limits(file, password, limits) {
            Ok(archive) => return Ok((password, archive)),
            Err(error) if is_about_password(&error) => {}
            Err(error) => reason = error,
        }
    }
    Err(reason)
}

/// One wrong password in 256 yields valid padding, and then an invalid key.
fn is_about_password(error: &Error) -> bool {
    matches!(
        error,
        Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_) | Error::InvalidPrivateKey
    )
}

/// The crate's own messages may quote the file.
fn explain(error: &Error, subject: &str, fix: &str) -> String {
    let cause = match error {
        _ if is_about_password(error) => return format!("{WRONG_PASSWORD}. If it is right, {fix}"),
        Error::InvalidParameters => "has too many iterations, uses scrypt, or is damaged",
        _ => "is damaged, or uses an unsupported algorithm or encoding",
    };
    format!("{subject} {cause}; {fix}")
}

fn certificate_der(certificate: &Certificate) -> CertificateDer<'static> {
    certificate.as_der().to_vec().into()
}

fn key_der(key: &PrivateKey) -> PrivateKeyDer<'static> {
    PrivateKeyDer::Pkcs8(key.as_der().to_vec().into())
}
