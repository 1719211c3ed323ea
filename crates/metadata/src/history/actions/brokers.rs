//! Actions on a broker's registration, session, quarantine and log directories.

use super::{Action, Collector};
use crate::commands::Command;
use crate::history::{frozen, message};
use crate::rows::broker::Broker;
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::ids::BrokerId;
use crate::rows::names::Principal;
use crate::rows::quarantine::Stage;

impl Collector<'_> {
    /// `partitions` is the total of the entry, because brokers share partitions.
    pub(super) fn put_broker(&mut self, new: &Broker, partitions: usize) {
        let old = self.before.broker(new.id).map(|old| &**old);
        if let Some(kind) = session_change(old, new) {
            let action = match kind {
                EventKind::BrokerRegistered | EventKind::BrokerUpdated => {
                    self.add_registration(kind, old, new)
                }
                _ => self.add_for_broker(kind, new.id),
            };
            action.partitions = partitions;
        }
        let Some(old) = old else {
            return;
        };
        if let Some(kind) = quarantine_change(old, new) {
            let reason = match (&new.quarantine, &self.envelope.command) {
                (Some(stored), _) if kind == EventKind::BrokerQuarantined => &stored.reason,
                (_, Command::SetQuarantine(set)) => &set.reason,
                _ => "",
            };
            let action = self.add_for_broker(kind, new.id);
            action.partitions = partitions;
            reason.clone_into(&mut action.evidence);
        }
        let reporter = self.reporter(new.id);
        if let Some((before, after)) = old.kafka.as_ref().zip(new.kafka.as_ref()) {
            let known = before.directories.iter();
            for id in known.filter(|id| !after.directories.contains(id)) {
                let action = self.add_for_broker(EventKind::DirectoryFailed, new.id);
                action.evidence = frozen::directory(*id);
                action.actor = reporter.clone();
            }
        }
    }

    fn add_registration(
        &mut self,
        kind: EventKind,
        old: Option<&Broker>,
        new: &Broker,
    ) -> &mut Action {
        let name = format!("{} at {} with epoch {}", new.id, new.address(), new.epoch);
        let text = message::registration(old, new, &self.envelope.principal);
        let actor = self.reporter(new.id);
        let action = self.add(kind, EventSubject::broker(new.id), name);
        action.message = Some(text);
        action.actor = actor;
        action
    }

    /// Returns the actor of what only the broker itself can report.
    fn reporter(&self, id: BrokerId) -> Principal {
        if self.is_fair() {
            Principal::broker(id)
        } else {
            self.envelope.principal.clone()
        }
    }

    pub(super) fn delete_broker(&mut self, id: BrokerId, partitions: usize) {
        self.add_for_broker(EventKind::BrokerUnregistered, id)
            .partitions = partitions;
    }

    pub(super) fn add_for_broker(&mut self, kind: EventKind, id: BrokerId) -> &mut Action {
        self.add(kind, EventSubject::broker(id), id.to_string())
    }
}

fn session_change(old: Option<&Broker>, new: &Broker) -> Option<EventKind> {
    Some(match old.filter(|old| old.epoch == new.epoch) {
        None => EventKind::BrokerRegistered,
        Some(old) if !old.fenced && new.fenced => EventKind::BrokerFenced,
        Some(old) if !old.is_running() && new.is_running() => EventKind::BrokerUnfenced,
        Some(old) if old.is_running() && !new.is_running() => EventKind::BrokerShuttingDown,
        Some(old) if old.quarantine != new.quarantine => return None,
        Some(_) => EventKind::BrokerUpdated,
    })
}

fn quarantine_change(old: &Broker, new: &Broker) -> Option<EventKind> {
    let [before, after] = [old, new].map(|broker| {
        let quarantine = broker.quarantine.as_ref();
        quarantine.map(|it| (it.stage, it.origin, &it.reason))
    });
    (before != after).then(|| match new.stage() {
        Some(Stage::Quarantined) => EventKind::BrokerQuarantined,
        Some(Stage::Probation) => EventKind::BrokerOnProbation,
        None => EventKind::BrokerReleased,
    })
}
