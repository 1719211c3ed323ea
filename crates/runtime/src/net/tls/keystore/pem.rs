//! PEM files, and the PEM text in a properties file.

use dmq_files::pem::clean_pem;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::Keystore;
use super::pkcs12::decrypt_key;

const NO_KEY: &str = "no private key found (expected -----BEGIN PRIVATE KEY-----)";

/// In a properties file, a section has no line breaks, which the `pem` crate does not require.
pub(super) fn parse(file: &[u8], passwords: &[String], budget: u32) -> Result<Keystore, String> {
    let sections = pem::parse_many(clean_pem(file));
    let sections = sections.map_err(|_| "a PEM section is malformed".to_owned())?;
    let certificates = sections.iter().filter(|it| it.tag() == "CERTIFICATE");
    let chain: Vec<_> = certificates
        .map(|it| CertificateDer::from(it.contents().to_vec()))
        .collect();
    if chain.is_empty() {
        return Err("it is not JKS or PKCS#12, and has no PEM certificate".to_owned());
    }
    // The last key wins. Decrypting the others would spend the budget again on each of them.
    let mut last_first = sections.iter().rev();
    let key = last_first.find_map(|it| read_key(it, passwords, budget));
    let key = key.unwrap_or_else(|| Err(NO_KEY.to_owned()));
    let mut store = Keystore::default();
    store.add("pem", chain.clone(), key);
    store.trusted = chain;
    Ok(store)
}

/// Returns `None` if the section is not a private key.
fn read_key(
    section: &pem::Pem,
    passwords: &[String],
    budget: u32,
) -> Option<Result<PrivateKeyDer<'static>, String>> {
    let der = section.contents().to_vec();
    match section.tag() {
        "PRIVATE KEY" => Some(Ok(PrivateKeyDer::Pkcs8(der.into()))),
        "RSA PRIVATE KEY" => Some(Ok(PrivateKeyDer::Pkcs1(der.into()))),
        "EC PRIVATE KEY" => Some(Ok(PrivateKeyDer::Sec1(der.into()))),
        "ENCRYPTED PRIVATE KEY" => Some(decrypt_key(&der, passwords, budget)),
        _ => None,
    }
}
