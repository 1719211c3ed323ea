//! `testdata/keystores/generate.sh` creates the files.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use super::*;

fn fixture(name: &str) -> Vec<u8> {
    let root = env!("CARGO_MANIFEST_DIR");
    std::fs::read(format!("{root}/testdata/keystores/{name}")).unwrap()
}

fn parse(file: &[u8], passwords: &[&str]) -> Result<Keystore, String> {
    let passwords: Vec<_> = passwords.iter().map(ToString::to_string).collect();
    Keystore::parse(file, &passwords)
}

fn key_in(file: &[u8], passwords: &[&str]) -> Result<PrivateKeyDer<'static>, String> {
    parse(file, passwords)?.entries.pop().ok_or("no key")?.key
}

/// The key and the chain that every file has.
fn original() -> KeyEntry {
    parse(&fixture("plain.pem"), &[]).unwrap().entries.remove(0)
}

#[test]
fn every_format_gives_the_same_key_and_chain() {
    let expected = original();
    for (name, password, alias) in [
        ("keytool.jks", "secret", "node"),
        ("keytool.p12", "secret", "node"),
        ("keytool-legacy.p12", "secret", "node"),
        ("sha1.p12", "sécret€", "CN=node"),
        ("sha224.p12", "sécret€", "CN=node"),
        ("sha384.p12", "sécret€", "CN=node"),
        ("sha512.p12", "sécret€", "CN=node"),
        ("sha512-224.p12", "sécret€", "CN=node"),
        ("sha512-256.p12", "sécret€", "CN=node"),
        ("empty-password.p12", "unused", "CN=node"),
        ("no-mac.p12", "secret", "CN=node"),
        ("plain.p12", "unused", "CN=node"),
        ("3des.pem", "secret", "pem"),
        ("aes-sha1.pem", "secret", "pem"),
        ("aes128-gcm.pem", "secret", "pem"),
        ("aes256-gcm.pem", "secret", "pem"),
    ] {
        let store = parse(&fixture(name), &["wrong", password]).expect(name);
        assert_eq!(store.entries.len(), 1, "{name}");
        assert_eq!(store.entries[0].alias, alias, "{name}");
        assert_eq!(store.entries[0].chain, expected.chain, "{name}");
        assert_eq!(store.entries[0].key, expected.key, "{name}");
    }
}

#[test]
fn ca_is_trusted_only_if_it_is_an_entry_of_its_own() {
    let ca = &original().chain[1];
    for (name, is_trusted) in [
        ("keytool.jks", true),
        ("keytool.p12", true),
        ("plain.p12", false),
    ] {
        let store = parse(&fixture(name), &["secret"]).unwrap();
        assert_eq!(store.trusted.contains(ca), is_trusted, "{name}");
    }
}

#[test]
fn jks_key_needs_both_passwords_and_its_chain_needs_none() {
    let file = fixture("two-passwords.jks");
    assert_eq!(key_in(&file, &["sécret€", "secret"]), original().key);
    for passwords in [&[][..], &["secret"], &["sécret€"]] {
        let entry = parse(&file, passwords).unwrap().entries.remove(0);
        assert_eq!(entry.chain, original().chain);
        assert_eq!(entry.key.unwrap_err(), WRONG_PASSWORD);
    }
}

#[test]
fn errors_name_the_cause_and_the_fix() {
    for (name, cause, fix) in [
        ("keytool.p12", "password is wrong", "--password-file"),
        ("no-mac.p12", "password is wrong", "--password-file"),
        ("3des.pem", "password is wrong", "--password-file"),
        ("aes256-gcm.pem", "password is wrong", "--password-file"),
        ("md5.p12", "unsupported", "keytool -importkeystore"),
        ("slow.pem", "too many iterations", "openssl pkey"),
        ("scrypt.pem", "scrypt", "openssl pkey"),
    ] {
        let error = key_in(&fixture(name), &["wrong"]).unwrap_err();
        assert!(error.contains(cause) && error.contains(fix), "{error}");
    }
}

#[test]
fn wrong_password_with_valid_padding_gives_no_key() {
    let passwords: Vec<_> = (0..1000).map(|it| it.to_string()).collect();
    let store = Keystore::parse(&fixture("aes-sha1.pem"), &passwords).unwrap();
    assert!(store.entries[0].key.is_err());
}

/// Returns the keys that are read when each byte is damaged in turn.
fn keys_after_damage(name: &str) -> Vec<PrivateKeyDer<'static>> {
    let (file, mut keys) = (fixture(name), Vec::new());
    for at in 0..file.len() {
        assert!(key_in(&file[..at], &["secret"]).is_err(), "{name}: {at}");
        let mut damaged = file.clone();
        damaged[at] ^= 1 << (at % 8);
        keys.extend(key_in(&damaged, &["secret"]));
    }
    keys
}

#[test]
fn damaged_keystore_never_gives_another_key() {
    let key = original().key.unwrap();
    for name in ["keytool.jks", "keytool-legacy.p12"] {
        assert!(
            keys_after_damage(name).iter().all(|it| *it == key),
            "{name}"
        );
    }
}

/// Without a MAC, the damage reaches the inner parsers.
#[test]
fn damaged_keystore_without_a_mac_causes_no_panic() {
    keys_after_damage("no-mac.p12");
}

fn encrypted_key(der: &[u8]) -> Vec<u8> {
    ::pem::encode(&::pem::Pem::new("ENCRYPTED PRIVATE KEY", der)).into_bytes()
}

/// Each of these keys is within the budget, but decrypting them all would take many minutes.
#[test]
fn pem_file_decrypts_only_its_last_key() {
    let mut slow = ::pem::parse(fixture("slow.pem")).unwrap().into_contents();
    let count = slow
        .windows(5)
        .position(|it| it == [2, 3, 0x0f, 0x42, 0x41]);
    // From 1,000,001 iterations to the most that are allowed.
    slow[count.unwrap() + 4] = 0x40;
    let file = [encrypted_key(&slow).repeat(2_000), fixture("3des.pem")].concat();
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(key_in(&file, &["secret"])));
    let key = receiver.recv_timeout(Duration::from_secs(30));
    assert_eq!(key, Ok(original().key));
}

#[test]
fn all_key_derivations_of_a_file_share_the_budget() {
    let (file, passwords) = (fixture("keytool.p12"), ["secret".to_owned()]);
    // Its MAC, its key and its certificates take 2 iterations each.
    assert!(Keystore::parse_within(&file, &passwords, 6).is_ok());
    let error = Keystore::parse_within(&file, &passwords, 5).err().unwrap();
    assert!(error.contains("too many iterations"), "{error}");
}

#[test]
fn keys_whose_chains_could_exhaust_memory_are_rejected() {
    use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};

    let mut params = rcgen::CertificateParams::default();
    let padding = rcgen::CustomExtension::from_oid_content(&[1, 2, 3], vec![0; 300_000]);
    params.custom_extensions.push(padding);
    let pair = rcgen::KeyPair::generate().unwrap();
    let shared = Certificate::from_der(params.self_signed(&pair).unwrap().der()).unwrap();
    let mut store = KeyStore::new();
    for number in 0..250 {
        let key = PrivateKey::from_der(&pair.serialize_der()).unwrap();
        let chain = (number == 0).then(|| shared.clone());
        let entry = KeyStoreEntry::PrivateKeyChain(PrivateKeyChain::new("id", key, chain));
        store.add_entry(&number.to_string(), entry);
    }
    let writer = store.writer("secret").encryption_iterations(1);
    let file = writer.mac_iterations(1).write().unwrap();
    let error = parse(&file, &["secret"]).err().unwrap();
    assert!(error.contains("too many keys"), "{error}");
}
