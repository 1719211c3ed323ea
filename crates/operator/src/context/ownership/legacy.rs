//! Defers to the operators of releases that do not record which resources they manage.

use std::sync::PoisonError;
use std::time::{Duration, Instant};

use super::{Manager, OtherOperator, Ownership};
use crate::key::Key;

/// How long to defer to an older operator before checking for it again. Older versions do not know
/// `status.operator` and remove it on every status write.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_mins(10);
/// How logs and Events refer to such an operator.
pub(super) const OLDER_OPERATOR: &str = "an older dmq-operator release";

impl Ownership {
    /// Detects an older operator from `status.operator` having been cleared after it named this
    /// one.
    pub(super) fn earlier_version(
        &self,
        key: &Key,
        uid: Option<String>,
        names_this: bool,
        now: Instant,
    ) -> Option<OtherOperator> {
        let mut objects = self.objects.lock().unwrap_or_else(PoisonError::into_inner);
        let before = objects.remove(key);
        if names_this {
            objects.insert(key.clone(), Manager::This(uid));
            return None;
        }
        let since = match before {
            Some(Manager::This(known)) if known == uid => now,
            Some(Manager::Other(name, since))
                if name == OLDER_OPERATOR && now < since + RECHECK_INTERVAL =>
            {
                since
            }
            _ => return None,
        };
        objects.insert(
            key.clone(),
            Manager::Other(OLDER_OPERATOR.to_owned(), since),
        );
        Some(OtherOperator {
            name: OLDER_OPERATOR.to_owned(),
            is_new: since == now,
        })
    }
}
