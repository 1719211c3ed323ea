//! `SET_KAFKA_VOTERS` replaces the list of nodes that Kafka brokers may send requests to.

use std::fmt::Display;

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use crate::image::Image;
use crate::rows::ids::BrokerId;
use crate::rows::kafka::Voter;
use crate::rows::kafka::voters::{ID_BASE_MIN, id_of};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
use crate::rules::kafka::voters;
#[cfg(test)]
use crate::tests::kafka as fixtures;

const VOTERS_MAX: usize = 256;

/// A request to replace the Kafka voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetKafkaVoters {
    /// In any order, with at most one per node. Must not be empty.
    pub voters: Vec<Voter>,
}

impl Body for SetKafkaVoters {
    fn check(&self) -> Result<(), Rejection> {
        check_list(&self.voters)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let voters = fixtures::voters(&[2, 3]);
        Some((Self { voters }, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let voters = fixtures::voters(&[1, 1 + rng.scaled(3)]);
        Some(Self { voters })
    }
}

impl SetKafkaVoters {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let id_base = image.kafka_id_base();
        check_ids(image, id_base, &self.voters)?;
        let change = voters::put(image, id_base, &self.voters);
        Ok(Decision::for_kafka(Vec::from_iter(change)))
    }
}

/// Rejects a list that a broker would fail to load.
pub(super) fn check_list(voters: &[Voter]) -> Result<(), Rejection> {
    if !(1..=VOTERS_MAX).contains(&voters.len()) {
        let rule = format!("there must be 1 to {VOTERS_MAX} voters");
        Err(invalid("voters", voters.len(), &rule))
    } else if let Some(node) = repeated(voters.iter().map(|voter| voter.node)) {
        Err(invalid("voters.nodeId", node, "node IDs must be unique"))
    } else if voters.iter().any(|voter| voter.port == 0) {
        Err(invalid("voters.port", 0, "must be between 1 and 65535"))
    } else {
        Ok(())
    }
}

/// Checks that each voter has a Kafka ID that no broker uses. A broker exits if the leader has its
/// own ID.
pub(super) fn check_ids(image: &Image, id_base: i32, list: &[Voter]) -> Result<(), Rejection> {
    for node in list.iter().map(|voter| voter.node) {
        let Some(id) = id_of(id_base, node) else {
            let rule = if id_base < ID_BASE_MIN {
                format!("the base {id_base} is below {ID_BASE_MIN}")
            } else {
                format!("with the base {id_base}, its Kafka ID exceeds {}", i32::MAX)
            };
            return Err(invalid("voters.nodeId", node, &rule));
        };
        if image.broker(BrokerId(id.cast_unsigned())).is_some() {
            let rule = format!(
                "its Kafka ID, {id}, belongs to a registered broker; unregister the broker or use \
                 another node ID"
            );
            return Err(invalid("voters.nodeId", node, &rule));
        }
    }
    Ok(())
}

fn invalid(field: &str, value: impl Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidRequest, field, value, rule)
}

wire_struct! { SetKafkaVoters = SetKafkaVoters { voters } }

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{InvalidRegistration, InvalidRequest};
    use crate::tests::fixtures::{Cluster, register, registration};
    use crate::tests::kafka::{records, serving, set_voters, voters};
    use crate::{BrokerId, Command, NodeId, RegisterBroker, SetKafkaVoters};

    #[test]
    fn voters_are_stored_in_id_order_with_their_kafka_ids() {
        let mut cluster = serving(0);
        let mut list = voters(&[10, 2]);
        list[0].host = "[fe80::1%eth0]".parse().unwrap();
        let command = Command::SetKafkaVoters(SetKafkaVoters {
            voters: list.clone(),
        });
        assert_eq!(records(&mut cluster, command.clone()), 1);
        assert_eq!(records(&mut cluster, command), 0);
        list.reverse();
        assert_eq!(cluster.image.kafka_voters(), list);
        let stored = cluster.image.kafka().voters.to_vec();
        assert_eq!(stored, [(9002, list[0].clone()), (9010, list[1].clone())]);
        assert_eq!(cluster.image.kafka_id(NodeId(7)), 9007);
        assert_eq!(cluster.image.kafka_id(NodeId(u32::MAX)), i32::MAX);
    }

    #[test]
    fn invalid_voters_are_rejected() {
        Cluster::new().expect_rejection(set_voters(&[1]), InvalidRequest, "command");
        let mut cluster = serving(0);
        cluster.expect_rejection(set_voters(&[]), InvalidRequest, "voters");
        for nodes in [[1, 1], [1, u32::MAX], [1, i32::MAX.cast_unsigned()]] {
            cluster.expect_rejection(set_voters(&nodes), InvalidRequest, "voters.nodeId");
        }
        let mut voters = voters(&[1]);
        voters[0].port = 0;
        let command = Command::SetKafkaVoters(SetKafkaVoters { voters });
        cluster.expect_rejection(command, InvalidRequest, "voters.port");
    }

    #[test]
    fn brokers_and_voters_never_share_an_id() {
        let mut cluster = serving(0);
        cluster.expect_rejection(register(9001), InvalidRegistration, "brokerId");
        cluster.expect(register(9002));
        cluster.expect_rejection(set_voters(&[1, 2]), InvalidRequest, "voters.nodeId");
        cluster.expect(set_voters(&[3]));
        cluster.expect(register(9001));
        let too_high = Command::RegisterBroker(RegisterBroker {
            broker_id: BrokerId(1 << 31),
            ..registration(1)
        });
        cluster.expect_rejection(too_high, InvalidRegistration, "brokerId");
    }
}
