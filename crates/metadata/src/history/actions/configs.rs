//! Actions on configs, one for each name. A sensitive value never gets past this module.

use std::collections::BTreeSet;

use super::Collector;
use crate::commands::Command;
use crate::commands::proposals::throttle::{LISTS, RATES};
use crate::history::frozen::{prefix, quoted};
use crate::history::message;
use crate::rows::config::is_sensitive;
use crate::rows::events::{ConfigChange, EventKind, EventSubject};
use crate::rows::names::Principal;
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;

/// No client can write a longer value. The limit here keeps every event small, whatever else does.
const VALUE_BYTES_MAX: usize = 32 << 10;

impl Collector<'_> {
    pub(super) fn change_topic_configs(&mut self, old: &Topic, new: &Topic) {
        let configs = old.configs.iter().chain(new.configs.iter());
        let names: BTreeSet<&str> = configs.map(|(name, _)| name).collect();
        for name in names {
            let values = [old, new].map(|topic| topic.configs.own(name));
            if values[0] != values[1] {
                self.change_config(EventSubject::Topic(new.name.clone()), name, values);
            }
        }
    }

    pub(super) fn change_config(
        &mut self,
        subject: EventSubject,
        name: &str,
        [old, new]: [Option<&str>; 2],
    ) {
        let is_automatic = self.envelope.principal == Principal::controller();
        let is_throttle = LISTS.contains(&name) || RATES.contains(&name);
        let kind = match &subject {
            // Even with the same value, because a missing event would confirm a guessed password.
            EventSubject::Scope(Scope::Broker(_)) if is_sensitive(name) => EventKind::SecretChanged,
            _ if old == new && self.is_fair() => return,
            // A job's own events have its rate, and its lists change with every move.
            _ if is_throttle && (is_automatic || self.is_job_edit()) => return,
            _ if is_throttle => EventKind::ThrottleChanged,
            _ if is_automatic => EventKind::ConfigOverridden,
            _ => EventKind::ConfigChanged,
        };
        let resource = subject.to_string();
        let owner = format!("{} of {}", name.escape_debug(), resource.escape_debug());
        let (text, values) = match (kind, new) {
            (EventKind::SecretChanged, Some(_)) => (owner, [None, None]),
            (EventKind::SecretChanged, None) => (format!("{owner} to the default"), [None, None]),
            _ => {
                let text = format!("{owner} from {} to {}", quoted(old), quoted(new));
                (text, [old, new])
            }
        };
        let [old_value, new_value] =
            values.map(|value| value.map(|it| prefix(it, VALUE_BYTES_MAX).to_owned()));
        let secret = (kind == EventKind::SecretChanged)
            .then(|| message::secret(&subject, name, new.is_some()));
        let action = self.add(kind, subject, text);
        action.message = secret;
        action.config = Some(ConfigChange {
            name: name.to_owned(),
            old_value,
            new_value,
        });
    }

    fn is_job_edit(&self) -> bool {
        matches!(self.envelope.command, Command::EditMoveJob(_))
    }
}
