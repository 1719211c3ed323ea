//! Finds out which brokers have an authorizer. That changes only with a restart, so a broker is
//! asked once after it has registered, and only when a client wants to know.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_api::rest::kafka::BrokerAuthorizers;
use dmq_kafka::client::authorizer;
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, Image};
use futures::future::join_all;
use tokio::time::timeout;

use super::{BrokerClient, LISTING_WAIT, lock, uptime};

/// How long a restarted broker's earlier response still counts. Its name may not resolve at once,
/// and that must not change the status of every `DmqUser` twice.
const RESTART_GRACE: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(super) struct Authorizers(BTreeMap<BrokerId, Reading>);

struct Reading {
    epoch: BrokerEpoch,
    is_enabled: bool,
    /// When a later registration was first noticed.
    outdated_at: Option<Duration>,
}

impl BrokerClient {
    /// Asks the online Kafka brokers that have not responded since they registered.
    pub async fn authorizers(&self, image: &Image) -> BrokerAuthorizers {
        let unasked = online(image).filter(|broker| !lock(&self.authorizers).is_current(broker));
        let requests: Vec<_> = unasked.map(|broker| self.ask_authorizer(broker)).collect();
        drop(timeout(LISTING_WAIT, join_all(requests)).await);
        lock(&self.authorizers).report(image, uptime())
    }

    async fn ask_authorizer(&self, broker: &Broker) {
        if let (Some(log_ends), Ok(request)) = (&self.log_ends, authorizer::request())
            && let Some(response) = log_ends.client.ask_once(broker, &request).await
            && let Ok(is_enabled) = authorizer::read(&response)
        {
            lock(&self.authorizers).record(broker, is_enabled);
        }
    }
}

impl Authorizers {
    fn is_current(&self, broker: &Broker) -> bool {
        let reading = self.0.get(&broker.id);
        reading.is_some_and(|reading| reading.epoch == broker.epoch)
    }

    fn record(&mut self, broker: &Broker, is_enabled: bool) {
        let reading = Reading {
            epoch: broker.epoch,
            is_enabled,
            outdated_at: None,
        };
        self.0.insert(broker.id, reading);
    }

    fn report(&mut self, image: &Image, now: Duration) -> BrokerAuthorizers {
        self.0.retain(|id, _| image.broker(*id).is_some());
        let mut report = BrokerAuthorizers::default();
        for broker in online(image) {
            let known = self.0.get_mut(&broker.id).and_then(|reading| {
                let counts = reading.epoch == broker.epoch
                    || now < *reading.outdated_at.get_or_insert(now) + RESTART_GRACE;
                counts.then_some(reading.is_enabled)
            });
            match known {
                Some(true) => report.enabled.push(broker.id.0),
                Some(false) => report.disabled.push(broker.id.0),
                None => report.unknown.push(broker.id.0),
            }
        }
        report
    }
}

fn online(image: &Image) -> impl Iterator<Item = &Broker> {
    let brokers = image.brokers().map(AsRef::<Broker>::as_ref);
    brokers.filter(|broker| broker.kafka.is_some() && !broker.fenced)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::brokers::fixture::Cluster;

    #[test]
    fn response_counts_until_shortly_after_the_broker_has_restarted() {
        let (mut cluster, mut authorizers) = (Cluster::new(), Authorizers::default());
        for (id, is_enabled) in [(1, true), (2, false), (4, false)] {
            authorizers.record(cluster.image.broker(BrokerId(id)).unwrap(), is_enabled);
        }
        cluster.fence(4);
        cluster.fence(1);
        cluster.register(1);
        assert!(!authorizers.is_current(cluster.image.broker(BrokerId(1)).unwrap()));
        let mut lists = |now| {
            let report = authorizers.report(&cluster.image, now);
            [report.enabled, report.disabled, report.unknown]
        };
        assert_eq!(lists(RESTART_GRACE), [vec![1], vec![2], vec![3]]);
        assert_eq!(lists(RESTART_GRACE * 2), [vec![], vec![2], vec![1, 3]]);
    }
}
