//! Tests for operator-issued and user-provided certificates.

use jiff::SignedDuration;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, Issuer, KeyPair};

use super::*;
use crate::fixture::secret;

const NODE: &str = "dmq://orders/node/1";

fn at(hours: i64) -> Timestamp {
    "2027-01-01T00:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_hours(hours)
}

fn names(all: &[&str]) -> BTreeSet<String> {
    all.iter().map(|name| (*name).to_owned()).collect()
}

/// Returns a CA and a certificate that is valid for one day.
fn ca_and_certificate() -> (Pair, Pair) {
    let authority = new_authority("meta", 3, at(0)).unwrap();
    let pair = issue(&authority, &names(&[NODE, "*.meta.svc"]), 1, at(0)).unwrap();
    (authority, pair)
}

#[test]
fn new_certificate_tolerates_one_hour_of_clock_skew() {
    let (authority, pair) = ca_and_certificate();
    let own = authority_of(&secret(&authority.with(&authority.certificate))).unwrap();
    let mounted = secret(&pair.with(&authority.certificate));
    let usable = |hours| {
        usable_bundle(
            &mounted,
            TlsPort::Peers,
            &names(&[NODE, "a.meta.svc"]),
            at(hours),
        )
    };
    for hours in [-1, 0, 1, 23] {
        let bundle = usable(hours).unwrap();
        assert_eq!((bundle.leaf.not_after, &bundle.signer), (at(24), &own));
    }
    for hours in [-3, 25] {
        assert!(usable(hours).unwrap_err().contains("only valid from"));
    }
}

#[test]
fn pem_with_bom_and_crlf_is_accepted() {
    let (authority, pair) = ca_and_certificate();
    let saved = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let other = Pair {
        certificate: saved(&pair.certificate),
        key: saved(&pair.key),
    };
    let clean = bundle(&secret(&pair.with(&authority.certificate))).unwrap();
    assert_eq!(
        bundle(&secret(&other.with(&saved(&authority.certificate)))),
        Ok(clean)
    );
}

#[test]
fn indented_pair_is_copied_without_its_indentation() {
    let (authority, pair) = ca_and_certificate();
    let indented = [&pair.certificate, &pair.key, &authority.certificate]
        .map(|pem| format!("  {}", pem.replace('\n', "\n  ")));
    let [certificate, key, ca] = indented.each_ref().map(String::as_str);
    let given = secret(&[("tls.crt", certificate), ("tls.key", key), ("ca.crt", ca)]);
    usable_bundle(&given, TlsPort::Peers, &names(&[NODE]), at(0)).unwrap();
    let copy = Pair::of(&given).unwrap();
    assert_eq!((copy.certificate, copy.key), (pair.certificate, pair.key));
}

#[test]
fn unusable_bundle_is_reported_without_leaking_the_key() {
    let ((authority, pair), (other_ca, other)) = (ca_and_certificate(), ca_and_certificate());
    let (certificate, key, ca) = (&*pair.certificate, &*pair.key, &*authority.certificate);
    let one_line = key.replace('\n', " ");
    for (certificate, key, ca, needed, expected) in [
        (certificate, &*other.key, ca, NODE, "tls.key does not match"),
        (certificate, &one_line, ca, NODE, "tls.key must be"),
        (&one_line, key, ca, NODE, "tls.crt must contain"),
        (certificate, key, "", NODE, "ca.crt must contain"),
        (certificate, key, "--\0", NODE, "ca.crt is binary"),
        (
            certificate,
            key,
            &other_ca.certificate,
            NODE,
            "signed by a CA in ca.crt",
        ),
        (
            certificate,
            key,
            ca,
            "dmq://other/node/1",
            "names dmq://other/node/1",
        ),
    ] {
        let given = secret(&[("tls.crt", certificate), ("tls.key", key), ("ca.crt", ca)]);
        let error = usable_bundle(&given, TlsPort::Peers, &names(&[needed]), at(0)).unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains(pair.key.lines().nth(1).unwrap()), "{error}");
    }
}

#[test]
fn server_only_certificate_is_rejected_for_the_peer_port() {
    let (authority, _) = ca_and_certificate();
    let issuer = Issuer::from_ca_cert_pem(
        &authority.certificate,
        KeyPair::from_pem(&authority.key).unwrap(),
    )
    .unwrap();
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let pair = Pair {
        certificate: params.signed_by(&key, &issuer).unwrap().pem(),
        key: key.serialize_pem(),
    };
    let usable = |port| {
        usable_bundle(
            &secret(&pair.with(&authority.certificate)),
            port,
            &names(&[]),
            at(0),
        )
    };
    usable(TlsPort::Clients).unwrap();
    assert!(
        usable(TlsPort::Peers)
            .unwrap_err()
            .contains("client authentication")
    );
}

#[test]
fn concatenated_pem_files_keep_every_ca() {
    let (one, two) = (
        ca_and_certificate().0.certificate,
        ca_and_certificate().0.certificate,
    );
    for joined in [
        format!("\u{feff}{one}\u{feff}{two}"),
        format!("{}{two}", one.trim_end()),
    ] {
        assert_eq!(
            authorities(&secret(&[("ca.crt", &joined)])).unwrap().len(),
            2
        );
    }
}

#[test]
fn invalid_secret_error_names_the_key_the_cause_and_the_fix() {
    let (authority, pair) = ca_and_certificate();
    let (ca, ca_key) = (&*authority.certificate, &*authority.key);
    let root_first = format!("{ca}{}", pair.certificate);
    let unknown_key = pem::encode(&pem::Pem::new("PRIVATE KEY", vec![0x30, 0]));
    for (certificate, key, start, fix) in [
        (ca, ca_key, "tls.crt", "CA:FALSE"),
        (&*root_first, &*pair.key, "tls.crt", "put that one first"),
        (&*pair.certificate, &*unknown_key, "tls.key", "P-256"),
    ] {
        let given = secret(&[("tls.crt", certificate), ("tls.key", key), ("ca.crt", ca)]);
        let error = bundle(&given).unwrap_err();
        assert!(error.starts_with(start) && error.contains(fix), "{error}");
    }
}
