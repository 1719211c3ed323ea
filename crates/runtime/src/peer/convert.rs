//! Converts `raft::Message` to and from protobuf. The sender and recipient are not encoded, because
//! the stream identifies them.

use dmq_raft::{
    AppendResult, Configuration, DirectoryId, Entry, EntryId, EntryKind, LogIndex, MemberId,
    Message, MessageBody, NodeId, Term,
};
use proto::message::Body;

use super::proto;

/// Fits 10,000 members. Decoding a configuration can take 16 times its size.
const CONFIGURATION_BYTES_MAX: usize = 256 << 10;

/// A malformed peer message. The stream that carried it is closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConvertError {
    #[error("field `{0}` is missing")]
    Missing(&'static str),
    #[error("invalid field `{field}`: {rule}")]
    Invalid {
        field: &'static str,
        rule: &'static str,
    },
}

pub fn member_to_proto(member: MemberId) -> proto::Member {
    proto::Member {
        node_id: member.node.0,
        directory_id: member.directory.as_u128().to_be_bytes().to_vec().into(),
    }
}

pub fn member_from_proto(member: Option<&proto::Member>) -> Result<MemberId, ConvertError> {
    let member = member.ok_or(ConvertError::Missing("member"))?;
    if member.node_id == 0 {
        return Err(ConvertError::Invalid {
            field: "node_id",
            rule: "must be at least 1",
        });
    }
    let bytes: [u8; 16] =
        member
            .directory_id
            .as_ref()
            .try_into()
            .map_err(|_| ConvertError::Invalid {
                field: "directory_id",
                rule: "must be a 16-byte UUID",
            })?;
    let directory = DirectoryId::from_u128(u128::from_be_bytes(bytes));
    Ok(MemberId {
        node: NodeId(member.node_id),
        directory,
    })
}

/// Converts a message to protobuf without copying entry payloads.
pub fn message_to_proto(message: Message) -> proto::Message {
    proto::Message {
        term: message.term.0,
        body: Some(body_to_proto(message.body)),
    }
}

fn body_to_proto(body: MessageBody) -> Body {
    match body {
        MessageBody::PreVote { last, poll } => Body::PreVote(proto::PreVote {
            last: Some(id(last)),
            poll,
        }),
        MessageBody::PreVoteReply {
            asked,
            granted,
            poll,
        } => Body::PreVoteReply(proto::PreVoteReply {
            asked: asked.0,
            granted,
            poll,
        }),
        MessageBody::Vote { last, transfer } => Body::Vote(proto::Vote {
            last: Some(id(last)),
            transfer,
        }),
        MessageBody::VoteReply { granted } => Body::VoteReply(proto::VoteReply { granted }),
        MessageBody::Append {
            seq,
            prev,
            last: _,
            entries,
            commit,
        } => Body::Append(proto::Append {
            seq,
            prev: Some(id(prev)),
            entries: entries.into_iter().map(entry_to_proto).collect(),
            commit: commit.0,
        }),
        MessageBody::AppendReply { seq, result } => Body::AppendReply(proto::AppendReply {
            seq,
            result: Some(result_to_proto(result)),
        }),
        MessageBody::Heartbeat { round, commit } => Body::Heartbeat(proto::Heartbeat {
            round,
            commit: commit.0,
        }),
        MessageBody::HeartbeatReply { round, stopping } => {
            Body::HeartbeatReply(proto::HeartbeatReply { round, stopping })
        }
        MessageBody::InstallSnapshot {
            seq,
            last,
            configuration: (index, configuration),
        } => Body::InstallSnapshot(proto::InstallSnapshot {
            seq,
            last: Some(id(last)),
            configuration_index: index.0,
            configuration: configuration.encode(),
        }),
        MessageBody::InstallSnapshotReply { seq, matched } => {
            Body::InstallSnapshotReply(proto::InstallSnapshotReply {
                seq,
                matched: matched.0,
            })
        }
        MessageBody::TimeoutNow => Body::TimeoutNow(proto::TimeoutNow {}),
        MessageBody::ReadIndex { seq } => Body::ReadIndex(proto::ReadIndex { seq }),
        MessageBody::ReadIndexReply { seq, index } => Body::ReadIndexReply(proto::ReadIndexReply {
            seq,
            index: index.map(|index| index.0),
        }),
        MessageBody::Stopping => Body::Stopping(proto::Stopping {}),
    }
}

fn id(id: EntryId) -> proto::EntryId {
    proto::EntryId {
        term: id.term.0,
        index: id.index.0,
    }
}

fn entry_to_proto(entry: Entry) -> proto::Entry {
    let kind = match entry.kind {
        EntryKind::Noop => proto::EntryKind::Noop,
        EntryKind::Command => proto::EntryKind::Command,
        EntryKind::Configuration => proto::EntryKind::Configuration,
    };
    proto::Entry {
        term: entry.term.0,
        index: entry.index.0,
        kind: kind.into(),
        payload: entry.payload,
    }
}

fn result_to_proto(result: AppendResult) -> proto::append_reply::Result {
    match result {
        AppendResult::Matched(index) => proto::append_reply::Result::Matched(index.0),
        AppendResult::Conflict { refused, hint } => {
            proto::append_reply::Result::Conflict(proto::AppendConflict {
                refused: refused.0,
                hint: Some(id(hint)),
            })
        }
    }
}

/// Validates and converts a message received on the stream from `from` to `to`.
pub fn message_from_proto(
    from: MemberId,
    to: MemberId,
    message: proto::Message,
) -> Result<Message, ConvertError> {
    let body = message.body.ok_or(ConvertError::Missing("body"))?;
    Ok(Message {
        from,
        to,
        term: term(message.term)?,
        body: body_from_proto(body)?,
    })
}

fn body_from_proto(body: Body) -> Result<MessageBody, ConvertError> {
    Ok(match body {
        Body::PreVote(vote) => MessageBody::PreVote {
            last: need(vote.last, "last")?,
            poll: vote.poll,
        },
        Body::PreVoteReply(reply) => MessageBody::PreVoteReply {
            asked: term(reply.asked)?,
            granted: reply.granted,
            poll: reply.poll,
        },
        Body::Vote(vote) => MessageBody::Vote {
            last: need(vote.last, "last")?,
            transfer: vote.transfer,
        },
        Body::VoteReply(reply) => MessageBody::VoteReply {
            granted: reply.granted,
        },
        Body::Append(append) => append_from_proto(append)?,
        Body::AppendReply(reply) => MessageBody::AppendReply {
            seq: reply.seq,
            result: result_from_proto(reply.result)?,
        },
        Body::Heartbeat(beat) => MessageBody::Heartbeat {
            round: beat.round,
            commit: index(beat.commit, "commit")?,
        },
        Body::HeartbeatReply(reply) => MessageBody::HeartbeatReply {
            round: reply.round,
            stopping: reply.stopping,
        },
        Body::InstallSnapshot(install) => install_from_proto(&install)?,
        Body::InstallSnapshotReply(reply) => MessageBody::InstallSnapshotReply {
            seq: reply.seq,
            matched: index(reply.matched, "matched")?,
        },
        Body::TimeoutNow(_) => MessageBody::TimeoutNow,
        Body::ReadIndex(read) => MessageBody::ReadIndex { seq: read.seq },
        Body::ReadIndexReply(reply) => MessageBody::ReadIndexReply {
            seq: reply.seq,
            index: reply.index.map(|read| index(read, "index")).transpose()?,
        },
        Body::Stopping(_) => MessageBody::Stopping,
    })
}

fn need(id: Option<proto::EntryId>, field: &'static str) -> Result<EntryId, ConvertError> {
    let id = id.ok_or(ConvertError::Missing(field))?;
    Ok(EntryId::new(term(id.term)?, index(id.index, field)?))
}

/// Range-checks a term. Terms and indexes from peers get incremented, so a value near `u64::MAX`
/// could overflow and crash this node.
fn term(value: u64) -> Result<Term, ConvertError> {
    Term::checked(value).ok_or(too_large("term"))
}

pub(super) fn index(value: u64, field: &'static str) -> Result<LogIndex, ConvertError> {
    LogIndex::checked(value).ok_or(too_large(field))
}

fn too_large(field: &'static str) -> ConvertError {
    let rule = "must be at most 9223372036854775807";
    ConvertError::Invalid { field, rule }
}

fn append_from_proto(append: proto::Append) -> Result<MessageBody, ConvertError> {
    let prev = need(append.prev, "prev")?;
    let entries = append
        .entries
        .into_iter()
        .map(entry_from_proto)
        .collect::<Result<Vec<_>, _>>()?;
    let mut last = prev;
    for entry in &entries {
        if entry.index != last.index.next() || entry.term < last.term {
            let rule = "indexes must be consecutive after `prev`, and terms must not decrease";
            return Err(ConvertError::Invalid {
                field: "entries",
                rule,
            });
        }
        last = entry.id();
    }
    Ok(MessageBody::Append {
        seq: append.seq,
        prev,
        last,
        entries,
        commit: index(append.commit, "commit")?,
    })
}

fn entry_from_proto(entry: proto::Entry) -> Result<Entry, ConvertError> {
    let kind = match entry.kind() {
        proto::EntryKind::Noop => EntryKind::Noop,
        proto::EntryKind::Command => EntryKind::Command,
        proto::EntryKind::Configuration => {
            check_configuration_size(&entry.payload)?;
            EntryKind::Configuration
        }
        proto::EntryKind::Unspecified => {
            return Err(ConvertError::Invalid {
                field: "kind",
                rule: "unknown entry kind",
            });
        }
    };
    Ok(Entry {
        index: index(entry.index, "entries")?,
        term: term(entry.term)?,
        kind,
        payload: entry.payload,
    })
}

fn result_from_proto(
    result: Option<proto::append_reply::Result>,
) -> Result<AppendResult, ConvertError> {
    match result.ok_or(ConvertError::Missing("result"))? {
        proto::append_reply::Result::Matched(matched) => {
            Ok(AppendResult::Matched(index(matched, "matched")?))
        }
        proto::append_reply::Result::Conflict(conflict) => Ok(AppendResult::Conflict {
            refused: index(conflict.refused, "refused")?,
            hint: need(conflict.hint, "hint")?,
        }),
    }
}

/// A configuration's lists are opaque bytes to the codec, which bounds all others.
fn check_configuration_size(encoded: &[u8]) -> Result<(), ConvertError> {
    if encoded.len() > CONFIGURATION_BYTES_MAX {
        return Err(ConvertError::Invalid {
            field: "configuration",
            rule: "must be at most 256 KiB",
        });
    }
    Ok(())
}

fn install_from_proto(install: &proto::InstallSnapshot) -> Result<MessageBody, ConvertError> {
    check_configuration_size(&install.configuration)?;
    let configuration =
        Configuration::decode(&install.configuration).map_err(|_| ConvertError::Invalid {
            field: "configuration",
            rule: "failed to decode the membership",
        })?;
    Ok(MessageBody::InstallSnapshot {
        seq: install.seq,
        last: need(install.last, "last")?,
        configuration: (
            index(install.configuration_index, "configuration_index")?,
            configuration,
        ),
    })
}

#[cfg(test)]
mod tests;
