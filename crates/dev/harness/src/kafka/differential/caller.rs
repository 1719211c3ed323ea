//! The clients of a broker, and the envelopes in which it forwards their requests.

use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use dmq_ids::SeededRng;
use kafka_protocol::messages::{
    DefaultPrincipalData, EnvelopeRequest, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};

use super::side::{Observation, Side, text};
use super::state::State;
use super::{pick, pick_case};
use crate::kafka::Connection;
use crate::kafka::log_reader::describe_quorum;

/// The connection, and one of the clients.
pub const SUPER_USERS: &str = "User:ANONYMOUS;User:root";

const ROOT: (&str, &str) = ("User", "root");
const PRINCIPALS: [(&str, &str); 4] = [
    ("User", "alice"),
    ("User", "CN=bob,O=example"),
    ("Group", "alice"),
    ("User", "carol"),
];
/// These only appear inside envelopes. Nothing connects to them.
const ADDRESSES: [&str; 5] = [
    "192.0.2.1",
    "192.0.2.1",
    "192.0.2.200",
    "2001:db8::1",
    "::ffff:192.0.2.1",
];

/// A client whose requests a broker forwards.
#[derive(Clone, Copy, Debug)]
pub struct Caller {
    principal: (&'static str, &'static str),
    address: &'static str,
}

impl Caller {
    pub fn user(name: &'static str) -> Self {
        Self {
            principal: ("User", name),
            address: ADDRESSES[0],
        }
    }

    pub(super) fn random(rng: &mut SeededRng) -> Self {
        let principal = pick(rng, &PRINCIPALS);
        Self {
            principal: if rng.once_in(5) { ROOT } else { principal },
            address: pick(rng, &ADDRESSES),
        }
    }

    pub(super) fn is_super_user(self) -> bool {
        self.principal == ROOT
    }

    /// Describes the client and the ACLs that were in force, for the report.
    pub(super) fn explain(self, state: &State) -> String {
        let ((kind, name), address) = (self.principal, self.address);
        let acls: Vec<String> = state.acl_set().iter().map(ToString::to_string).collect();
        let acls = acls.join("\n    ");
        format!("  forwarded for {kind}:{name} at {address}, with the ACLs\n    {acls}\n")
    }

    /// Sends a request in an envelope, and returns the response inside the envelope's.
    pub async fn forward<R: Request>(
        self,
        connection: &mut Connection,
        request: &R,
        version: i16,
    ) -> anyhow::Result<R::Response> {
        let envelope = self.envelope(request, version)?;
        let response = connection.send(&envelope, 0).await?;
        let code = response.error_code;
        ensure!(
            code == 0,
            "the envelope of {self:?} failed with error {code}"
        );
        let mut bytes = response.response_data.context("the envelope is empty")?;
        let header_version = <R::Response as HeaderVersion>::header_version(version);
        ResponseHeader::decode(&mut bytes, header_version)?;
        <R::Response as Decodable>::decode(&mut bytes, version)
    }

    fn envelope<R: Request>(self, request: &R, version: i16) -> anyhow::Result<EnvelopeRequest> {
        let mut data = Vec::<u8>::new();
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version);
        Encodable::encode(&header, &mut data, R::header_version(version))?;
        request.encode(&mut data, version)?;
        // The principal follows its version.
        let mut principal = vec![0_u8, 0];
        DefaultPrincipalData::default()
            .with_type(text(self.principal.0))
            .with_name(text(self.principal.1))
            .encode(&mut principal, 0)?;
        let address = match self.address.parse::<IpAddr>()? {
            IpAddr::V4(address) => address.octets().to_vec(),
            IpAddr::V6(address) => address.octets().to_vec(),
        };
        Ok(EnvelopeRequest::default()
            .with_request_data(data.into())
            .with_request_principal(Some(principal.into()))
            .with_client_host_address(address.into()))
    }
}

/// Sends an envelope whose client may not be decodable.
pub(super) async fn damaged_envelope(
    side: &mut Side,
    rng: &mut SeededRng,
) -> anyhow::Result<Observation> {
    let mut envelope = Caller::random(rng).envelope(&describe_quorum(), 2)?;
    let principal = envelope.request_principal.clone().unwrap_or_default();
    let cases = ["valid", "null", "truncated", "newer", "longer", "address"];
    let case = pick_case(rng, &cases);
    envelope.request_principal = match case {
        "null" => None,
        "truncated" => Some(principal.slice(..rng.below(principal.len()))),
        "newer" => Some([&[0_u8, 1][..], &principal[2..]].concat().into()),
        "longer" => Some([&principal[..], &[7_u8][..]].concat().into()),
        _ => Some(principal),
    };
    if case == "address" {
        envelope.client_host_address.truncate(3);
    }
    let mut observed = Observation::new("Envelope", case);
    observed.error("", side.send(&envelope, 0).await?.error_code);
    Ok(observed)
}
