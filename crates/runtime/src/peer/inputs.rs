//! Converts a batch of messages (`PeerFrame` in the protocol) into driver inputs.

use dmq_raft::MemberId;
use dmq_replica::DriverInput;

use super::ConvertError;
use super::convert::message_from_proto;
use super::proto;
use super::report::report_from_proto;

/// Converts a batch from `from` to `to` into its messages, followed by its report if it has one.
///
/// # Errors
/// Fails if the batch is malformed or contains an InstallSnapshot message. That message must arrive
/// with the snapshot file; otherwise the member would start its log after a snapshot that it does
/// not have.
pub fn inputs_of(
    from: MemberId,
    to: MemberId,
    batch: proto::PeerFrame,
) -> Result<Vec<DriverInput>, ConvertError> {
    let mut inputs = Vec::with_capacity(batch.messages.len() + 1);
    for message in batch.messages {
        if matches!(message.body, Some(proto::message::Body::InstallSnapshot(_))) {
            return Err(ConvertError::Invalid {
                field: "body",
                rule: "InstallSnapshot must be sent with its file, not on a message stream",
            });
        }
        inputs.push(DriverInput::Peer(message_from_proto(from, to, message)?));
    }
    if !batch.rows.is_empty() {
        let report = report_from_proto(from, &batch.rows)?;
        inputs.push(DriverInput::PeerReport(report));
    }
    Ok(inputs)
}

#[cfg(test)]
mod tests {
    use dmq_metadata::FeatureLevel;
    use dmq_raft::{
        Configuration, DirectoryId, EntryId, LogIndex, Message, MessageBody, NodeId, Term,
    };
    use dmq_replica::{MemberReport, ReportRow};

    use super::super::convert::message_to_proto;
    use super::super::report::report_to_proto;
    use super::*;

    const MEMBER: MemberId = MemberId {
        node: NodeId(1),
        directory: DirectoryId::from_u128(1),
    };

    fn batch(bodies: Vec<MessageBody>, rows: Vec<ReportRow>) -> proto::PeerFrame {
        let message = |body| Message {
            from: MEMBER,
            to: MEMBER,
            term: Term(1),
            body,
        };
        let messages = bodies.into_iter().map(message).map(message_to_proto);
        proto::PeerFrame {
            address: None,
            messages: messages.collect(),
            rows: report_to_proto(MemberReport { from: MEMBER, rows }),
        }
    }

    #[test]
    fn messages_are_delivered_in_order_before_the_peer_status_report() {
        let row = ReportRow {
            member: MEMBER,
            hashes: Vec::new(),
            features: (FeatureLevel(0), FeatureLevel(1)),
            projection_healthy: true,
            log_blocked: true,
            holds_back: true,
            alarms: Vec::new(),
            budgets: vec![(MEMBER, 1 << 30)],
        };
        let bodies = [MessageBody::Stopping, MessageBody::TimeoutNow];
        let inputs = inputs_of(MEMBER, MEMBER, batch(bodies.to_vec(), vec![row])).unwrap();
        let [
            DriverInput::Peer(first),
            DriverInput::Peer(second),
            DriverInput::PeerReport(report),
        ] = inputs.as_slice()
        else {
            panic!("{inputs:?}");
        };
        assert_eq!([&first.body, &second.body], [&bodies[0], &bodies[1]]);
        assert_eq!(report.rows.len(), 1);
    }

    #[test]
    fn install_snapshot_without_its_file_is_rejected() {
        let offer = MessageBody::InstallSnapshot {
            seq: 1,
            last: EntryId::new(Term(1), LogIndex(4)),
            configuration: (LogIndex(1), Configuration::of_voters([MEMBER])),
        };
        let batch = batch(vec![MessageBody::TimeoutNow, offer], Vec::new());
        let error = inputs_of(MEMBER, MEMBER, batch).unwrap_err();
        assert!(error.to_string().contains("with its file"), "{error}");
    }
}
