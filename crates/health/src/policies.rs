//! Warns about topics that break a topic policy. A new policy changes no existing topic.

use dmq_api::rest::broker_health::{BrokerProblem, FindingKind};
use dmq_metadata::{Image, Policies, min_isr};

use crate::wording::Wording;

const NAMED_MAX: usize = 5;

pub(crate) fn warning(image: &Image) -> Option<BrokerProblem> {
    let policies = Policies::of(image);
    let mut violations = policies.violations(image, &min_isr::lowered(image));
    violations.dedup_by_key(|unmet| unmet.topic);
    let summary = match violations.len() {
        0 => return None,
        1 => "1 topic breaks a topic policy".to_owned(),
        topics => format!("{topics} topics break a topic policy"),
    };
    let named = violations.iter().take(NAMED_MAX);
    let named: Vec<String> = named
        .map(|unmet| format!("{} needs {}", unmet.topic, unmet.requirement))
        .collect();
    let finding = FindingKind::TopicPolicies.finding(summary, "policies list");
    Some(finding.with_detail_after(": ", &named.join(", ")))
}
