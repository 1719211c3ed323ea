//! Formats driver output for the trace that is used to debug a seed.

use dmq_raft::{Message, MessageBody, Persist};
use dmq_replica::{ApplierInput, DriverOutput, LogInput, PeerMessage};

/// Summarises a driver output. Entries and images are identified by position, without their
/// contents.
pub(super) fn summary(output: &DriverOutput) -> String {
    let log = output.log.iter().map(|input| match input {
        LogInput::Persist(persist) => persisted(persist),
        other => format!("log {other:?}"),
    });
    let durable = output.durable.iter().map(|it| format!("durable {it}"));
    let send = output.send.iter().map(|(to, message)| match message {
        PeerMessage::Raft(message) => sent(message),
        other => format!("to {} {other:?}", to.node),
    });
    let applier = output.applier.iter().map(|input| match input {
        ApplierInput::Apply(committed) => format!("apply {:?}", committed.range),
        other => format!("applier {other:?}"),
    });
    let snapshot = output.write_snapshot.iter();
    let snapshot = snapshot.map(|held| format!("write snapshot {}", held.last));
    let rest = format!(
        "snapshots to send {:?}, pins {:?}, to request {:?}, {:?} {:?} {:?}",
        output.send_snapshots,
        output.pins,
        output.request_pins,
        output.alarms,
        output.event,
        output.exit
    );
    let lines = log
        .chain(durable)
        .chain(send)
        .chain(applier)
        .chain(snapshot);
    let lines: Vec<_> = lines.chain([rest]).collect();
    lines.join("\n  ")
}

fn persisted(persist: &Persist) -> String {
    let ids = persist.entries.iter().map(|entry| entry.id().to_string());
    let ids: Vec<_> = ids.collect();
    let start = persist.start.as_ref().map(|start| start.last.to_string());
    format!(
        "persist {} {:?} start {start:?} truncate {:?} entries {}",
        persist.io.0,
        persist.hard_state,
        persist.truncate_from,
        ids.join(" ")
    )
}

fn sent(message: &Message) -> String {
    let (to, term) = (message.to.node, message.term);
    match &message.body {
        MessageBody::Append {
            seq,
            prev,
            last,
            commit,
            ..
        } => format!("to {to} append {seq} {prev}..{last} commit {commit}"),
        body => format!("to {to} in {term} {body:?}"),
    }
}
