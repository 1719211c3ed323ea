//! Fuzzes the parser of JKS, PKCS#12 and PEM keystores. `runtime/testdata/keystores/generate.sh`
//! creates the seeds and the first files of the corpus. Its PKCS#12 files in the corpus have no MAC,
//! so that mutations reach their contents.

use std::path::Path;

use dmq_runtime::net::tls::keystore::Keystore;
use pem::Pem;
use sha1::{Digest as _, Sha1};

use crate::{Target, Verdict};

/// Parses the input as a keystore, and as the DER encoding of an encrypted key.
pub(super) const TARGET: Target = Target {
    name: "keystore",
    run,
    seeds,
    memory_base: 256 << 10,
    // Each key of a PKCS#12 file has its own copy of the chain, which may be the rest of the file.
    memory_factor: 512,
};

const PASSWORD: &str = "secret";
/// Keeps a run fast when a mutation raises a cost. The real budget allows seconds of work.
const ITERATIONS: u32 = 200;
const JKS_MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

fn run(input: &[u8]) -> Verdict {
    // The parser does not look into a PEM certificate.
    let sections = [
        Pem::new("ENCRYPTED PRIVATE KEY", input),
        Pem::new("CERTIFICATE", [0]),
    ];
    let as_key = check(pem::encode_many(&sections).as_bytes());
    check(&with_jks_checksum(input)).or(as_key)
}

/// Checks what the callers rely on. A file counts as accepted only if all of its keys were read.
fn check(file: &[u8]) -> Verdict {
    let store = match Keystore::parse_within(file, &[PASSWORD.to_owned()], ITERATIONS) {
        Ok(store) => store,
        Err(error) => return Verdict::refused(&error),
    };
    for entry in &store.entries {
        let leaf = entry.chain.first().expect("a key has a certificate");
        assert!(
            store.trusted.contains(leaf),
            "a key's certificate is not trusted"
        );
    }
    match store.entries.iter().find_map(|it| it.key.as_ref().err()) {
        Some(error) => Verdict::refused(error),
        None => Verdict::accepted(&store.trusted),
    }
}

/// Repairs a JKS file, whose keys are only read if its checksum is valid.
fn with_jks_checksum(input: &[u8]) -> Vec<u8> {
    let mut file = input.to_vec();
    if input.starts_with(&JKS_MAGIC)
        && let Some((body, checksum)) = file.split_last_chunk_mut::<20>()
    {
        let password: Vec<u8> = PASSWORD.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let signed: [&[u8]; 3] = [&password, b"Mighty Aphrodite", body];
        *checksum = Sha1::digest(signed.concat()).into();
    }
    file
}

fn seeds() -> Vec<Vec<u8>> {
    let directory = Path::new("../../runtime/testdata/keystores");
    let read = |name| std::fs::read(directory.join(name)).unwrap();
    let stores = [
        "keytool.jks",
        "keytool.p12",
        "keytool-legacy.p12",
        "empty-password.p12",
        "no-mac.p12",
        "plain.p12",
        "plain.pem",
        "3des.pem",
    ];
    let keys = [
        "3des.pem",
        "aes-sha1.pem",
        "aes128-gcm.pem",
        "aes256-gcm.pem",
    ];
    let key = |name| pem::parse(read(name)).unwrap().into_contents();
    stores.map(read).into_iter().chain(keys.map(key)).collect()
}
