//! Java's own format, as `sun.security.provider.JavaKeyStore` writes it.
//!
//! The `jks` crate cannot do this job. It allocates whatever length a damaged file claims, cannot
//! encode a password outside Latin-1, and needs a password even for the certificates.

use std::iter;

use bytes::Buf;
use der::Decode as _;
use der::asn1::AnyRef;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sha1::{Digest, Sha1};

use super::{Keystore, WRONG_PASSWORD};

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const KEY_ENTRY: u32 = 1;
const CERTIFICATE_ENTRY: u32 = 2;
const CHECKSUM_SALT: &[u8] = b"Mighty Aphrodite";

/// Returns `None` for a damaged file. Certificates are not encrypted, so they need no password, as
/// in Java.
pub(super) fn parse(file: &[u8], passwords: &[String]) -> Option<Keystore> {
    let passwords: Vec<_> = passwords.iter().map(|password| utf16(password)).collect();
    let (body, checksum) = file.split_last_chunk()?;
    let is_intact = passwords
        .iter()
        .any(|it| sha1(&[it, CHECKSUM_SALT, body]) == *checksum);
    let passwords = if is_intact { &passwords[..] } else { &[] };

    let input = &mut body.strip_prefix(&MAGIC)?;
    let version = input.try_get_u32().ok()?;
    let mut store = Keystore::default();
    for _ in 0..input.try_get_u32().ok()? {
        let (tag, alias) = (input.try_get_u32().ok()?, string(input)?);
        let _created = input.try_get_u64().ok()?;
        match tag {
            CERTIFICATE_ENTRY => store.trusted.push(certificate(input, version)?),
            KEY_ENTRY => {
                let protected = bytes(input)?;
                let chain = (0..input.try_get_u32().ok()?).map(|_| certificate(input, version));
                let chain = chain.collect::<Option<_>>()?;
                let key = passwords.iter().find_map(|it| recover_key(protected, it));
                store.add(&alias, chain, key.ok_or_else(|| WRONG_PASSWORD.to_owned()));
            }
            _ => return None,
        }
    }
    Some(store)
}

/// Lossy, because Java's modified UTF-8 differs outside the Basic Multilingual Plane.
fn string(input: &mut &[u8]) -> Option<String> {
    let length = usize::from(input.try_get_u16().ok()?);
    Some(String::from_utf8_lossy(input.split_off(..length)?).into_owned())
}

fn bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(input.try_get_u32().ok()?).ok()?;
    input.split_off(..length)
}

fn certificate(input: &mut &[u8], version: u32) -> Option<CertificateDer<'static>> {
    let _type = match version {
        1 => None,
        2 => Some(string(input)?),
        _ => return None,
    };
    Some(bytes(input)?.to_vec().into())
}

/// JKS uses no standard cipher: it masks a key with a chain of hashes of the password.
fn recover_key(protected: &[u8], password: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let [_algorithm, data] = Vec::<AnyRef<'_>>::from_der(protected).ok()?[..] else {
        return None;
    };
    let (salt, rest) = data.value().split_first_chunk()?;
    let (masked, checksum) = rest.split_last_chunk()?;
    let hashes = iter::successors(Some(*salt), |previous| Some(sha1(&[password, previous])));
    let mask = hashes.skip(1).flatten();
    let key: Vec<u8> = iter::zip(masked, mask).map(|(a, b)| a ^ b).collect();
    (sha1(&[password, &key]) == *checksum).then(|| PrivateKeyDer::Pkcs8(key.into()))
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> [u8; 20] {
    Sha1::digest(parts.concat()).into()
}
