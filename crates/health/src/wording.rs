//! Builds the message of a finding from its parts.

use std::collections::BTreeSet;

use dmq_api::rest::broker_health::BrokerProblem;
use dmq_metadata::BrokerId;

const NAMED_BROKERS_MAX: usize = 10;

/// Extends the message of a finding, which starts with its summary.
pub(crate) trait Wording: Sized {
    fn with_detail_after(self, separator: &str, detail: &str) -> Self;

    fn with_advice_after(self, separator: &str, advice: &str) -> Self;

    fn with_detail(self, detail: &str) -> Self {
        self.with_detail_after("; ", detail)
    }

    fn with_advice(self, advice: &str) -> Self {
        self.with_advice_after("; ", advice)
    }
}

impl Wording for BrokerProblem {
    fn with_detail_after(mut self, separator: &str, detail: &str) -> Self {
        self.message.push_str(separator);
        self.message.push_str(detail);
        self
    }

    fn with_advice_after(mut self, separator: &str, advice: &str) -> Self {
        self.advice = Some(advice.to_owned());
        self.with_detail_after(separator, advice)
    }
}

pub(crate) fn named(brokers: &BTreeSet<BrokerId>) -> String {
    let ids = brokers.iter().take(NAMED_BROKERS_MAX);
    let ids = ids.map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match brokers.len() {
        1 => format!("broker {ids}"),
        count if count <= NAMED_BROKERS_MAX => format!("brokers {ids}"),
        count => format!("brokers {ids} and {} more", count - NAMED_BROKERS_MAX),
    }
}
