//! Actions on everything that is stored as a property.

use std::collections::BTreeMap;

use super::Collector;
use crate::history::{frozen, message};
use crate::rows::changes::Change;
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::ids::BrokerId;
use crate::rows::kafka::elections::LOG_COMPARISON;
use crate::rows::kafka::properties::LOST_OFFSETS;
use crate::rows::kafka::{Acl, DelegationToken, Hold, KafkaValue, QuotaKey, ScramUser};
use crate::rows::property::Property;
use crate::rows::scope::{PropertyKey, Scope};

/// The configs that the entry has written so far.
pub(super) type Written<'a> = BTreeMap<(&'a Scope, &'a str), Option<&'a str>>;

impl<'a> Collector<'a> {
    pub(super) fn put_property(&mut self, row: &'a Property, written: &mut Written<'a>) {
        let Property { scope, name, value } = row;
        match scope {
            Scope::Broker(_) | Scope::User(_) | Scope::Group(_) | Scope::ClientMetrics(_) => {
                self.set_config(scope, name, Some(value), written);
            }
            Scope::Cordons => self.set_broker_state(EventKind::BrokerCordoned, name),
            Scope::Demotions => self.set_broker_state(EventKind::BrokerDemoted, name),
            Scope::Flags => self.add_in(scope, EventKind::FlagSet, format!("{name}=on")),
            Scope::MoveJobs => self.put_job(row),
            Scope::TopicPolicies => {
                self.add_in(scope, EventKind::TopicPolicySet, format!("{name}: {value}"));
            }
            Scope::Acls
            | Scope::ClientQuotas
            | Scope::ScramCredentials
            | Scope::DelegationTokens
            | Scope::KafkaFeatures
            | Scope::Kafka => self.put_kafka_value(row),
            Scope::Controller(_) | Scope::Undo => {}
        }
    }

    pub(super) fn delete_property(&mut self, key: &'a PropertyKey, written: &mut Written<'a>) {
        let PropertyKey { scope, name } = key;
        let (kind, text) = match scope {
            Scope::Broker(_) | Scope::User(_) | Scope::Group(_) | Scope::ClientMetrics(_) => {
                return self.set_config(scope, name, None, written);
            }
            Scope::Cordons | Scope::Demotions => return self.uncordon(key),
            Scope::Kafka if name == LOST_OFFSETS => return self.confirm_recovery(),
            Scope::Kafka if name == LOG_COMPARISON => {
                (EventKind::LogComparisonSet, Some("off".to_owned()))
            }
            Scope::Flags => (EventKind::FlagSet, Some(format!("{name}=off"))),
            Scope::TopicPolicies => (EventKind::TopicPolicyDeleted, Some(name.clone())),
            Scope::KafkaFeatures => (EventKind::KafkaFeatureSet, Some(format!("{name}=0"))),
            Scope::Acls => {
                let acl = Acl::from_key(scope, name);
                (EventKind::AclDeleted, acl.map(|it| it.to_string()))
            }
            Scope::ClientQuotas => {
                if let Some(quota) = QuotaKey::from_key(scope, name) {
                    self.change_quota(EventKind::QuotaRemoved, name, quota.to_string());
                }
                return;
            }
            Scope::ScramCredentials => {
                let user = ScramUser::from_key(scope, name);
                (EventKind::CredentialDeleted, user.map(|it| it.to_string()))
            }
            Scope::DelegationTokens => {
                let token = self.before.delegation_token(name);
                (EventKind::TokenExpired, token.map(ToString::to_string))
            }
            Scope::Kafka | Scope::Controller(_) | Scope::Undo | Scope::MoveJobs => return,
        };
        if let Some(text) = text {
            self.add_in(scope, kind, text);
        }
    }

    fn add_in(&mut self, scope: &Scope, kind: EventKind, name: String) {
        self.add(kind, EventSubject::Scope(scope.clone()), name);
    }

    fn change_quota(&mut self, kind: EventKind, name: &str, text: String) {
        let old = self.before.property(&Scope::ClientQuotas, name);
        let evidence = old.map(frozen::old_quota);
        let action = self.add(kind, EventSubject::Scope(Scope::ClientQuotas), text);
        action.evidence = evidence.unwrap_or_default();
    }

    fn set_config(
        &mut self,
        scope: &'a Scope,
        name: &'a str,
        new: Option<&'a str>,
        written: &mut Written<'a>,
    ) {
        let stored = || self.before.property(scope, name);
        let old = written.insert((scope, name), new).unwrap_or_else(stored);
        self.change_config(EventSubject::Scope(scope.clone()), name, [old, new]);
    }

    fn set_broker_state(&mut self, kind: EventKind, id: &str) {
        if let Ok(id) = id.parse() {
            self.add_for_broker(kind, BrokerId(id));
        }
    }

    /// One action covers both a cordon and a demotion. Unregistering a broker also removes them, but
    /// has its own action.
    fn uncordon(&mut self, key: &PropertyKey) {
        let Ok(id) = key.name.parse().map(BrokerId) else {
            return;
        };
        let is_first = key.scope == Scope::Cordons || !self.before.is_cordoned(id);
        if is_first && !self.rows.contains(&Change::DeleteBroker(id)) {
            self.add_for_broker(EventKind::BrokerUncordoned, id);
        }
    }

    fn put_kafka_value(&mut self, row: &Property) {
        // This confirms no guess: only admins read the events of credentials, and nobody their salt.
        let is_unchanged = self.before.property(&row.scope, &row.name) == Some(&row.value);
        if is_unchanged && self.is_fair() {
            return;
        }
        let Ok(Some(value)) = KafkaValue::parse(row) else {
            return;
        };
        let (kind, text) = match value {
            KafkaValue::Acl(acl) => (EventKind::AclCreated, acl.to_string()),
            KafkaValue::Quota(it) => {
                let text = format!("{} to {}", it.key, it.value);
                return self.change_quota(EventKind::QuotaSet, &row.name, text);
            }
            KafkaValue::Credential(it) => (EventKind::CredentialSet, it.user.to_string()),
            KafkaValue::Token(token) => return self.put_token(&token),
            KafkaValue::Feature(name, level) => {
                (EventKind::KafkaFeatureSet, format!("{name}={level}"))
            }
            KafkaValue::IdBase(base) => (EventKind::KafkaEnabled, base.to_string()),
            KafkaValue::LogComparison => (EventKind::LogComparisonSet, "on".to_owned()),
            KafkaValue::Voters(voters) => {
                let names = voters.iter();
                let names = names.map(|(id, it)| format!("{id} at {}:{}", it.host, it.port));
                return self.add_list(EventKind::KafkaVotersSet, names);
            }
            KafkaValue::Holds(holds) => return self.hold(&holds),
            KafkaValue::LostOffsets(_)
            | KafkaValue::AbandonedOffsets(_)
            | KafkaValue::BrokerMinIsr(_)
            | KafkaValue::Unchecked(_)
            | KafkaValue::ComparisonWorked
            | KafkaValue::Ceiling(..)
            | KafkaValue::Gap(..)
            | KafkaValue::UncleanElections(_)
            | KafkaValue::RemovalOffset(..)
            | KafkaValue::IntactCredentials(_)
            | KafkaValue::Served(_) => return,
        };
        self.add_in(&row.scope, kind, text);
    }

    fn put_token(&mut self, token: &DelegationToken) {
        let is_new = self.before.delegation_token(&token.id).is_none();
        let kind = if is_new {
            EventKind::TokenCreated
        } else {
            EventKind::TokenExpiryChanged
        };
        let text = message::token(token, is_new, self.envelope.wall_clock);
        let subject = EventSubject::Scope(Scope::DelegationTokens);
        self.add(kind, subject, token.to_string()).message = Some(text);
    }

    fn confirm_recovery(&mut self) {
        let ranges = self.before.lost_offsets();
        let names = ranges
            .iter()
            .map(|it| format!("{} to {}", it.start, it.end.saturating_sub(1)));
        self.add_list(EventKind::KafkaRecoveryConfirmed, names);
    }

    fn add_list(&mut self, kind: EventKind, names: impl Iterator<Item = String>) {
        let mut action = self.action(kind, EventSubject::Scope(Scope::Kafka));
        names.for_each(|name| action.names.push(|| name));
        self.actions.push(action);
    }

    fn hold(&mut self, holds: &[Hold]) {
        let stored = self.before.holds();
        for hold in holds {
            let Some(evidence) = frozen::hold(hold.cause) else {
                continue;
            };
            let is_same = |old: &Hold| old.broker == hold.broker && old.cause == hold.cause;
            if !stored.iter().any(is_same) {
                let action = self.add_for_broker(EventKind::BrokerHeld, hold.broker);
                evidence.clone_into(&mut action.evidence);
            }
        }
    }
}
