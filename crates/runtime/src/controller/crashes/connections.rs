//! Opens the connections of the probes. They send no data, so that a broker logs nothing above the
//! debug level.
//!
//! An accepted connection stays open until the next one replaces it. A dead process cannot keep it
//! open, so it tells a crash from a proxy or firewall that only rejects new connections.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use dmq_controller::crashes::{Probe, ProbeOutcome};
use dmq_metadata::BrokerSession;
use tokio::io::{copy, sink};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that a load balancer gets to close a connection for which it has no backend.
const DROP_TIME: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct Connections {
    open: BTreeMap<(BrokerSession, SocketAddr), TcpStream>,
    probes: JoinSet<(Probe, ProbeOutcome, Option<TcpStream>)>,
}

impl Connections {
    pub(super) fn start(&mut self, probe: Probe) {
        let mut open = self.open.remove(&(probe.session, probe.address));
        self.probes.spawn(async move {
            let outcome = reconnect(probe.address, &mut open).await;
            let (broker, address) = (probe.session.broker_id.0, probe.address);
            tracing::debug!(broker, %address, ?outcome, "probed a Kafka broker");
            (probe, outcome, open)
        });
    }

    /// Returns `None` if no probe is in flight. It is cancellation safe.
    pub(super) async fn next_outcome(&mut self) -> Option<(Probe, ProbeOutcome)> {
        let (probe, outcome, open) = self.probes.join_next().await?.ok()?;
        if let Some(stream) = open {
            self.open.insert((probe.session, probe.address), stream);
        }
        Some((probe, outcome))
    }

    pub(super) fn retain(&mut self, is_needed: impl Fn(BrokerSession, SocketAddr) -> bool) {
        self.open
            .retain(|&(session, address), _| is_needed(session, address));
    }
}

/// Replaces `open` with a new connection, or else keeps it if the other end has not closed it.
async fn reconnect(address: SocketAddr, open: &mut Option<TcpStream>) -> ProbeOutcome {
    let failure = match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(mut stream)) => {
            if stays_open(&mut stream, DROP_TIME).await {
                *open = Some(stream);
                return ProbeOutcome::Accepted;
            }
            ProbeOutcome::Dropped
        }
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => ProbeOutcome::Refused,
        Ok(Err(_)) | Err(_) => ProbeOutcome::Unknown,
    };
    if let Some(stream) = open
        && stays_open(stream, Duration::ZERO).await
    {
        return ProbeOutcome::StillConnected;
    }
    *open = None;
    failure
}

async fn stays_open(stream: &mut TcpStream, duration: Duration) -> bool {
    timeout(duration, copy(stream, &mut sink())).await.is_err()
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test]
    async fn refusal_counts_only_once_the_earlier_connection_has_closed() {
        let socket = || {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_reuseport(true).unwrap();
            socket
        };
        // Keeps the port from other tests after the listener has closed.
        let (reserved, listening) = (socket(), socket());
        reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = reserved.local_addr().unwrap();
        listening.bind(address).unwrap();
        let listener = listening.listen(1).unwrap();

        let mut open = None;
        assert_eq!(reconnect(address, &mut open).await, ProbeOutcome::Accepted);
        let (served, _) = listener.accept().await.unwrap();
        drop(listener);
        let outcome = reconnect(address, &mut open).await;
        assert_eq!(outcome, ProbeOutcome::StillConnected);
        drop(served);
        open.as_ref().unwrap().readable().await.unwrap();
        assert_eq!(reconnect(address, &mut open).await, ProbeOutcome::Refused);
    }
}
