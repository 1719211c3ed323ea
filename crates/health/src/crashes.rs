//! Warns about the Kafka brokers that crash detection cannot watch.

use std::collections::BTreeSet;

use dmq_api::rest::broker_health::{BrokerProblem, FindingKind};
use dmq_metadata::{BrokerId, Image};

use crate::wording::{Wording, named};

pub(crate) fn warning(image: &Image, unwatched: &BTreeSet<BrokerId>) -> Option<BrokerProblem> {
    // A cluster's only broker is never fenced early, because none could take over.
    if unwatched.is_empty() || image.brokers().count() < 2 {
        return None;
    }
    let summary = format!("crash detection cannot watch {}", named(unwatched));
    let detail = "after a crash, partitions stall until the broker's session expires";
    let advice = "let the nodes reach every listener of the broker, at an address that no other \
                  broker shares, or set `kafka.fence-crashed-brokers: false`";
    let finding = FindingKind::CrashDetection.finding(summary, "brokers list");
    Some(finding.with_detail(detail).with_advice(advice))
}

#[cfg(test)]
mod tests {
    use dmq_metadata::fixtures::serving;

    use super::*;

    #[test]
    fn unwatched_broker_is_named_if_another_could_take_over() {
        let unwatched = BTreeSet::from([BrokerId(1)]);
        assert_eq!(warning(&serving(1).image, &unwatched), None);
        let image = serving(2).image;
        assert_eq!(warning(&image, &BTreeSet::new()), None);
        let summary = warning(&image, &unwatched).unwrap().summary;
        assert_eq!(summary, "crash detection cannot watch broker 1");
    }
}
