//! Converts member reports, which peers exchange alongside Raft messages, to and from protobuf.

use dmq_metadata::{FeatureLevel, StateHash};
use dmq_raft::MemberId;
use dmq_replica::{MemberReport, ReportRow, StateHashAt};

use super::convert::{ConvertError, index, member_from_proto, member_to_proto};
use super::proto;

/// Converts the rows of a report. The sender is not encoded, because the stream identifies it.
pub fn report_to_proto(report: MemberReport) -> Vec<proto::ReportRow> {
    report.rows.into_iter().map(row_to_proto).collect()
}

/// Validates and converts a report received on the stream from `from`.
pub fn report_from_proto(
    from: MemberId,
    rows: &[proto::ReportRow],
) -> Result<MemberReport, ConvertError> {
    let rows = rows.iter().map(row_from_proto).collect::<Result<_, _>>()?;
    Ok(MemberReport { from, rows })
}

fn row_to_proto(row: ReportRow) -> proto::ReportRow {
    let (min, max) = row.features;
    proto::ReportRow {
        member: Some(member_to_proto(row.member)),
        hashes: row.hashes.into_iter().map(hash_to_proto).collect(),
        features: Some(proto::FeatureRange {
            min: min.0,
            max: max.0,
        }),
        projection_healthy: row.projection_healthy,
        log_blocked: row.log_blocked,
        holds_back: row.holds_back,
        alarms: row.alarms,
        budgets: row.budgets.into_iter().map(budget_to_proto).collect(),
    }
}

fn budget_to_proto((member, bytes): (MemberId, u64)) -> proto::StateBudget {
    proto::StateBudget {
        member: Some(member_to_proto(member)),
        bytes,
    }
}

fn hash_to_proto(note: StateHashAt) -> proto::StateHashNote {
    proto::StateHashNote {
        index: note.index.0,
        state_hash: note.hash.0.to_be_bytes().to_vec().into(),
        feature_level: note.level.0,
    }
}

fn row_from_proto(row: &proto::ReportRow) -> Result<ReportRow, ConvertError> {
    let features = row.features.ok_or(ConvertError::Missing("features"))?;
    Ok(ReportRow {
        member: member_from_proto(row.member.as_ref())?,
        hashes: row
            .hashes
            .iter()
            .map(hash_from_proto)
            .collect::<Result<_, _>>()?,
        features: (FeatureLevel(features.min), FeatureLevel(features.max)),
        projection_healthy: row.projection_healthy,
        log_blocked: row.log_blocked,
        holds_back: row.holds_back,
        alarms: row.alarms.clone(),
        budgets: row
            .budgets
            .iter()
            .map(budget_from_proto)
            .collect::<Result<_, _>>()?,
    })
}

fn budget_from_proto(budget: &proto::StateBudget) -> Result<(MemberId, u64), ConvertError> {
    Ok((member_from_proto(budget.member.as_ref())?, budget.bytes))
}

fn hash_from_proto(note: &proto::StateHashNote) -> Result<StateHashAt, ConvertError> {
    let bytes: [u8; 16] =
        note.state_hash
            .as_ref()
            .try_into()
            .map_err(|_| ConvertError::Invalid {
                field: "state_hash",
                rule: "must be 16 bytes",
            })?;
    Ok(StateHashAt {
        index: index(note.index, "index")?,
        hash: StateHash(u128::from_be_bytes(bytes)),
        level: FeatureLevel(note.feature_level),
    })
}
