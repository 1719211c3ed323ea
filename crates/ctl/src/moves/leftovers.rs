//! Reports what an interrupted command has left behind, for `reassignments list` and `check`.

use dmq_api::rest::plans::{LoadResponse, ThrottlesResponse};
use dmq_api::rest::progress::{CordonedBroker, Progress};
use dmq_api::rest::sizes::ByteSize;
use dmq_api::rest::summary::PartitionList;

use super::api::{Api, found};
use super::meter::per_second;
use super::throttle;
use crate::connect::Connection;
use crate::output::{counted, joined};

/// Returns the progress of all moves. If the controller does not report it, only the cordoned
/// brokers are filled in.
pub(crate) async fn progress(connection: &Connection) -> anyhow::Result<Progress> {
    let mut progress = Progress::default();
    match Api::new(connection).progress().await {
        Ok(reported) => return Ok(reported),
        Err(reason) => progress.unknown_reason = Some(reason),
    }
    let load = found(connection.read::<LoadResponse>("/load").await)?;
    for load in load.unwrap_or_default().brokers {
        if load.cordoned && load.replicas > 0 {
            let mut broker = CordonedBroker::default();
            (broker.id, broker.replicas) = (load.id, load.replicas);
            progress.cordoned_brokers.push(broker);
        }
    }
    Ok(progress)
}

/// Describes unfinished drains and throttles, each with the command that continues or clears it.
pub(crate) async fn notes(
    connection: &Connection,
    progress: &Progress,
) -> anyhow::Result<Vec<String>> {
    let mut notes: Vec<String> = progress.cordoned_brokers.iter().map(of_broker).collect();
    let throttles = found(connection.read("/reassignments/throttles").await)?;
    let throttles: ThrottlesResponse = throttles.unwrap_or_default();
    if throttles != ThrottlesResponse::default() {
        let first: PartitionList = connection.read("/reassignments?limit=1").await?;
        notes.extend(of_throttles(&throttles, !first.partitions.is_empty()));
    }
    Ok(notes)
}

fn of_broker(broker: &CordonedBroker) -> String {
    let (id, replicas) = (broker.id, counted(broker.replicas, "replica"));
    let size = broker
        .bytes
        .map(|bytes| format!(" ({})", ByteSize::new(bytes)));
    let leaving = match broker.leaving_replicas {
        0 => String::new(),
        count => format!(", {count} of them moving away"),
    };
    format!(
        "Broker {id} is cordoned and still has {replicas}{}{leaving}. If its drain was \
         interrupted, repeat your `brokers drain {id}` command with the same flags. If it was only \
         demoted or cordoned, run `brokers uncordon {id}` when it is ready.",
        size.unwrap_or_default()
    )
}

fn of_throttles(throttles: &ThrottlesResponse, is_moving: bool) -> Vec<String> {
    let rates = throttle::own_rates(throttles);
    let mut notes = Vec::new();
    if !rates.is_empty() || !throttle::own_partitions(throttles).is_empty() {
        let rate = if rates.is_empty() {
            String::new()
        } else {
            format!(" of {}", joined(rates.into_iter().map(per_second)))
        };
        notes.push(if is_moving {
            format!(
                "dmqctl has set a throttle{rate}. If that command was interrupted, run it again, \
                 or let `reassignments wait` remove the throttle once the moves have ended."
            )
        } else {
            format!(
                "dmqctl has left a throttle{rate}, although no partition is moving. A resumed \
                 command keeps it, and `reassignments wait` removes it."
            )
        });
    }
    let mut others = throttle::of_users(throttles, |_| true, |_| true).into_iter();
    if let Some(first) = others.next() {
        let more = match others.len() {
            0 => String::new(),
            count => format!(", and {count} more"),
        };
        notes.push(format!(
            "There is a throttle that dmqctl did not set ({first}{more}). `configs unset` removes \
             it."
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::moves::tests::step;
    use crate::moves::throttle::tests::throttled;

    #[test]
    fn cordoned_broker_is_described_with_what_is_known() {
        let mut broker = CordonedBroker::default();
        (broker.id, broker.replicas) = (4, 326);
        assert!(of_broker(&broker).contains("has 326 replicas. If"));
        (broker.bytes, broker.leaving_replicas) = (Some(1_150_000_000), 26);
        assert!(of_broker(&broker).contains("326 replicas (1.15 GB), 26 of them moving away."));
    }

    #[test]
    fn throttle_is_described_with_the_command_that_removes_it() {
        let mut state = throttled(&[step(1, 0, &[1], &[2])]);
        assert!(of_throttles(&state, true)[0].contains("has set a throttle of 5.00 kB/s."));
        state.brokers[1].follower_rate = None;
        let notes = of_throttles(&state, false);
        assert!(notes[0].contains("has left a throttle of 5.00 kB/s,"));
        assert!(notes[1].contains("(broker 2: ") && notes[1].contains("configs unset"));
        state.brokers.clear();
        assert!(of_throttles(&state, false)[0].contains("has left a throttle, although"));
    }
}
