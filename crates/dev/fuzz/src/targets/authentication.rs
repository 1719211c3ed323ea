//! Fuzzes what the Kafka listener reads to authenticate a client.

use bytes::Bytes;
use dmq_kafka::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use dmq_kafka::sasl::{Environment, Mechanism, Session, Step};
use dmq_kafka::{Request, protocol, x500_name};
use dmq_metadata::kafka::{ScramCredential, ScramMechanism, ScramUser};

use crate::{Target, Verdict};

/// The input is the index of a mechanism, followed by tokens that are separated by line feeds.
pub(super) const SASL: Target = Target {
    name: "kafka_sasl",
    run: exchange,
    seeds: || {
        let seeds: [&[u8]; 3] = [
            b"\0\0user\0pencil",
            b"\x01n,a=a=2Cb,n=a=2Cb,r=x,tokenauth=false",
            b"\x02n,,n=user,r=x",
        ];
        seeds.map(<[u8]>::to_vec).into()
    },
    memory_base: 1 << 16,
    memory_factor: 32,
};

pub(super) const SUBJECT: Target = Target {
    name: "certificate_subject",
    run: |input| match x500_name::principal(input) {
        Some(principal) => Verdict::accepted(&principal),
        None => Verdict::refused(&"malformed subject"),
    },
    seeds: || {
        let seeds = [
            "310b3009060355040613024445310d300b060355040a0c04412c2042",
            "3114300806035504030c01613008060355040b0c0162",
            "3110300e06092a864886f70d010901160178",
            "310d300b06035504031e04006100e9",
        ];
        seeds.map(|seed| hex::decode(seed).unwrap()).into()
    },
    memory_base: 1 << 16,
    memory_factor: 128,
};

/// Knows `user`, whose SCRAM keys no proof can match.
struct OneUser;

impl Environment for OneUser {
    fn has_password(&self, user: &str, password: &str) -> bool {
        (user, password) == ("user", "pencil")
    }

    fn scram_credential(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        (user == "user").then(|| ScramCredential {
            user: ScramUser {
                name: user.to_owned(),
                mechanism,
            },
            salt: vec![1; 16],
            stored_key: vec![0; 32],
            server_key: vec![0; 32],
            iterations: 4_096,
        })
    }

    fn first_scram_credential(&self) -> Option<ScramCredential> {
        self.scram_credential("user", ScramMechanism::Sha256)
    }

    fn nonce(&self) -> String {
        "y".to_owned()
    }

    fn count_attempt(&self, _: &str, _: bool) -> bool {
        true
    }
}

fn exchange(input: &[u8]) -> Verdict {
    let Some((index, tokens)) = input.split_first() else {
        return Verdict::refused(&"no mechanism");
    };
    let mechanism = Mechanism::ALL[usize::from(*index) % Mechanism::ALL.len()];
    let mut session = Session::new(&Mechanism::ALL, None);
    let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism.as_str().into());
    assert!(matches!(send(&mut session, &handshake), Step::Respond(_)));
    for token in tokens.split(|byte| *byte == b'\n') {
        let bytes = Bytes::copy_from_slice(token);
        let request = SaslAuthenticateRequest::default().with_auth_bytes(bytes);
        match send(&mut session, &request) {
            Step::Respond(_) => {}
            Step::Serve => panic!("a SASL request was passed on"),
            Step::Close { reason, .. } => {
                assert!(!session.is_authenticated());
                return Verdict::refused(&reason);
            }
        }
        let has_password = mechanism == Mechanism::Plain && token.ends_with(b"\0user\0pencil");
        assert_eq!(session.is_authenticated(), has_password);
    }
    Verdict::accepted(&session.principal())
}

fn send<Q: protocol::Request>(session: &mut Session<'_>, request: &Q) -> Step {
    let bytes = super::kafka::encode(request, Q::VERSIONS.max);
    let request = Request::decode(bytes.into()).unwrap();
    session.step(&request, &OneUser).unwrap()
}
