//! Move jobs: the drains, rebalances and other plans that the controller executes.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};
use utoipa::ToSchema;
use uuid::Uuid;

use super::plans::{Move, PlanSpec};
use super::progress::{CopyProgress, MoveProgress, WaitReason};

/// The default of [`JobRequest::wave_size`].
pub const WAVE_SIZE: u16 = 50;
/// The default of [`JobRequest::per_broker`].
pub const PER_BROKER: u16 = 10;
/// The maximum of both limits.
pub const LIMIT_MAX: u16 = 500;

/// Request body of `POST /move-jobs`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct JobRequest {
    /// What to execute, as in `POST /reassignments:plan`.
    pub plan: PlanSpec,
    /// The `moves` of a goal's preview. If they are missing or out of date,
    /// the controller makes a plan.
    #[serde(serialize_with = "without_sizes")]
    pub moves: Option<Vec<Move>>,
    /// Identifies this request, so that a retry changes nothing.
    pub submission_id: Option<Uuid>,
    /// The most partitions that are copied at a time. Range: 1 to 500. Default: 50.
    pub wave_size: Option<u16>,
    /// The same, to or from one broker. Range: 1 to 500. Default: 10.
    pub per_broker: Option<u16>,
    /// The `checkKinds` that the job's plans may have. Default: any.
    pub accepted_checks: Option<Vec<String>>,
}

/// The controller ignores the sizes of submitted moves, and its limit on the body has no room for
/// them.
#[expect(clippy::ref_option, reason = "serde requires this signature")]
fn without_sizes<S: Serializer>(
    moves: &Option<Vec<Move>>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Submitted<'a> {
        topic_name: &'a str,
        topic_id: Uuid,
        partition_id: u32,
        from: &'a [u32],
        to: &'a [u32],
    }
    let Some(moves) = moves else {
        return serializer.serialize_none();
    };
    serializer.collect_seq(moves.iter().map(|planned| Submitted {
        topic_name: &planned.topic_name,
        topic_id: planned.topic_id,
        partition_id: planned.partition_id,
        from: &planned.from,
        to: &planned.to,
    }))
}

/// Request body of `PATCH /move-jobs/{id}`. Set one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct JobUpdate {
    /// `PAUSED`, `RUNNING` or `CANCELLED`.
    pub state: Option<JobState>,
    /// The new throttle, in bytes per second per broker.
    pub throttle: Option<u64>,
    /// Whether to copy at full speed.
    pub no_throttle: bool,
}

/// Response to `GET /move-jobs`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct JobList {
    /// The unfinished jobs and the latest finished ones, newest first.
    pub jobs: Vec<Job>,
}

/// The state of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[non_exhaustive]
pub enum JobState {
    /// Its plan is being stored.
    Loading,
    /// It starts moves as its limits allow.
    #[default]
    Running,
    /// It starts no moves. Those that are running continue.
    Paused,
    /// It reverts its running moves.
    Cancelling,
    /// It has achieved its goal.
    Completed,
    /// It was cancelled. Its completed moves stay.
    Cancelled,
    /// It has ended without achieving its goal.
    Failed,
}

impl JobState {
    /// Whether the job has ended and cleaned up.
    pub fn is_finished(self) -> bool {
        matches!(self, Self::Completed | Self::Cancelled | Self::Failed)
    }
}

impl fmt::Display for JobState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A job with its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Job {
    /// Job ID. IDs increase, with gaps.
    pub id: u64,
    /// The account that submitted it.
    pub owner: String,
    /// The goal in words, such as `drain broker 3`.
    pub description: String,
    /// The goal, without `assignments`.
    pub plan: PlanSpec,
    /// The job's state.
    pub state: JobState,
    /// Whether a restore or recovery has paused it.
    pub stale: bool,
    /// Whether it survives a change of controller. Every job does.
    pub durable: bool,
    /// The quorum's current incarnation.
    pub incarnation: String,
    /// The throttle in effect, in bytes per second per broker. Null for full speed.
    pub throttle: Option<u64>,
    /// The most partitions that are copied at a time.
    pub wave_size: u16,
    /// The same, to or from one broker.
    pub per_broker: u16,
    /// When it was first submitted, in Unix milliseconds.
    pub submitted_at_ms: u64,
    /// When it finished, in Unix milliseconds.
    pub finished_at_ms: Option<u64>,
    /// Number of moves that have completed.
    pub completed_moves: u64,
    /// Number of moves in progress.
    pub running_moves: u64,
    /// Number of moves that have not started.
    pub pending_moves: u64,
    /// Number of moves that were rejected, skipped or set aside.
    pub failed_moves: u64,
    /// The sum of its completed, running and pending copies.
    #[serde(flatten)]
    pub copy: CopyProgress,
    /// Why no size is known. Null if any is known.
    pub unknown_reason: Option<String>,
    /// What it waits for. Whatever needs attention comes first.
    pub waiting_for: Vec<JobWait>,
    /// What did not go as planned.
    pub warnings: Vec<String>,
    /// Why it has failed, or will once its running moves have ended.
    pub error: Option<String>,
    /// The first 1000 of its running moves.
    pub moves: Vec<MoveProgress>,
}

/// Something that a job waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct JobWait {
    /// The kind of wait.
    pub reason: WaitReason,
    /// The broker concerned, if any.
    pub broker_id: Option<u32>,
    /// The wait in words, such as `orders:1 and 2 more wait for broker 3 (fenced)`.
    pub message: String,
    /// What to do if the wait lasts.
    pub remedy: Option<String>,
}

/// Response to `DELETE /reassignments/throttles`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReleasedThrottle {
    /// The rate that was removed, in bytes per second. Null if there was none, or it is still needed.
    pub rate: Option<u64>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn submitted_moves_have_every_field_but_their_size() {
        let mut planned = json!({
            "topicName": "orders", "topicId": Uuid::nil(), "partitionId": 3, "from": [1], "to": [2],
        });
        let expected = json!([planned]);
        planned["bytes"] = 7.into();
        let request = json!({"plan": {"goal": "REBALANCE"}, "moves": [planned]});
        let request: JobRequest = serde_json::from_value(request).unwrap();
        assert_eq!(json!(request)["moves"], expected);
    }
}
