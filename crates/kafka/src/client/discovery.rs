//! Which of a broker's listeners the controller may use without being given one.

use dmq_metadata::{Broker, Image, Listener};

/// Returns the listeners that need no password, in the order in which to try them.
///
/// The inter-broker listener comes first, because it is meant for the cluster's own traffic. Kafka
/// registers it first, which makes it the broker's main address. Of the others, those with TLS come
/// first, because they authenticate both ends.
pub fn listeners(broker: &Broker, has_certificate: bool) -> Vec<&Listener> {
    let secure = with_protocol(broker, "SSL").filter(|_| has_certificate);
    let mut all: Vec<&Listener> = secure.chain(with_protocol(broker, "PLAINTEXT")).collect();
    all.sort_by_key(|listener| (&listener.host, listener.port) != (&broker.host, broker.port));
    all
}

/// Returns the first choice of any broker. Fenced brokers count, so an outage does not change it.
pub fn any_listener(image: &Image, has_certificate: bool) -> Option<&Listener> {
    image
        .brokers()
        .find_map(|broker| listeners(broker, has_certificate).first().copied())
}

/// A broker that registered over REST can have listeners too, but does not speak Kafka's protocol.
pub(super) fn with_protocol<'a>(
    broker: &'a Broker,
    protocol: &'static str,
) -> impl Iterator<Item = &'a Listener> {
    let all = broker.listeners.iter();
    all.filter(move |it| broker.kafka.is_some() && it.security_protocol.as_str() == protocol)
}
