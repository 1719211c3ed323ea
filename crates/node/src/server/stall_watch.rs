//! Notifies the driver while a runtime that receives brokers' heartbeats is stalled, so that no
//! broker is fenced for a heartbeat that is waiting in it.

use std::pin::pin;
use std::time::{Duration, Instant};

use dmq_replica::DriverInput;
use dmq_runtime::queue::Sender;
use tokio::runtime::Handle;
use tokio::time::timeout;

/// How long a probe sleeps. It then waits in the same queue as a task whose socket is ready.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// A runtime is stalled if a probe takes this long.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// Runs forever, on a runtime that serves no clients. `rest` is watched only while a broker needs
/// it, so that REST clients cannot delay the failover of Kafka brokers.
pub(super) async fn run(
    kafka: Option<Handle>,
    rest: Handle,
    has_rest_brokers: impl Fn() -> bool,
    driver: Sender<DriverInput>,
) {
    let sleep = || async { tokio::time::sleep(PROBE_INTERVAL).await };
    loop {
        let runtimes = kafka.iter().chain(has_rest_brokers().then_some(&rest));
        let probes = futures::future::join_all(runtimes.map(|runtime| runtime.spawn(sleep())));
        let (started, mut probes) = (Instant::now(), pin!(futures::future::join(probes, sleep())));
        if timeout(STALLED_AFTER, &mut probes).await.is_err() {
            driver.push_always(DriverInput::HeartbeatsDelayed(true));
            probes.await;
            driver.push_always(DriverInput::HeartbeatsDelayed(false));
            let stalled = started.elapsed();
            tracing::warn!(
                ?stalled,
                "too busy to read heartbeats; broker sessions were extended"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use dmq_runtime::queue;
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn driver_is_notified_for_as_long_as_any_runtime_is_blocked() {
        let runtime = || {
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(1).enable_all().build().unwrap()
        };
        let (own, blocked) = (runtime(), runtime());
        let (release, released) = mpsc::channel::<()>();
        blocked.spawn(async move { released.recv() });
        let (driver, inbox) = queue::bounded(1);
        let (kafka, rest) = (own.handle().clone(), blocked.handle().clone());
        own.spawn(run(Some(kafka), rest, || true, driver));
        let mut inputs = Vec::new();
        inbox.drain_until(&mut inputs, None);
        assert!(matches!(inputs[..], [DriverInput::HeartbeatsDelayed(true)]));
        drop(release);
        inbox.drain_until(&mut inputs, None);
        assert!(matches!(inputs[1], DriverInput::HeartbeatsDelayed(false)));
    }
}
