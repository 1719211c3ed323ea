//! Drives sessions through frames, with a SCRAM client that shares no code with the server.

use std::cell::Cell;
use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use dmq_ids::Rng;
use dmq_metadata::kafka::ScramMechanism::{Sha256, Sha512};
use dmq_metadata::kafka::{ScramCredential, ScramMechanism, ScramUser};
use kafka_protocol::ResponseError::{
    IllegalSaslState, SaslAuthenticationFailed, UnsupportedSaslMechanism,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeClusterRequest, RequestHeader, ResponseHeader,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{self, Decodable, Encodable as _, HeaderVersion};
use ring::{digest, hmac, pbkdf2};

use super::{Environment, Mechanism, Session, Step};
use crate::api::{API_VERSIONS, Body, Request};
use crate::length_check::tests::{every_version, random_body};

/// The values of the example in RFC 7677.
const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";
const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const PASSWORD: &str = "pencil";
const CERTIFICATE: &str = "User:CN=broker";

/// Knows one user, and allows a number of failed logins.
struct Node {
    credential: ScramCredential,
    failures_left: Cell<u32>,
}

/// The error code and the reason with which a connection was closed.
type CloseReason = (i16, String);

impl Node {
    fn new(name: &str, mechanism: ScramMechanism, iterations: u32) -> Self {
        let salt = BASE64.decode(SALT).unwrap();
        let (_, stored_key, server_key) = keys(mechanism, PASSWORD, &salt, iterations);
        let name = name.to_owned();
        Self {
            credential: ScramCredential {
                user: ScramUser { name, mechanism },
                salt,
                stored_key,
                server_key,
                iterations,
            },
            failures_left: Cell::new(u32::MAX),
        }
    }
}

impl Environment for Node {
    fn has_password(&self, user: &str, password: &str) -> bool {
        user == self.credential.user.name && password == PASSWORD
    }

    fn scram_credential(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        let own = &self.credential.user;
        (own.name == user && own.mechanism == mechanism).then(|| self.credential.clone())
    }

    fn first_scram_credential(&self) -> Option<ScramCredential> {
        Some(self.credential.clone())
    }

    fn nonce(&self) -> String {
        SERVER_NONCE.to_owned()
    }

    fn count_attempt(&self, _: &str, is_valid: bool) -> bool {
        let left = self.failures_left.get();
        self.failures_left
            .set(left.saturating_sub(u32::from(!is_valid)));
        left > 0
    }
}

fn mac(mechanism: ScramMechanism, key: &[u8], text: &str) -> Vec<u8> {
    let algorithm = match mechanism {
        Sha256 => hmac::HMAC_SHA256,
        Sha512 => hmac::HMAC_SHA512,
    };
    let tag = hmac::sign(&hmac::Key::new(algorithm, key), text.as_bytes());
    tag.as_ref().to_vec()
}

/// Returns the client key, the stored key and the server key.
fn keys(
    mechanism: ScramMechanism,
    password: &str,
    salt: &[u8],
    iterations: u32,
) -> (Vec<u8>, Vec<u8>, Vec<u8>) {
    let (derivation, hash) = match mechanism {
        Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, &digest::SHA256),
        Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, &digest::SHA512),
    };
    let (mut salted, rounds) = (vec![0; hash.output_len()], NonZeroU32::new(iterations));
    let password = password.as_bytes();
    pbkdf2::derive(derivation, rounds.unwrap(), salt, password, &mut salted);
    let client_key = mac(mechanism, &salted, "Client Key");
    let stored_key = digest::digest(hash, &client_key).as_ref().to_vec();
    let server_key = mac(mechanism, &salted, "Server Key");
    (client_key, stored_key, server_key)
}

/// Returns the client's final message, and the response that it expects.
fn prove(mechanism: ScramMechanism, password: &str, first: &str, challenge: &str) -> [String; 2] {
    let bare = first.splitn(3, ',').nth(2).unwrap();
    let header = BASE64.encode(first.strip_suffix(bare).unwrap());
    let parts: Vec<&str> = challenge.split(',').map(|part| &part[2..]).collect();
    let (salt, iterations) = (BASE64.decode(parts[1]).unwrap(), parts[2].parse().unwrap());
    let (client_key, stored_key, server_key) = keys(mechanism, password, &salt, iterations);
    let signed = format!("c={header},r={}", parts[0]);
    let transcript = format!("{bare},{challenge},{signed}");
    let signature = mac(mechanism, &stored_key, &transcript);
    let pairs = client_key.iter().zip(signature);
    let proof: Vec<u8> = pairs.map(|(key, signature)| key ^ signature).collect();
    let verifier = BASE64.encode(mac(mechanism, &server_key, &transcript));
    let last = format!("{signed},p={}", BASE64.encode(proof));
    [last, format!("v={verifier}")]
}

fn header(key: i16, version: i16, header_version: i16) -> Vec<u8> {
    let mut bytes = Vec::new();
    RequestHeader::default()
        .with_request_api_key(key)
        .with_request_api_version(version)
        .encode(&mut bytes, header_version)
        .unwrap();
    bytes
}

struct Client<'a> {
    node: &'a Node,
    session: Session<'static>,
}

impl<'a> Client<'a> {
    fn new(node: &'a Node, mechanisms: &'static [Mechanism], certificate: Option<&str>) -> Self {
        let session = Session::new(mechanisms, certificate.map(str::to_owned));
        Self { node, session }
    }

    /// Connects without a certificate, and completes the handshake.
    fn using(node: &'a Node, mechanism: Mechanism) -> Self {
        let mut client = Self::new(node, &Mechanism::ALL, None);
        assert_eq!(client.handshake(mechanism.as_str()), 0);
        client
    }

    fn step<Q: protocol::Request>(&mut self, request: &Q) -> Step {
        let version = Q::VERSIONS.max;
        let mut bytes = header(Q::KEY, version, Q::header_version(version));
        request.encode(&mut bytes, version).unwrap();
        let request = Request::decode(bytes.into()).unwrap();
        assert!(!format!("{request:?}").contains(PASSWORD));
        self.session.step(&request, self.node).unwrap()
    }

    /// Returns the response, and the reason if the connection is closed.
    fn send<Q: protocol::Request>(&mut self, request: &Q) -> (Q::Response, Option<String>) {
        let (frame, reason) = match self.step(request) {
            Step::Respond(frame) => (frame, None),
            Step::Close { response, reason } => (response.unwrap(), Some(reason)),
            Step::Serve => panic!("a SASL request was passed on"),
        };
        assert!(reason.is_none() || !self.session.is_authenticated());
        let (mut bytes, version) = (frame.into_bytes().slice(4..), Q::VERSIONS.max);
        let header_version = <Q::Response as HeaderVersion>::header_version(version);
        ResponseHeader::decode(&mut bytes, header_version).unwrap();
        let response = <Q::Response as Decodable>::decode(&mut bytes, version);
        (response.unwrap(), reason)
    }

    fn handshake(&mut self, name: &'static str) -> i16 {
        let request = SaslHandshakeRequest::default().with_mechanism(name.into());
        let (response, reason) = self.send(&request);
        assert_eq!(reason.is_some(), response.error_code != 0);
        assert_eq!(response.mechanisms.len(), self.session.mechanisms.len());
        response.error_code
    }

    fn token(&mut self, token: impl AsRef<[u8]>) -> Result<String, CloseReason> {
        let bytes = token.as_ref().to_vec().into();
        let request = SaslAuthenticateRequest::default().with_auth_bytes(bytes);
        match self.send(&request) {
            (response, None) => Ok(String::from_utf8(response.auth_bytes.to_vec()).unwrap()),
            (response, Some(reason)) => {
                assert!(!reason.contains(PASSWORD), "{reason}");
                Err((response.error_code, reason))
            }
        }
    }

    fn is_served(&mut self) -> bool {
        matches!(self.step(&DescribeClusterRequest::default()), Step::Serve)
    }
}

/// Runs a SCRAM exchange that starts with `first`, and returns the principal.
fn scram(node: &Node, first: &str, password: &str) -> Result<String, CloseReason> {
    let mechanism = node.credential.user.mechanism;
    let mut client = Client::using(node, Mechanism::Scram(mechanism));
    let challenge = client.token(first)?;
    assert!(!client.session.is_authenticated());
    let [last, expected] = prove(mechanism, password, first, &challenge);
    assert_eq!(client.token(last)?, expected);
    assert!(client.is_served());
    Ok(client.session.principal().to_owned())
}

fn plain(node: &Node, token: &str) -> Result<String, CloseReason> {
    let mut client = Client::using(node, Mechanism::Plain);
    client.token(token)?;
    assert!(client.is_served());
    Ok(client.session.principal().to_owned())
}

#[track_caller]
fn assert_fails(result: Result<String, CloseReason>, cause: &str) {
    let (code, reason) = result.unwrap_err();
    assert_eq!(code, SaslAuthenticationFailed.code());
    assert!(reason.contains(cause), "{reason}");
}

#[test]
fn scram_matches_the_example_in_rfc_7677() {
    let node = Node::new("user", Sha256, 4_096);
    let mut client = Client::using(&node, Mechanism::Scram(Sha256));
    let nonce = format!("rOprNGfwEbeRWgbNEkqO{SERVER_NONCE}");
    let challenge = client.token("n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
    assert_eq!(challenge, format!("r={nonce},s={SALT},i=4096"));
    let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    let last = client.token(format!("c=biws,r={nonce},p={proof}")).unwrap();
    assert_eq!(last, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert_eq!(client.session.principal(), "User:user");
}

#[test]
fn scram_accepts_any_escaped_name_with_only_its_password() {
    let mut rng = Rng::new(1);
    let pieces = ["a", ",", "=", "=2C", "=3D", "2C", " ", "é", ",p=", ",r="];
    for _ in 0..200 {
        let length = 1 + rng.below(4);
        let name: String = (0..length).map(|_| pieces[rng.below(10)]).collect();
        let node = Node::new(&name, [Sha256, Sha512][rng.below(2)], 1);
        let escaped = name.replace('=', "=3D").replace(',', "=2C");
        let acting_as = [String::new(), format!("a={escaped}")];
        let extensions = ["", ",tokenauth=false", ",trace=a=b,x=1"][rng.below(3)];
        let first = format!("n,{},n={escaped},r=x{extensions}", acting_as[rng.below(2)]);
        assert_eq!(scram(&node, &first, PASSWORD), Ok(format!("User:{name}")));
        assert_fails(scram(&node, &first, "pen"), "invalid user name or password");
    }
}

#[test]
fn scram_rejects_unsupported_and_malformed_first_messages() {
    let node = Node::new("user", Sha512, 1);
    for (first, cause) in [
        ("n,,n=user,r=x,tokenauth=True", "delegation tokens"),
        ("n,a=admin,n=user,r=x", "authorisation ID"),
        ("p=tls-unique,,n=user,r=x", "channel binding"),
        ("n,,m=mandatory,n=user,r=x", "malformed"),
        ("n,,n=us=er,r=x", "malformed"),
        ("n,,n=,r=x", "malformed"),
        ("n,,n=user,r=", "malformed"),
        ("n,,n=user,r=x,", "malformed"),
        ("n,,n=user", "malformed"),
    ] {
        assert_fails(scram(&node, first, PASSWORD), cause);
    }
}

#[test]
fn scram_rejects_every_change_to_the_final_message() {
    let (node, first) = (Node::new("user", Sha256, 1), "n,,n=user,r=x");
    let start = || {
        let mut client = Client::using(&node, Mechanism::Scram(Sha256));
        let challenge = client.token(first).unwrap();
        (client, challenge)
    };
    let [last, _] = prove(Sha256, PASSWORD, first, &start().1);
    for at in 0..last.len() {
        assert_fails(start().0.token(&last[..at]), "");
        for bit in 0..8 {
            let mut changed = last.clone().into_bytes();
            changed[at] ^= 1 << bit;
            assert_fails(start().0.token(changed), "");
        }
    }
    let (signed, proof) = last.rsplit_once(",p=").unwrap();
    let longer = BASE64.encode([BASE64.decode(proof).unwrap(), vec![0]].concat());
    assert_fails(start().0.token(format!("{signed},p={longer}")), "invalid");
    assert!(start().0.token(&last).is_ok());
}

#[test]
fn unknown_user_is_indistinguishable_from_a_wrong_password() {
    let node = Node::new("user", Sha256, 7);
    let unknown = scram(&node, "n,,n=other,r=x", PASSWORD);
    assert_eq!(unknown, scram(&node, "n,,n=user,r=x", "pen"));
    assert_eq!(unknown, plain(&node, "\0other\0pencil"));
    assert_eq!(unknown, plain(&node, "\0user\0pen"));
    assert_fails(unknown, "invalid user name or password");

    let challenge = |node: &Node, user: &str| {
        let mut client = Client::using(node, Mechanism::Scram(Sha256));
        client.token(format!("n,,n={user},r=x")).unwrap()
    };
    let decoy = challenge(&node, "other");
    assert_eq!(decoy, challenge(&node, "other"));
    assert_ne!(decoy, challenge(&node, "third"));
    let mut with_other_secret = Node::new("user", Sha256, 7);
    with_other_secret.credential.server_key[0] ^= 1;
    assert_ne!(decoy, challenge(&with_other_secret, "other"));
    let (_, salt) = decoy
        .strip_suffix(",i=7")
        .unwrap()
        .split_once(",s=")
        .unwrap();
    let salt = BASE64.decode(salt).unwrap();
    assert!((22..=26).contains(&salt.len()) && salt.iter().all(u8::is_ascii_alphanumeric));
}

#[test]
fn plain_accepts_only_a_user_that_acts_as_itself() {
    let node = Node::new("user", Sha256, 1);
    for token in ["\0user\0pencil", "user\0user\0pencil"] {
        assert_eq!(plain(&node, token).unwrap(), "User:user");
    }
    for (token, cause) in [
        ("admin\0user\0pencil", "authorisation ID"),
        ("\0user\0", "empty"),
        ("\0\0pencil", "empty"),
        ("user\0pencil", "malformed"),
        ("\0user\0pencil\0", "malformed"),
    ] {
        assert_fails(plain(&node, token), cause);
    }
}

#[test]
fn rate_limited_login_does_not_reveal_a_correct_password() {
    let node = Node::new("user", Sha256, 1);
    node.failures_left.set(1);
    assert_fails(plain(&node, "\0user\0pen"), "invalid");
    let limited = plain(&node, "\0user\0pen");
    assert_eq!(plain(&node, "\0user\0pencil"), limited);
    assert_eq!(scram(&node, "n,,n=user,r=x", PASSWORD), limited);
    assert_fails(limited, "too many");
}

#[test]
fn only_api_versions_is_served_before_authentication() {
    let (node, mut rng) = (Node::new("user", Sha256, 1), Rng::new(2));
    for (api, version) in every_version() {
        let mut bytes = header(api.key, version, 1 + i16::from(api.is_flexible(version)));
        bytes.extend(random_body(api, version, &mut rng));
        let request = Request::decode(bytes.into()).unwrap();
        let mut challenged = Client::using(&node, Mechanism::Scram(Sha256));
        challenged.token("n,,n=user,r=x").unwrap();
        let new = Client::new(&node, &Mechanism::ALL, None);
        for mut client in [new, Client::using(&node, Mechanism::Plain), challenged] {
            let step = client.session.step(&request, &node).unwrap();
            let is_expected = match step {
                Step::Serve => api.key == API_VERSIONS,
                Step::Respond(_) => matches!(request.body, Body::Sasl(_)),
                Step::Close { .. } => api.key != API_VERSIONS,
            };
            assert!(is_expected, "{}: {step:?}", api.name);
            assert!(!client.session.is_authenticated());
        }
    }
}

#[test]
fn sasl_is_optional_with_a_certificate_and_replaces_its_principal() {
    let node = Node::new("user", Sha256, 1);
    let connect = || Client::new(&node, &Mechanism::ALL, Some(CERTIFICATE));
    let mut client = connect();
    assert!(client.is_served());
    assert_eq!(client.session.principal(), CERTIFICATE);
    assert_eq!(client.handshake("PLAIN"), IllegalSaslState.code());

    let mut client = connect();
    let versions = client.step(&ApiVersionsRequest::default());
    assert!(matches!(versions, Step::Serve));
    assert_eq!(client.handshake("PLAIN"), 0);
    client.token("\0user\0pencil").unwrap();
    assert_eq!(client.session.principal(), "User:user");
    assert_eq!(client.handshake("PLAIN"), IllegalSaslState.code());

    let mut abandoned = connect();
    assert_eq!(abandoned.handshake("PLAIN"), 0);
    assert!(!abandoned.is_served());
}

#[test]
fn handshake_accepts_only_configured_mechanisms() {
    let node = Node::new("user", Sha256, 1);
    let only_scram = || Client::new(&node, &[Mechanism::Scram(Sha256)], None);
    let unsupported = UnsupportedSaslMechanism.code();
    assert_eq!(only_scram().handshake("PLAIN"), unsupported);
    let skipped = only_scram().token("\0user\0pencil").unwrap_err();
    assert_eq!(skipped.0, IllegalSaslState.code());

    let without_sasl = || Client::new(&node, &[], None);
    assert_eq!(without_sasl().handshake("PLAIN"), IllegalSaslState.code());
    assert!(without_sasl().is_served());
    assert_eq!(without_sasl().session.principal(), "User:ANONYMOUS");
}
