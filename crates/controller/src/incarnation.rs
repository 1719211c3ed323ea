//! The events with which a new incarnation's history starts: how it came about, what is missing
//! before it, and which jobs it has stopped.

use dmq_metadata::events::{Event, EventId, EventKind, EventSubject};
use dmq_metadata::{Image, LogIndex, NodeId, RecordEvent};
use dmq_replica::INDEX_GAP;
use jiff::Timestamp;

/// Returns the events of an incarnation after the first. `survivor` is the node from which a forced
/// recovery has started it.
pub fn events(image: &Image, survivor: Option<NodeId>) -> Vec<RecordEvent> {
    let first = EventId {
        index: LogIndex(image.index().0 / INDEX_GAP * INDEX_GAP),
        position: 0,
    };
    // The incarnation is older than a history that starts in it.
    let start = image.history().oldest(EventKind::FeatureLevelRaised);
    if start.is_some_and(|start| start.id >= first) {
        return Vec::new();
    }
    let started = RecordEvent {
        kind: EventKind::IncarnationStarted,
        subject: EventSubject::Cluster,
        message: describe(image, first, survivor),
    };
    let stale = image.jobs().unfinished().filter(|job| job.is_stale);
    let stopped = stale.map(|job| RecordEvent {
        kind: EventKind::JobInterrupted,
        subject: EventSubject::Job(job.id),
        message: format!(
            "job {} has stopped until it is resumed or cancelled",
            job.id
        ),
    });
    [started].into_iter().chain(stopped).collect()
}

fn describe(image: &Image, first: EventId, survivor: Option<NodeId>) -> String {
    let history = image.history();
    let last_before = |id| history.range(..id).next_back().map(|event| moment(event));
    let previous = history.latest(EventKind::IncarnationStarted);
    let rebuild = history.latest(EventKind::StateRebuilt);
    let rebuild = rebuild.filter(|rebuild| previous.is_none_or(|it| it.id < rebuild.id));
    let (how, lost, last) = match (survivor, rebuild, last_before(first)) {
        (Some(node), _, last) => (
            format!("was recovered by force from node {node}"),
            ", and changes that this node had not received are lost",
            last,
        ),
        (_, Some(rebuild), _) => (
            "was rebuilt from its brokers".to_owned(),
            "",
            last_before(rebuild.id),
        ),
        (.., None) => ("was imported from KRaft".to_owned(), "", None),
        (.., last) => (
            "was restored from a backup".to_owned(),
            ", and changes after the backup are lost",
            last,
        ),
    };
    match last {
        Some(last) => format!("the quorum {how}{lost}; the history has a gap after {last}"),
        None => format!("the quorum {how}{lost}; it has no earlier history"),
    }
}

fn moment(event: &Event) -> String {
    let time = Timestamp::from_second(event.time.0 / 1_000).unwrap_or(Timestamp::MAX);
    format!("event {} at {time}", event.id)
}

#[cfg(test)]
mod tests {
    use dmq_metadata::fixtures::Cluster;
    use dmq_metadata::moves::{Goal, JobEdit, JobId, JobSpec};
    use dmq_metadata::{Command, EditMoveJob, Principal, Transaction, start_new_history_at};

    use super::*;

    fn message(survivor: Option<NodeId>) -> String {
        let mut cluster = Cluster::with_brokers(1);
        assert_eq!(events(&cluster.image, survivor), []);
        start_new_history_at(&mut cluster.image, LogIndex(INDEX_GAP + 9)).unwrap();
        events(&cluster.image, survivor).remove(0).message
    }

    #[test]
    fn rebuild_is_named_once_and_an_empty_history_means_an_import() {
        let mut cluster = Cluster::with_brokers(1);
        let record = |cluster: &mut Cluster, event| cluster.expect(Command::RecordEvent(event));
        let rebuild = RecordEvent {
            kind: EventKind::StateRebuilt,
            subject: EventSubject::Cluster,
            message: String::new(),
        };
        record(&mut cluster, rebuild);
        for (generation, expected) in [(1, "rebuilt from its brokers"), (2, "restored")] {
            start_new_history_at(&mut cluster.image, LogIndex(generation * INDEX_GAP)).unwrap();
            let started = events(&cluster.image, None).remove(0);
            assert!(started.message.contains(expected), "{}", started.message);
            record(&mut cluster, started);
        }
        let imported = describe(&cluster.image, EventId::default(), None);
        assert_eq!(
            imported,
            "the quorum was imported from KRaft; it has no earlier history"
        );
    }

    #[test]
    fn unfinished_job_is_reported_as_stopped() {
        let mut cluster = Cluster::with_brokers(1);
        let edit = JobEdit {
            id: JobId(30),
            spec: Some(JobSpec::new(Principal::anonymous(), Goal::default())),
            ..JobEdit::default()
        };
        let transaction = Transaction::default();
        cluster.expect(Command::EditMoveJob(Box::new(EditMoveJob {
            edit,
            transaction,
        })));
        start_new_history_at(&mut cluster.image, LogIndex(INDEX_GAP)).unwrap();
        cluster.expect(Command::RecordEvent(events(&cluster.image, None).remove(1)));
        let event = cluster.image.history().latest(EventKind::JobInterrupted);
        assert_eq!(event.unwrap().job, Some(JobId(30)));
    }

    #[test]
    fn event_names_the_kind_of_recovery_and_the_gap() {
        for (survivor, expected) in [
            (Some(NodeId(2)), "by force from node 2"),
            (None, "restored from a backup"),
        ] {
            let message = message(survivor);
            assert!(message.contains(expected), "{message}");
            assert!(message.contains("gap after event 3-0 at "), "{message}");
        }
    }
}
