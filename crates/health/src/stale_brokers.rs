//! The part of the verdict about the Kafka brokers that would misread a snapshot.

use std::collections::BTreeSet;

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind};
use dmq_metadata::BrokerId;

use crate::wording::Wording;

/// These go first, because they explain why the brokers are fenced.
pub(crate) fn assess(health: &mut BrokerHealth, stale: &BTreeSet<BrokerId>) {
    health
        .problems
        .splice(..0, stale.iter().copied().map(finding));
}

fn finding(id: BrokerId) -> BrokerProblem {
    let summary = format!("broker {id} gets no metadata and stays fenced until it restarts");
    let detail = "it has missed the removal of a replica, is too far behind to replay the log, and \
                  may still accept writes that will be lost";
    FindingKind::BrokersDown
        .finding(summary, format!("events --broker {id}"))
        .with_detail(detail)
        .with_advice(&format!("restart broker {id}"))
        .about("broker", id)
        .critical(true)
}
