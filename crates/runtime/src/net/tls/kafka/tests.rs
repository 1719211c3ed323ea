//! Tests of what the listener adds to `webpki`. `rcgen` creates neither X.509 v1 nor P-521
//! certificates, so the `kafka` suite covers those. It also compares our verdicts with Java's.

use std::sync::Arc;

use dmq_api::certificates::PairError;
use dmq_api::crypto;
use p521::pkcs8::PrivateKeyInfoRef;
use p521::pkcs8::der::{Decode as _, Encode as _};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DistinguishedName,
    DnType, DnValue, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, KeyPair, KeyUsagePurpose,
    NameConstraints, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier as _;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};

use super::{ClientVerifier, Leaf, certified_key, explain};
use crate::net::tls::fixture::{Authority, authority, certificate};

/// Issues a certificate for `localhost` with `CA:TRUE`, unless `change` removes it.
fn issue(name: &str, by: &Authority, change: impl FnOnce(&mut CertificateParams)) -> Authority {
    let mut params = certificate(&["localhost"]);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    change(&mut params);
    CertifiedIssuer::signed_by(params, KeyPair::generate().unwrap(), by).unwrap()
}

fn sign_only_crls(params: &mut CertificateParams) {
    params.key_usages = vec![KeyUsagePurpose::CrlSign];
}

fn permit_example_com(params: &mut CertificateParams) {
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName("example.com".into())],
        excluded_subtrees: Vec::new(),
    });
}

fn chain_of(chain: &[&Authority]) -> Vec<CertificateDer<'static>> {
    chain.iter().map(|one| one.der().clone()).collect()
}

fn key_of(owner: &Authority) -> PrivateKeyDer<'static> {
    PrivateKeyDer::Pkcs8(owner.key().serialize_der().into())
}

fn verify(chain: &[&Authority], trusted: &Authority) -> Result<(), String> {
    let verifier = ClientVerifier::new(&chain_of(&[trusted]), true).unwrap();
    let chain = chain_of(chain);
    let result = verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now());
    result.map(drop).map_err(|error| explain(&error))
}

#[test]
fn client_with_a_ca_certificate_is_accepted() {
    let root = authority("root");
    let middle = issue("middle", &root, |_| {});
    let client = issue("client", &middle, |_| {});
    assert_eq!(verify(&[&client, &middle], &root), Ok(()));
    assert_eq!(verify(&[&client, &middle, &root], &root), Ok(()));
    assert_eq!(verify(&[&client, &middle, &root], &middle), Ok(()));
    assert_eq!(verify(&[&root], &root), Ok(()));
    let missing = verify(&[&client], &root).unwrap_err();
    assert!(missing.contains("is not trusted"), "{missing}");
    let forged = verify(&[&client, &middle, &root], &authority("root")).unwrap_err();
    assert!(forged.contains("signature is invalid"), "{forged}");
    let forged = verify(&[&root], &authority("root")).unwrap_err();
    assert!(forged.contains("names itself"), "{forged}");
}

#[test]
fn trusted_client_cannot_issue_certificates() {
    let mut params = certificate(&["localhost"]);
    params.distinguished_name.push(DnType::CommonName, "pinned");
    let pinned = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let root = authority("root");
    for trusted in [chain_of(&[&pinned]), chain_of(&[&pinned, &root])] {
        let verifier = ClientVerifier::new(&trusted, true).unwrap();
        let accepts = |chain: &[&Authority]| {
            let chain = chain_of(chain);
            let result = verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now());
            result.is_ok()
        };
        assert!(accepts(&[&pinned]));
        for role in [IsCa::NoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
            let admin = issue("admin", &pinned, |params| params.is_ca = role);
            assert!(!accepts(&[&admin]), "{role:?}");
            assert!(!accepts(&[&admin, &pinned]), "{role:?}");
        }
    }
}

/// The second library must not become a way around a rule of the first.
#[test]
fn defects_are_rejected_whichever_library_verifies_the_chain() {
    type Change = fn(&mut CertificateParams);
    let anywhere: [(Change, &str); 4] = [
        (|it| it.not_after = date_time_ymd(2001, 1, 1), "has expired"),
        (|it| it.not_before = date_time_ymd(3001, 1, 1), "valid yet"),
        (
            |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth],
            "extended key usage",
        ),
        (
            |it| {
                let mut unknown = CustomExtension::from_oid_content(&[1, 2, 3, 4, 5], vec![5, 0]);
                unknown.set_criticality(true);
                it.custom_extensions.push(unknown);
            },
            "critical extension",
        ),
    ];
    let in_issuer: [(Change, &str); 4] = [
        (sign_only_crls, "keyCertSign"),
        (|it| it.is_ca = IsCa::NoCa, "not a CA certificate"),
        (
            |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)),
            "limits of its CAs",
        ),
        (permit_example_com, "limits of its CAs"),
    ];
    let in_client: [(Change, &str); 2] = [
        (sign_only_crls, "digitalSignature"),
        (
            |it| {
                let oid = [2, 16, 840, 1, 113_730, 1, 1];
                let server = CustomExtension::from_oid_content(&oid, vec![3, 2, 6, 0x40]);
                it.custom_extensions.push(server);
            },
            "nsCertType",
        ),
    ];
    let root = authority("root");
    for role in [IsCa::NoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
        let run = |in_issuer: Change, in_client: Change| {
            let upper = issue("upper", &root, in_issuer);
            let lower = issue("lower", &upper, |_| {});
            let client = issue("client", &lower, |params| {
                params.is_ca = role;
                in_client(params);
            });
            verify(&[&client, &lower, &upper], &root)
        };
        assert_eq!(run(|_| {}, |_| {}), Ok(()));
        for (change, cause) in anywhere.into_iter().chain(in_client) {
            let error = run(|_| {}, change).unwrap_err();
            assert!(error.contains(cause), "{role:?}, {cause}: {error}");
        }
        for (change, cause) in anywhere.into_iter().chain(in_issuer) {
            let error = run(change, |_| {}).unwrap_err();
            assert!(error.contains(cause), "{role:?}, {cause}: {error}");
        }
    }
}

/// An unknown issuer would be the wrong cause: `check-certificates` expects Java to withhold such a
/// certificate, and only warns if the client has another way to log in.
#[test]
fn root_that_may_not_sign_is_named_as_the_cause() {
    let root = issue("root", &authority("other"), sign_only_crls);
    for role in [IsCa::NoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
        let client = issue("client", &root, |params| params.is_ca = role);
        let error = verify(&[&client], &root).unwrap_err();
        assert!(error.contains("keyCertSign"), "{role:?}: {error}");
    }
}

#[test]
fn name_constraints_cover_the_cn_in_every_encoding() {
    let root = authority("root");
    let issuer = issue("issuer", &root, permit_example_com);
    for role in [IsCa::NoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
        for (name, is_inside) in [("a.Example.com", true), ("admin", false)] {
            for value in [
                DnValue::Utf8String(name.to_owned()),
                DnValue::TeletexString(name.try_into().unwrap()),
                DnValue::BmpString(name.try_into().unwrap()),
            ] {
                let client = issue("", &issuer, |params| {
                    params.is_ca = role;
                    params.subject_alt_names.clear();
                    params.distinguished_name.push(DnType::CommonName, value);
                });
                let result = verify(&[&client, &issuer], &root);
                assert_eq!(result.is_ok(), is_inside, "{role:?}, {name}: {result:?}");
            }
        }
    }
}

#[test]
fn restrictions_apply_to_the_verified_path_only() {
    let root = authority("root");
    let (good, bad) = (
        issue("issuer", &root, |_| {}),
        issue("issuer", &root, sign_only_crls),
    );
    for role in [IsCa::NoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
        let client = issue("client", &good, |params| params.is_ca = role);
        assert_eq!(verify(&[&client, &good, &bad], &root), Ok(()));
        let client = issue("client", &bad, |params| params.is_ca = role);
        assert!(verify(&[&client, &good, &bad], &root).is_err());
    }
}

#[test]
fn certificate_with_any_byte_changed_is_rejected() {
    let root = authority("root");
    let client = issue("client", &root, |_| {});
    let verifier = ClientVerifier::new(&chain_of(&[&root]), true).unwrap();
    for at in 0..client.der().len() {
        let mut changed = client.der().to_vec();
        changed[at] ^= 1 << (at % 8);
        let result = verifier.verify_client_cert(&changed.into(), &[], UnixTime::now());
        assert!(result.is_err(), "byte {at}");
    }
}

#[test]
fn client_must_have_the_key_of_its_certificate() {
    let root = authority("root");
    let node = issue("node", &root, |params| params.is_ca = IsCa::NoCa);
    let client = issue("client", &root, |_| {});
    let verifier = ClientVerifier::new(&chain_of(&[&root]), true).unwrap();
    let server = ServerConfig::builder_with_provider(crypto::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(Arc::new(verifier));
    let server = server.with_single_cert(chain_of(&[&node]), key_of(&node));
    let server = Arc::new(server.unwrap());
    let mut roots = RootCertStore::empty();
    roots.add(root.der().clone()).unwrap();
    for version in rustls::ALL_VERSIONS {
        let handshake = |owner: &Authority| {
            let key = certified_key(&chain_of(&[owner]), &key_of(owner)).unwrap();
            let key = SingleCertAndKey::from(CertifiedKey::new(chain_of(&[&client]), key.key));
            let config = ClientConfig::builder_with_provider(crypto::provider())
                .with_protocol_versions(&[version])
                .unwrap()
                .with_root_certificates(roots.clone())
                .with_client_cert_resolver(Arc::new(key));
            let name = "localhost".try_into().unwrap();
            let mut client = ClientConnection::new(Arc::new(config), name).unwrap();
            let mut server = ServerConnection::new(Arc::clone(&server)).unwrap();
            while server.is_handshaking() {
                let (mut request, mut response) = (Vec::new(), Vec::new());
                client.write_tls(&mut request).unwrap();
                server.read_tls(&mut &request[..]).unwrap();
                server.process_new_packets()?;
                server.write_tls(&mut response).unwrap();
                client.read_tls(&mut &response[..]).unwrap();
                client.process_new_packets().unwrap();
            }
            Ok::<_, rustls::Error>(())
        };
        assert_eq!(handshake(&client), Ok(()));
        let invalid = rustls::CertificateError::BadSignature.into();
        assert_eq!(handshake(&node), Err(invalid));
    }
}

#[test]
fn own_key_must_belong_to_the_first_certificate() {
    let root = authority("root");
    let node = issue("node", &root, |_| {});
    let complete = node.key().serialize_der();
    let inner = PrivateKeyInfoRef::from_der(&complete).unwrap().private_key;
    let mut as_in_java = sec1::EcPrivateKey::from_der(inner.as_bytes()).unwrap();
    as_in_java.public_key = None;
    let as_in_java = PrivateKeyDer::Sec1(as_in_java.to_der().unwrap().into());
    for key in [key_of(&node), as_in_java] {
        let load = |chain: &[&Authority]| certified_key(&chain_of(chain), &key).map(drop);
        assert_eq!(load(&[&node, &root]), Ok(()));
        assert_eq!(load(&[&root, &node]), Err(PairError::wrong_order(1)));
        assert_eq!(load(&[&root]), Err(PairError::KeyMismatch));
    }
}

#[test]
fn principal_lists_the_subject_in_reverse_order() {
    let client = issue("", &authority("root"), |params| {
        let mut name = DistinguishedName::new();
        name.push(DnType::OrganizationName, "Shop, Inc.");
        name.push(DnType::CommonName, "broker");
        params.distinguished_name = name;
    });
    let principal = Leaf::parse(client.der()).unwrap().principal().unwrap();
    assert_eq!(principal, r"User:CN=broker,O=Shop\, Inc.");
}
