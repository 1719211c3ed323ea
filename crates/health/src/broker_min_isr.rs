//! Reports the Kafka brokers that use a lower `min.insync.replicas` than the cluster, or hide theirs.

use std::collections::BTreeSet;

use dmq_api::rest::broker_health::BrokerHealth;
use dmq_api::rest::broker_health::FindingKind::MinIsr;
use dmq_kafka::client::advice;
use dmq_metadata::{BrokerId, Image};

use crate::wording::{Wording, named};

const CONFIGS: &str = "configs get brokers default --overrides";

pub(crate) fn assess(health: &mut BrokerHealth, image: &Image, denying: &BTreeSet<BrokerId>) {
    let default = image.default_min_isr();
    for id in image.brokers().map(|broker| broker.id) {
        let Some(minimum) = image.reported_min_isr(id).filter(|used| *used < default) else {
            continue;
        };
        let summary = format!(
            "broker {id} uses min.insync.replicas={minimum} instead of {default}, so it \
             acknowledges records with too few copies"
        );
        let advice = format!(
            "it has probably rejected a dynamic config, which its log names, and ignores the \
             others too. Correct that config, or set min.insync.replicas={default} in the \
             broker's file and restart it"
        );
        let finding = MinIsr.finding(summary, CONFIGS).about("broker", id);
        health.problems.push(finding.with_advice(&advice));
    }
    if !denying.is_empty() {
        let summary = format!(
            "the controller may not read the min.insync.replicas of {}, and a lower value there \
             could lose records",
            named(denying)
        );
        let finding = MinIsr.finding(summary, "acls list");
        health
            .warnings
            .push(finding.with_advice(&advice::grant_on_cluster()));
    }
}
