//! Registrations, heartbeats, controlled shutdowns and unregistering.

use dmq_ids::SeededRng;
use kafka_protocol::messages::broker_registration_request::Feature;
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest,
    UnregisterBrokerRequest,
};
use uuid::Uuid;

use super::side::{Observation, Side, text};
use super::{pick, pick_case};
use crate::kafka::FakeBroker;
use crate::wait::wait_until;

/// The brokers that a sequence uses. All but the last are running at its start.
const BROKERS: [i32; 5] = [0, 1, 2, 3, 4];
/// An ID that is never registered.
pub(super) const UNKNOWN: i32 = 77;

fn directory(id: i32) -> Uuid {
    Uuid::from_u64_pair(1, u64::from(id.unsigned_abs()))
}

fn registration(side: &Side, id: i32, rng: &mut SeededRng) -> BrokerRegistrationRequest {
    let mut request = FakeBroker::registration(id, side.state.metadata_version().max(27));
    // The last broker is older than the others.
    let share = Feature::default().with_name(text("share.version"));
    request
        .features
        .push(share.with_max_supported_version(i16::from(id != 4)));
    request
        .with_incarnation_id(Uuid::from_u64_pair(rng.roll(), rng.roll()))
        .with_log_dirs(vec![directory(id)])
}

/// Returns the heartbeat of a broker that is caught up.
fn beat(side: &Side, id: i32) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(id))
        .with_broker_epoch(epoch(side, id))
        .with_current_metadata_offset(side.log.offset - 1)
}

pub(super) fn epoch(side: &Side, id: i32) -> i64 {
    side.state.brokers.get(&id).map_or(1, |broker| broker.epoch)
}

/// Picks a broker whose process has not exited. It need not be registered.
fn running(side: &Side, rng: &mut SeededRng) -> i32 {
    let id = pick(rng, &BROKERS);
    if side.stopped.contains(&id) {
        UNKNOWN
    } else {
        id
    }
}

pub(super) async fn start_all(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let mut observed = Observation::new("BrokerRegistration", "start");
    for id in BROKERS.into_iter().take(4) {
        let request = registration(side, id, rng);
        let registered = side.send(&request, 4).await?;
        observed.error(&format!("registration {id}"), registered.error_code);
        let request = beat(side, id);
        observed.error(
            &format!("heartbeat {id}"),
            side.send(&request, 1).await?.error_code,
        );
    }
    Ok(observed)
}

pub(super) async fn register(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let id = pick(rng, &BROKERS);
    let mut request = registration(side, id, rng);
    let case = match side.state.brokers.get(&id) {
        Some(broker) if side.stopped.contains(&id) || rng.once_in(3) => {
            if broker.is_fenced && rng.once_in(2) {
                request.previous_broker_epoch = broker.epoch;
            }
            if broker.is_fenced {
                "restart of a fenced broker"
            } else {
                "second instance"
            }
        }
        Some(broker) => {
            request.incarnation_id = broker.incarnation;
            "retry"
        }
        None => {
            let cases = [
                "valid",
                "wrong cluster",
                "too old",
                "no directory",
                "same directory twice",
            ];
            pick_case(rng, &cases)
        }
    };
    match case {
        "wrong cluster" => request.cluster_id = text("other"),
        "too old" => request.features[0].max_supported_version = 20,
        "no directory" => request.log_dirs.clear(),
        "same directory twice" => request.log_dirs.push(directory(id)),
        _ => {}
    }
    let response = side.send(&request, 4).await?;
    let mut observed = Observation::new("BrokerRegistration", case);
    observed.error("", response.error_code);
    observed.field(
        "",
        "broker epoch",
        &(response.broker_epoch == epoch(side, id)),
    );
    if response.error_code == 0 {
        side.stopped.remove(&id);
    }
    Ok(observed)
}

pub(super) async fn heartbeat(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let mut request = beat(side, running(side, rng));
    let cases = [
        "valid",
        "fence",
        "fence",
        "fence",
        "fence",
        "lagging",
        "stale epoch",
    ];
    let case = pick_case(rng, &cases);
    match case {
        "fence" => request.want_fence = true,
        "lagging" => request.current_metadata_offset = 0,
        "stale epoch" => request.broker_epoch -= 1,
        _ => {}
    }
    let response = side.send(&request, pick(rng, &[0, 1])).await?;
    let mut observed = Observation::new("BrokerHeartbeat", case);
    observed.error("", response.error_code);
    observed.field("", "caught up", &response.is_caught_up);
    observed.field("", "fenced", &response.is_fenced);
    observed.field("", "should shut down", &response.should_shut_down);
    Ok(observed)
}

/// Runs a whole controlled shutdown, because the number of heartbeats that it takes may differ.
pub(super) async fn shut_down(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let id = running(side, rng);
    let response = wait_until("the broker may shut down", async || {
        let request = beat(side, id).with_want_shut_down(true);
        let response = side.send(&request, 1).await?;
        if response.should_shut_down || response.error_code != 0 {
            return Ok(Some(response));
        }
        for (other, broker) in side.state.brokers.clone() {
            if other != id && !broker.is_fenced {
                let request = beat(side, other);
                side.send(&request, 1).await?;
            }
        }
        Ok(None)
    })
    .await?;
    if response.should_shut_down {
        side.stopped.insert(id);
    }
    let mut observed = Observation::new("BrokerHeartbeat", "shutdown");
    observed.error("", response.error_code);
    observed.field("", "fenced", &response.is_fenced);
    Ok(observed)
}

pub(super) async fn unregister(
    side: &mut Side,
    rng: &mut SeededRng,
) -> anyhow::Result<Observation> {
    let mut observed = Observation::new("UnregisterBroker", "valid");
    observed.error("", remove(side, pick(rng, &BROKERS)).await?);
    Ok(observed)
}

pub(super) async fn allocate(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let id = pick(rng, &BROKERS);
    let request = AllocateProducerIdsRequest::default()
        .with_broker_id(BrokerId(id))
        .with_broker_epoch(epoch(side, id));
    let mut observed = Observation::new("AllocateProducerIds", "valid");
    observed.error("", side.send(&request, 0).await?.error_code);
    Ok(observed)
}

pub(super) async fn remove_all(side: &mut Side) -> anyhow::Result<()> {
    for id in BROKERS {
        let code = remove(side, id).await?;
        anyhow::ensure!(
            !side.state.brokers.contains_key(&id),
            "failed to unregister broker {id}: error {code}"
        );
    }
    Ok(())
}

async fn remove(side: &mut Side, id: i32) -> anyhow::Result<i16> {
    side.stopped.remove(&id);
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
    Ok(side.send(&request, 0).await?.error_code)
}

/// Picks `count` different registered brokers, and fills up with other IDs if there are too few.
pub(super) fn some(side: &Side, rng: &mut SeededRng, count: usize) -> Vec<i32> {
    let mut ids: Vec<i32> = side.state.brokers.keys().copied().collect();
    ids.extend((UNKNOWN..).take(count.saturating_sub(ids.len())));
    (0..count)
        .map(|_| ids.remove(rng.below(ids.len())))
        .collect()
}
