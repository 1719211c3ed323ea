//! `testdata/keystores/generate.sh` creates the files.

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
        ("scrypt.pem", "secret", "pem"),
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
