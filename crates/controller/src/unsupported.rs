//! The brokers that cannot register, because their Kafka does not support the cluster's features.
//! Kafka's response has no message, so the broker cannot say which feature that is.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_metadata::{BrokerId, Outcome, RejectionCode};

/// How long a rejection counts. Kubernetes waits up to five minutes before it restarts a container.
const AGE_MAX: Duration = Duration::from_mins(6);
const BROKERS_MAX: usize = 256;

/// `now` is always the node's uptime.
#[derive(Debug, Default)]
pub struct UnsupportedBrokers(BTreeMap<BrokerId, (String, Duration)>);

impl UnsupportedBrokers {
    /// Records the outcome of a broker's registration.
    pub fn record(&mut self, broker: BrokerId, outcome: &Outcome, now: Duration) {
        self.0
            .retain(|id, (_, at)| *id != broker && is_recent(*at, now));
        if let Err(rejection) = outcome
            && rejection.code == RejectionCode::UnsupportedVersion
            && self.0.len() < BROKERS_MAX
        {
            self.0.insert(broker, (rejection.message.clone(), now));
        }
    }

    /// Returns why each was rejected.
    pub fn reasons(&self, now: Duration) -> BTreeMap<BrokerId, String> {
        let recent = self.0.iter().filter(|(_, (_, at))| is_recent(*at, now));
        recent
            .map(|(id, (reason, _))| (*id, reason.clone()))
            .collect()
    }
}

fn is_recent(at: Duration, now: Duration) -> bool {
    now.saturating_sub(at) < AGE_MAX
}
