//! Tests of which renewals reach the brokers.

use jiff::SignedDuration;

use super::*;
use crate::certificates::{Pair, issue, new_authority};
use crate::fixture::secret;

const HOSTS: [&str; 2] = ["kafka-0.example.com", "kafka.ns.svc"];

fn day(number: i64) -> Timestamp {
    "2027-01-01T00:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_hours(24 * number)
}

fn issued(ca: &Pair, name: &str, on: i64) -> Pair {
    issue(ca, &[name.to_owned()].into(), 90, day(on)).unwrap()
}

fn parse(certificate: &str, key: &str, ca: &str) -> Result<KeyStore, String> {
    KeyStore::parse(&secret(&[
        ("tls.crt", certificate),
        ("tls.key", key),
        ("ca.crt", ca),
    ]))
}

#[test]
fn renewal_is_rejected_if_it_is_worse_than_the_current_certificate() {
    let [ca, other] = ["a", "b"].map(|it| new_authority(it, 999, day(-200)).unwrap());
    let store = |pair: Pair, ca: &str| parse(&pair.certificate, &pair.key, ca).unwrap();
    let current = store(issued(&ca, "*.example.com", 0), &ca.certificate);
    for (signer, name, on, trusted, expected) in [
        (&ca, HOSTS[0], 60, &*ca.certificate, ""),
        (&other, HOSTS[0], 60, &other.certificate, ""),
        (&other, HOSTS[0], 60, "", ""),
        (&other, HOSTS[0], 60, &ca.certificate, "signed by a CA"),
        (
            &ca,
            HOSTS[1],
            60,
            &ca.certificate,
            "no longer covers kafka-0",
        ),
        (&ca, HOSTS[0], -100, &ca.certificate, "only valid from"),
        (&ca, HOSTS[0], 61, &ca.certificate, "only valid from"),
    ] {
        let next = store(issued(signer, name, on), trusted);
        let result = next.check_replaces(Some(&current), &HOSTS, day(60));
        assert_eq!(result.is_ok(), expected.is_empty(), "{result:?}");
        assert!(result.err().unwrap_or_default().contains(expected));
        // A rejection must not disappear when the current certificate expires.
        let later = next.check_replaces(Some(&current), &HOSTS, day(91));
        assert_eq!(later.is_ok(), expected.is_empty() || on == 61);
    }
    for (signer, kept) in [(&ca, &*ca.certificate), (&other, "")] {
        let mut next = store(issued(signer, HOSTS[0], 60), "");
        next.inherit_authorities(Some(&current));
        assert_eq!(next.files()["ca.crt"], kept);
    }
}

#[test]
fn files_that_kafka_cannot_load_are_rejected() {
    let [ca, other] = ["a", "b"].map(|it| new_authority(it, 999, day(0)).unwrap());
    let Pair { certificate, key } = issued(&ca, HOSTS[0], 0);
    let root = &ca.certificate;
    for (certificate, key, expected) in [
        (String::new(), key.clone(), "must contain PEM"),
        (certificate.clone(), other.key.clone(), "does not match"),
        (
            certificate.clone(),
            key.replace("PRIVATE", "EC PRIVATE"),
            "PKCS#8",
        ),
        (
            format!("{certificate}{}", other.certificate),
            key.clone(),
            "its issuer",
        ),
        (
            format!("{certificate}{root}{root}"),
            key.clone(),
            "appear once",
        ),
    ] {
        let error = parse(&certificate, &key, "").err().unwrap();
        assert!(error.contains(expected), "{error}");
    }
    assert!(parse(&format!("{certificate}{root}"), &key, "").is_ok());
}

#[test]
fn self_signed_pair_with_bom_and_crlf_is_copied_clean() {
    let pair = new_authority("kafka", 90, day(0)).unwrap();
    let [certificate, key] =
        [&pair.certificate, &pair.key].map(|it| format!("\u{feff}{}", it.replace('\n', "\r\n")));
    let store = parse(&certificate, &key, &certificate).unwrap();
    assert!(store.is_trusted());
    let files = store.files();
    assert_eq!(
        [&files["tls.crt"], &files["tls.key"]],
        [&pair.certificate, &pair.key]
    );
}
