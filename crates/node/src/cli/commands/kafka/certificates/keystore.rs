//! Reads the formats of Kafka's keystores and truststores: JKS, PKCS#12 and PEM. Errors never quote
//! a file, because it has a private key.

use dmq_api::rest::security::clean_pem;
use jks::common::{MAGIC, PRIVATE_KEY_TAG, TRUSTED_CERT_TAG, VERSION_01, WHITENER_MESSAGE};
use jks::decoder::Decoder;
use p12_keystore::error::Error as Pkcs12Error;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

const JCEKS_MAGIC: [u8; 4] = [0xce; 4];
const SHA1_BYTES: usize = 20;
const SEQUENCE: u8 = 0x30;
const WRONG_PASSWORD: &str = "the password is wrong or missing; put it in the properties file, in \
                              --password-file or in KEYSTORE_PASSWORD";
const CONVERT: &str = "convert it with `keytool -importkeystore -deststoretype PKCS12`";

#[derive(Default)]
pub(super) struct Keystore {
    pub(super) entries: Vec<KeyEntry>,
    /// What Java trusts if this is a truststore, which includes the certificate of every key.
    pub(super) trusted: Vec<CertificateDer<'static>>,
}

pub(super) struct KeyEntry {
    pub(super) alias: String,
    /// Never empty.
    pub(super) chain: Vec<CertificateDer<'static>>,
    /// A client is checked without its key, so an unreadable one is not yet an error.
    pub(super) key: Result<PrivateKeyDer<'static>, String>,
}

/// Whether the file is in one of the binary formats.
pub(super) fn is_binary(file: &[u8]) -> bool {
    // A PKCS#12 file is longer than 127 bytes, so its length has the long form.
    matches!(file, [SEQUENCE, 0x80..=0x84, ..])
        || file.starts_with(&MAGIC.to_be_bytes())
        || file.starts_with(&JCEKS_MAGIC)
}

impl Keystore {
    /// Detects the format, and tries each password on the store and on its keys.
    pub(super) fn parse(file: &[u8], passwords: &[String]) -> Result<Self, String> {
        if file.starts_with(&MAGIC.to_be_bytes()) {
            Self::from_jks(file, passwords).map_err(|_| "the JKS file is damaged".to_owned())
        } else if file.starts_with(&JCEKS_MAGIC) {
            Err(format!("JCEKS is not supported; {CONVERT}"))
        } else if is_binary(file) {
            Self::from_pkcs12(file, passwords)
        } else {
            Self::from_pem(file, passwords)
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

    /// Certificates are not encrypted, so they need no password, as in Java. The crate's `KeyStore`
    /// requires one, takes it for Latin-1, and allocates whatever a damaged file asks for.
    fn from_jks(file: &[u8], passwords: &[String]) -> jks::Result<Self> {
        let utf16 = |it: &String| it.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let passwords: Vec<Vec<u8>> = passwords.iter().map(utf16).collect();
        let (mut body, digest) = file.split_at(file.len().saturating_sub(SHA1_BYTES));
        let is_intact = passwords.iter().any(|password| {
            let mut digest = digest;
            let mut decoder = Decoder::new(&mut digest);
            decoder.update_digest(&[password, WHITENER_MESSAGE, body].concat());
            decoder.verify_digest().is_ok()
        });
        let (mut store, mut decoder) = (Self::default(), Decoder::new(&mut body));
        let (_magic, version) = (decoder.read_u32()?, decoder.read_u32()?);
        for _ in 0..decoder.read_u32()? {
            let (tag, alias) = (decoder.read_u32()?, decoder.read_string()?);
            let _created = decoder.read_u64()?;
            if tag == TRUSTED_CERT_TAG {
                let certificate = decoder.read_certificate(version)?;
                store.trusted.push(certificate.content.into());
                continue;
            } else if tag != PRIVATE_KEY_TAG {
                return Err(jks::KeyStoreError::UnknownEntryTag(tag));
            }
            // The key is stored like a certificate of the first version: a length and the bytes.
            let encrypted = decoder.read_certificate(VERSION_01)?.content;
            let mut chain = Vec::new();
            for _ in 0..decoder.read_u32()? {
                chain.push(decoder.read_certificate(version)?.content.into());
            }
            // `decrypt` panics on a damaged key.
            let key = passwords.iter().filter(|_| is_intact).find_map(|password| {
                jks::keyprotector::decrypt(&encrypted, password, <[u8]>::to_vec).ok()
            });
            let key = key.map(|key| PrivateKeyDer::Pkcs8(key.into()));
            store.add(&alias, chain, key.ok_or_else(|| WRONG_PASSWORD.to_owned()));
        }
        Ok(store)
    }

    fn from_pkcs12(file: &[u8], passwords: &[String]) -> Result<Self, String> {
        let mut reason = WRONG_PASSWORD.to_owned();
        let mut passwords = passwords.iter().map(String::as_str).chain([""]);
        let parsed = passwords.find_map(|password| {
            match KeyStore::from_pkcs12(file, password, Pkcs12ImportPolicy::Strict) {
                Ok(parsed) => return Some(parsed),
                Err(Pkcs12Error::MacError(_)) => {}
                Err(error) => reason = format!("it cannot be read as PKCS#12 ({error}); {CONVERT}"),
            }
            None
        });
        let (parsed, mut store) = (parsed.ok_or(reason)?, Self::default());
        let der = |it: &p12_keystore::Certificate| CertificateDer::from(it.as_der().to_vec());
        for (alias, entry) in parsed.entries() {
            match entry {
                KeyStoreEntry::PrivateKeyChain(entry) => {
                    let key = PrivateKeyDer::Pkcs8(entry.key().as_der().to_vec().into());
                    store.add(alias, entry.certs().iter().map(der).collect(), Ok(key));
                }
                KeyStoreEntry::Certificate(certificate) => store.trusted.push(der(certificate)),
                KeyStoreEntry::Secret(_) => {}
            }
        }
        Ok(store)
    }

    /// In a properties file, a section has no line breaks, which the `pem` crate does not require.
    fn from_pem(file: &[u8], passwords: &[String]) -> Result<Self, String> {
        let sections = pem::parse_many(clean_pem(file));
        let sections = sections.map_err(|_| "a PEM section is malformed".to_owned())?;
        let mut key = Err("no private key found (expected -----BEGIN PRIVATE KEY-----)".to_owned());
        let mut chain = Vec::new();
        for section in sections {
            let der = section.contents().to_vec();
            match section.tag() {
                "CERTIFICATE" => chain.push(CertificateDer::from(der)),
                "PRIVATE KEY" => key = Ok(PrivateKeyDer::Pkcs8(der.into())),
                "RSA PRIVATE KEY" => key = Ok(PrivateKeyDer::Pkcs1(der.into())),
                "EC PRIVATE KEY" => key = Ok(PrivateKeyDer::Sec1(der.into())),
                "ENCRYPTED PRIVATE KEY" => key = decrypt(&der, passwords),
                _ => {}
            }
        }
        if chain.is_empty() {
            return Err("it is not JKS or PKCS#12, and has no PEM certificate".to_owned());
        }
        let mut store = Self::default();
        store.add("pem", chain.clone(), key);
        store.trusted = chain;
        Ok(store)
    }
}

/// Decrypts a PKCS#8 key. Kafka's are usually encrypted with a cipher from PKCS#12, which only
/// `p12_keystore` implements, so this wraps the key in a PKCS#12 file.
fn decrypt(key: &[u8], passwords: &[String]) -> Result<PrivateKeyDer<'static>, String> {
    const VERSION_3: &[u8] = b"\x02\x01\x03";
    const DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
    const SHROUDED_KEY_BAG: &[u8] = b"\x06\x0b\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";
    const OCTET_STRING: u8 = 0x04;
    const EXPLICIT: u8 = 0xa0;
    let typed = |oid: &[u8], value: &[u8]| der(SEQUENCE, &[oid, &der(EXPLICIT, value)].concat());
    let list_of = |item: &[u8]| typed(DATA, &der(OCTET_STRING, &der(SEQUENCE, item)));
    let content = list_of(&list_of(&typed(SHROUDED_KEY_BAG, key)));
    let file = der(SEQUENCE, &[VERSION_3, &content].concat());
    let open = |password: &String| Pkcs12Archive::from_pkcs12(&file, password).ok()?.keys.pop();
    let bag = passwords.iter().find_map(open).ok_or_else(|| {
        format!("{WRONG_PASSWORD}. If it is right, decrypt the key with `openssl pkey`")
    })?;
    Ok(PrivateKeyDer::Pkcs8(bag.key.as_der().to_vec().into()))
}

fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = (content.len() as u64).to_be_bytes();
    let header = match length {
        [0, 0, 0, 0, 0, 0, 0, short @ 0..0x80] => vec![tag, short],
        [0, 0, 0, 0, 0, 0, 0, low] => vec![tag, 0x81, low],
        // No key is longer, and the parser rejects a wrong length.
        [.., high, low] => vec![tag, 0x82, high, low],
    };
    [&header, content].concat()
}

#[cfg(test)]
mod tests {
    use p12_keystore::{Certificate, PrivateKey, PrivateKeyChain};

    use super::*;

    #[test]
    fn damaged_keystore_never_gives_another_key() {
        let made = rcgen::generate_simple_self_signed([]).unwrap();
        let (certificate, key) = (made.cert.der(), made.signing_key.serialize_der());
        let chain = [Certificate::from_der(certificate).unwrap()];
        let entry = PrivateKeyChain::new("1", PrivateKey::from_der(&key).unwrap(), chain);
        let mut store = KeyStore::new();
        store.add_entry("node", KeyStoreEntry::PrivateKeyChain(entry));
        let writer = store.writer("secret").mac_iterations(1);
        let pkcs12 = writer.encryption_iterations(1).write().unwrap();

        let entry = jks::PrivateKeyEntry {
            creation_time: std::time::UNIX_EPOCH,
            private_key: key.clone(),
            certificate_chain: vec![jks::Certificate {
                cert_type: "X.509".to_owned(),
                content: certificate.to_vec(),
            }],
        };
        let (mut store, mut jks) = (jks::KeyStore::new(), Vec::new());
        let added = store.set_private_key_entry("node", entry, b"secret");
        added.unwrap();
        store.store(&mut jks, b"secret").unwrap();

        for file in [pkcs12, jks] {
            let key_in = |file: &[u8]| {
                let mut store = Keystore::parse(file, &["secret".to_owned()]).ok()?;
                Some(store.entries.pop()?.key.ok()?.secret_der().to_vec())
            };
            assert_eq!(key_in(&file).as_ref(), Some(&key));
            for at in 0..file.len() {
                let mut damaged = file.clone();
                damaged[at] ^= 1 << (at % 8);
                assert!(key_in(&damaged).is_none_or(|found| found == key), "{at}");
                assert_eq!(key_in(&file[..at]), None, "{at}");
            }
        }
    }
}
