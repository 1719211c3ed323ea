//! Writes audit events to the node's log. Runs on its own thread, so that a slow or blocked stderr
//! never delays the applier.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dmq_metadata::audit::Line;
use dmq_metadata::events::EventKind;

use super::Threads;
use crate::exit::Failure;
use crate::queue::{self, Receiver, Sender};

/// Maximum number of queued events. Any more are dropped and counted.
const QUEUE_MAX: usize = 16_384;

/// The applier's side of the audit log.
pub struct AuditLog {
    queue: Sender<Line>,
    dropped: Arc<AtomicUsize>,
}

impl AuditLog {
    /// Starts the audit log thread.
    pub fn spawn(threads: &mut Threads) -> Result<Self, Failure> {
        let (log, inbox) = Self::new(QUEUE_MAX);
        let (queue, dropped) = (log.queue.clone(), Arc::clone(&log.dropped));
        let close = move || queue.close();
        threads.start("audit-log", close, move || run(&inbox, &dropped))?;
        Ok(log)
    }

    pub(super) fn new(bound: usize) -> (Self, Receiver<Line>) {
        let (queue, inbox) = queue::bounded(bound);
        let dropped = Arc::default();
        (Self { queue, dropped }, inbox)
    }

    /// Queues events without blocking.
    pub(super) fn record(&self, mut events: Vec<Line>) {
        self.queue.push_all(&mut events);
        if !events.is_empty() {
            self.dropped.fetch_add(events.len(), Ordering::Relaxed);
        }
    }
}

fn run(inbox: &Receiver<Line>, dropped: &AtomicUsize) {
    let mut batch = Vec::new();
    while inbox.drain_until(&mut batch, None) {
        for event in batch.drain(..) {
            write(&event);
        }
        let events = dropped.swap(0, Ordering::Relaxed);
        if events > 0 {
            tracing::warn!(
                events,
                "dropped audit events because stderr is not being read fast enough"
            );
        }
    }
}

/// Logs an event. The account is passed as a string field, so both log formats quote and escape it.
fn write(event: &Line) {
    let (account, partitions, index) = (event.account.as_str(), event.partitions, event.index.0);
    if matches!(
        event.kind,
        EventKind::UncleanElection | EventKind::DirectoryFailed
    ) {
        tracing::warn!(account, partitions, index, "{event}");
    } else {
        tracing::info!(account, partitions, index, "{event}");
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Seek as _};

    use dmq_metadata::fixtures::{Cluster, register};
    use dmq_metadata::{Principal, audit};

    use super::*;

    /// Returns the lines for the registration of broker 1 by `account`.
    fn registration(account: &str) -> Vec<Line> {
        let mut cluster = Cluster::new();
        let mut envelope = cluster.envelope(register(1));
        envelope.principal = Principal::parse(account).unwrap();
        audit::lines(&cluster.apply(&envelope).actions)
    }

    /// Returns the log output for `events`, using a queue with a capacity of two.
    fn logged(events: Vec<Line>) -> String {
        let (log, inbox) = AuditLog::new(2);
        log.record(events);
        log.queue.close();
        let mut file = tempfile::tempfile().unwrap();
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(Arc::new(file.try_clone().unwrap()))
            .finish();
        tracing::subscriber::with_default(subscriber, || run(&inbox, &log.dropped));
        let mut text = String::new();
        file.rewind().unwrap();
        file.read_to_string(&mut text).unwrap();
        text
    }

    #[test]
    fn account_name_cannot_inject_audit_log_lines_or_fields() {
        let text = logged(registration(
            "eve\" partitions=9\u{2028}INFO deleted topic a",
        ));
        let account = r#"account="eve\" partitions=9\u{2028}INFO deleted topic a""#;
        let expected = format!("at localhost:9001 with epoch 2 {account} partitions=0 index=2\n");
        assert!(text.ends_with(&expected), "{text}");
        assert_eq!(text.lines().count(), 1);
    }

    #[test]
    fn full_queue_drops_events_and_logs_the_count() {
        let text = logged((0..5).flat_map(|_| registration("admin")).collect());
        assert_eq!(text.matches("registered broker 1").count(), 2, "{text}");
        assert!(text.ends_with(" events=3\n"), "{text}");
    }
}
