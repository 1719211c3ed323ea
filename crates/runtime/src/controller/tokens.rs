//! Removes the delegation tokens that have expired, and checks the brokers' secret keys.

use std::time::Duration;

use dmq_health::tokens::{BrokerKeys, KeyFault};
use dmq_kafka::client::tokens::BrokerKey;
use dmq_metadata::{Command, Image, RemoveExpiredTokens};
use tokio::time::sleep;

use super::{Controller, Tenure};
use crate::ids::now;

/// How often brokers without a known fault are asked again, because a token or the right to see it
/// may have reached them since. A broker logs each denial, so this is not every round.
const RECHECK_ROUNDS: usize = 10;

pub(super) async fn remove_expired(tenure: Tenure, interval: Duration) {
    loop {
        let now = now();
        let has_expired = |image: &Image| image.delegation_tokens().any(|it| it.is_expired(now));
        while has_expired(&tenure.handle.view().image) {
            let command = Command::RemoveExpiredTokens(RemoveExpiredTokens { now });
            if let Err(error) = tenure.commit(command).await {
                tracing::warn!(%error, "failed to remove expired delegation tokens");
                break;
            }
        }
        sleep(interval).await;
    }
}

/// A broker's key changes only with a restart, so it is asked at once only after it has registered.
pub(super) async fn check_brokers(controller: Controller, interval: Duration) {
    let Some(policy) = &controller.tokens else {
        return;
    };
    let keys = &controller.health.broker_token_keys;
    for round in (0..RECHECK_ROUNDS).cycle() {
        let view = controller.handle.view();
        let image = &view.image;
        keys.send_modify(|keys| keys.forget_earlier_registrations(image));
        if round == 0 {
            keys.send_modify(BrokerKeys::forget_faultless);
        }
        if let Some(token) = image.delegation_tokens().min_by_key(|it| it.issued_at) {
            for broker in image.brokers().filter(|it| it.is_active()) {
                if broker.kafka.is_none() || keys.borrow().is_checked(broker) {
                    continue;
                }
                let fault = match controller
                    .brokers
                    .token_key(broker, token, &policy.key)
                    .await
                {
                    Some(BrokerKey::Different) => Some(KeyFault::Different),
                    Some(BrokerKey::Missing) => Some(KeyFault::Missing),
                    Some(BrokerKey::Same | BrokerKey::Unknown) => None,
                    None => continue,
                };
                keys.send_modify(|keys| keys.record(broker, fault));
            }
        }
        sleep(interval).await;
    }
}
