//! Warns about the nodes and Kafka brokers that other machines can use without credentials. That
//! may be deliberate, so it is not a problem, which would fail `dmqctl check` and block the operator.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use dmq_api::rest::broker_health::{BrokerProblem, FindingKind};
use dmq_metadata::{BrokerId, Image, Listener};

use crate::quorum::MemberObservation;
use crate::wording::{Wording, named};

/// A way into a node that can lack authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OpenPort {
    Rest,
    Controller,
    JavaRoutes,
    Peer,
    Kafka,
}

impl OpenPort {
    pub const ALL: [Self; 5] = [
        Self::Rest,
        Self::Controller,
        Self::JavaRoutes,
        Self::Peer,
        Self::Kafka,
    ];

    /// Returns the name under which a member reports the port to the controller.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rest => "rest",
            Self::Controller => "controller",
            Self::JavaRoutes => "java",
            Self::Peer => "peer",
            Self::Kafka => "kafka",
        }
    }
}

impl fmt::Display for OpenPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rest => "the REST port",
            Self::Controller => "the controller port",
            Self::JavaRoutes => "the Java broker routes",
            Self::Peer => "the peer port",
            Self::Kafka => "the Kafka port",
        })
    }
}

/// Returns one warning for all the members that have the same open ports.
pub(crate) fn of_members(members: &[MemberObservation<'_>]) -> Vec<BrokerProblem> {
    let mut by_ports = BTreeMap::<&[OpenPort], Vec<String>>::new();
    for member in members {
        if !member.open_ports.is_empty() {
            let ids = by_ports.entry(member.open_ports).or_default();
            ids.push(member.id.node.to_string());
        }
    }
    let warning = |(ports, ids): (&[OpenPort], Vec<String>)| {
        let ports: Vec<String> = ports.iter().map(ToString::to_string).collect();
        let nodes = if ids.len() == 1 { "node" } else { "nodes" };
        let summary = format!(
            "no credentials are required on {nodes} {} for {}",
            ids.join(", "),
            ports.join(", ")
        );
        let advice = "follow docs/guides/secure.md, or secure-kubernetes.md on Kubernetes";
        finding(summary).with_advice(advice)
    };
    by_ports.into_iter().map(warning).collect()
}

/// A registration does not show whether an `SSL` listener requires client certificates, so it counts
/// only if a client without one would be a super user.
pub(crate) fn of_brokers(image: &Image, is_anonymous_super_user: bool) -> Option<BrokerProblem> {
    let with_listener = |protocol: &str| {
        let is_open = |it: &Listener| it.security_protocol.as_str() == protocol && !is_loopback(it);
        let of_kafka = image.brokers().filter(|broker| broker.kafka.is_some());
        let open = of_kafka.filter(|broker| broker.listeners.iter().any(is_open));
        let open: BTreeSet<BrokerId> = open.map(|broker| broker.id).collect();
        (!open.is_empty()).then(|| named(&open))
    };
    let summary = if let Some(brokers) = with_listener("PLAINTEXT") {
        format!("no credentials are required on {brokers} for a PLAINTEXT listener")
    } else {
        let brokers = with_listener("SSL").filter(|_| is_anonymous_super_user)?;
        format!(
            "User:ANONYMOUS is a super user, and may get in on {brokers} through an SSL listener"
        )
    };
    let advice = "follow docs/guides/secure-kafka.md, or kafka-chart.md for the Helm chart";
    Some(finding(summary).with_advice(advice))
}

fn is_loopback(listener: &Listener) -> bool {
    let host = listener.host.as_str();
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn finding(summary: String) -> BrokerProblem {
    FindingKind::OpenPorts.finding(summary, "")
}

#[cfg(test)]
mod tests {
    use dmq_metadata::fixtures::{kafka_broker, serving};
    use dmq_metadata::{Command, DirectoryId, MemberId, NodeId};
    use dmq_settings::quorum::MemberState;

    use super::*;

    #[test]
    fn members_with_the_same_open_ports_share_a_warning() {
        let member = |id, open_ports| MemberObservation {
            id: MemberId {
                node: NodeId(id),
                directory: DirectoryId::from_u128(1),
            },
            state: MemberState::Up,
            url: None,
            details: None,
            database_warnings: &[],
            token_key: None,
            open_ports,
        };
        let (both, peer) = ([OpenPort::Rest, OpenPort::Peer], [OpenPort::Peer]);
        let warnings = of_members(&[
            member(1, &both[..]),
            member(2, &peer),
            member(3, &both),
            member(4, &[]),
        ]);
        let summaries: Vec<&str> = warnings.iter().map(|found| &*found.summary).collect();
        assert_eq!(
            summaries,
            [
                "no credentials are required on nodes 1, 3 for the REST port, the peer port",
                "no credentials are required on node 2 for the peer port",
            ]
        );
    }

    #[test]
    fn broker_is_named_only_for_an_open_listener_beyond_loopback() {
        let mut cluster = serving(0);
        for (id, protocol, host) in [
            (1, "PLAINTEXT", "localhost"),
            (2, "PLAINTEXT", "127.0.0.2"),
            (3, "PLAINTEXT", "::1"),
            (4, "SASL_PLAINTEXT", "kafka.example"),
            (5, "SSL", "kafka.example"),
            (6, "PLAINTEXT", "kafka.example"),
        ] {
            assert_eq!(of_brokers(&cluster.image, false), None);
            let for_anonymous = of_brokers(&cluster.image, true);
            assert_eq!(for_anonymous.is_some(), id > 5, "{for_anonymous:?}");
            let mut broker = kafka_broker(id);
            broker.listeners = vec![Listener {
                name: "CLIENT".parse().unwrap(),
                host: host.parse().unwrap(),
                port: 9092,
                security_protocol: protocol.parse().unwrap(),
            }];
            cluster.expect(Command::RegisterBroker(broker));
        }
        assert_eq!(
            of_brokers(&cluster.image, false).unwrap().summary,
            "no credentials are required on broker 6 for a PLAINTEXT listener"
        );
    }
}
