//! Warns about nodes and brokers that do not share one secret key for delegation tokens.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind};
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, Image};
use dmq_settings::table::KAFKA_TOKENS_SECRET_KEY_FILE as KEY_FILE;

use crate::quorum::MemberObservation;
use crate::wording::{Wording, named};

/// How a broker's key is known to differ from the controller's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFault {
    Different,
    Missing,
}

/// The brokers whose keys the controller has checked.
#[derive(Clone, Debug, Default)]
pub struct BrokerKeys(BTreeMap<(BrokerId, BrokerEpoch), Option<KeyFault>>);

impl BrokerKeys {
    pub fn record(&mut self, broker: &Broker, fault: Option<KeyFault>) {
        self.0.insert((broker.id, broker.epoch), fault);
    }

    pub fn is_checked(&self, broker: &Broker) -> bool {
        self.0.contains_key(&(broker.id, broker.epoch))
    }

    pub fn forget_earlier_registrations(&mut self, image: &Image) {
        let is_current = |id, epoch| image.broker(id).is_some_and(|it| it.epoch == epoch);
        self.0.retain(|&(id, epoch), _| is_current(id, epoch));
    }

    pub fn forget_faultless(&mut self) {
        self.0.retain(|_, fault| fault.is_some());
    }

    fn with_fault(&self, image: &Image, fault: KeyFault) -> BTreeSet<BrokerId> {
        let has_fault = |it: &Broker| self.0.get(&(it.id, it.epoch)) == Some(&Some(fault));
        let brokers = image.brokers().filter(|broker| has_fault(broker));
        brokers.map(|broker| broker.id).collect()
    }
}

/// `brokers` is `None` if this node has no key.
pub(crate) fn assess(health: &mut BrokerHealth, image: &Image, brokers: Option<&BrokerKeys>) {
    let Some(brokers) = brokers else {
        if image.delegation_tokens().next().is_some() {
            let advice = format!("set {KEY_FILE} on every node, with the brokers' key");
            let found = finding("delegation tokens cannot be renewed without their secret key");
            health.warnings.push(found.with_advice(&advice));
        }
        return;
    };
    for (fault, what) in [
        (KeyFault::Different, "differs from the controller's"),
        (KeyFault::Missing, "is not set"),
    ] {
        let found = brokers.with_fault(image, fault);
        if !found.is_empty() {
            let brokers = named(&found);
            let summary = format!("the secret key for delegation tokens on {brokers} {what}");
            let advice = format!(
                "clients cannot log in there with a token until delegation.token.secret.key \
                 matches the nodes' {KEY_FILE}"
            );
            health.warnings.push(finding(summary).with_advice(&advice));
        }
    }
}

/// Compares the members that have reported recently.
pub(crate) fn of_members(members: &[MemberObservation<'_>]) -> Option<BrokerProblem> {
    let mut by_key = BTreeMap::<Option<u32>, Vec<String>>::new();
    for member in members.iter().filter(|member| member.details.is_some()) {
        let ids = by_key.entry(member.token_key).or_default();
        ids.push(member.id.node.to_string());
    }
    if by_key.len() < 2 {
        return None;
    }
    let mut groups: Vec<_> = by_key.into_iter().collect();
    // The order of the fingerprints would reveal something about them.
    groups.sort_by(|one, other| one.1.cmp(&other.1));
    let groups = groups.iter().map(|(key, ids)| {
        let key = if key.is_some() { "one key" } else { "none" };
        let plural = if ids.len() == 1 { "" } else { "s" };
        format!("{key} on node{plural} {}", ids.join(" and "))
    });
    let found = finding("the nodes have different secret keys for delegation tokens");
    let found = found.with_detail_after(": ", &groups.collect::<Vec<_>>().join(", "));
    Some(found.with_advice(&format!(
        "give every node the same {KEY_FILE}, and restart it"
    )))
}

fn finding(summary: impl Into<String>) -> BrokerProblem {
    FindingKind::DelegationTokens.finding(summary, "")
}
