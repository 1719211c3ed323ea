//! The metric about `DmqTopic` and `DmqUser` resources.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::key::Key;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    namespace: String,
    name: String,
    kind: String,
}

#[derive(Debug, Default)]
pub struct EntityMetrics {
    stalled: Family<Labels, Gauge>,
}

impl EntityMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "dmq_stalled_resources",
            "Number of a quorum's `DmqTopic` or `DmqUser` resources that are Stalled",
            self.stalled.clone(),
        );
    }

    pub fn show(&self, quorum: &Key, kind: &str, stalled: usize) {
        let stalled = i64::try_from(stalled).unwrap_or(i64::MAX);
        self.stalled
            .get_or_create(&labels(quorum, kind))
            .set(stalled);
    }

    /// Removes the series once the quorum has no resource of this kind.
    pub fn forget(&self, quorum: &Key, kind: &str) {
        self.stalled.remove(&labels(quorum, kind));
    }
}

fn labels(quorum: &Key, kind: &str) -> Labels {
    Labels {
        namespace: quorum.namespace.clone(),
        name: quorum.name.clone(),
        kind: kind.to_owned(),
    }
}
