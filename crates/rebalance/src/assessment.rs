//! Assesses a plan, whether it comes from a goal or from a file. A preview, a submission and a job
//! that plans again all call [`assess`], so they cannot disagree.

mod findings;
mod input;
mod planner;

use std::sync::Arc;

use dmq_metadata::moves::{CheckKind, Goal, GoalKind, Limits, Move, MoveJob};
use dmq_metadata::{BrokerId, Image, Partition, Rejection, throttle};

pub use self::input::resolve_file;
use self::planner::Planner;
use crate::BrokerChange;
use crate::sizes::Snapshot;

/// What to plan, and the options that affect the checks.
#[derive(Clone, Debug)]
pub struct PlanRequest {
    pub goal: Goal,
    /// All entries of a file, or the moves that a client previewed for a goal. The latter are
    /// replaced with a new plan if any is outdated.
    pub moves: Option<Vec<Move>>,
    pub max_disk_percent: u32,
    pub accepts_lower_min_isr: bool,
    pub throttle: Option<u64>,
    pub no_throttle: bool,
    /// Formats a throttle for messages.
    pub show_rate: fn(u64) -> String,
    /// False if a job plans again. Its topics and brokers may be gone, and its throttle is settled.
    pub is_first: bool,
}

impl PlanRequest {
    pub fn new(goal: Goal) -> Self {
        Self {
            goal,
            moves: None,
            max_disk_percent: Limits::default().max_disk_percent,
            accepts_lower_min_isr: false,
            throttle: None,
            no_throttle: false,
            show_rate: |rate| format!("{rate} B/s"),
            is_first: true,
        }
    }

    pub fn again(job: &MoveJob) -> Self {
        Self {
            max_disk_percent: job.spec.limits.max_disk_percent,
            accepts_lower_min_isr: job.spec.accepts_lower_min_isr,
            is_first: false,
            ..Self::new(job.spec.goal.clone())
        }
    }
}

/// A plan, and what its owner must know about it.
#[derive(Clone, Debug, Default)]
pub struct Assessment {
    /// In the order in which they should start.
    pub moves: Vec<AssessedMove>,
    /// The partitions of a file that have their target already, or are moving to it.
    pub reached: Vec<Arc<Partition>>,
    pub brokers: Vec<AssessedBroker>,
    /// The number of partitions that should move but cannot.
    pub skipped: u64,
    /// The warnings that say why.
    pub skip_reasons: Vec<String>,
    pub warnings: Vec<String>,
    /// The effects that cost durability or balance, and that were probably not intended.
    pub checks: Vec<(CheckKind, String)>,
    pub notes: Vec<String>,
    /// The rate that a new job gets.
    pub throttle: Option<u64>,
    /// How much the moves copy.
    pub bytes: Option<u64>,
    /// Why that is unknown, or the plan could not even out bytes.
    pub unknown_reason: Option<String>,
}

#[derive(Clone, Debug)]
pub struct AssessedMove {
    pub partition: Arc<Partition>,
    pub to: Vec<BrokerId>,
    /// What all new replicas copy together.
    pub bytes: Option<u64>,
}

/// The effect of a plan on a broker. Its disks also count other jobs and reassignments.
#[derive(Clone, Debug)]
pub struct AssessedBroker {
    pub change: BrokerChange,
    /// How full its disks end up together.
    pub percent: Option<u64>,
    /// How full its fullest directory can end up, and the path of that directory.
    pub fullest: Option<(u64, String)>,
}

impl Assessment {
    /// Returns a job's pending moves, starting with those of a file that are in progress already.
    pub fn job_moves(&self) -> Vec<Move> {
        let started = self.reached.iter().filter_map(|it| {
            let from = it.reassignment.as_ref()?.original.clone();
            Some(Move::new(it.key(), from, it.target().to_vec()))
        });
        let planned = self.moves.iter().map(|AssessedMove { partition, to, .. }| {
            Move::new(partition.key(), partition.target().to_vec(), to.clone())
        });
        started.chain(planned).collect()
    }
}

/// This can take seconds. An unfinished job with the same goal does not count as another job,
/// because the plan would replace its moves.
pub fn assess(
    image: &Image,
    sizes: &Snapshot,
    request: &PlanRequest,
) -> Result<Assessment, Rejection> {
    let mut planner = Planner::new(image, sizes, request)?;
    let plan = planner.plan()?;
    let mut assessment = planner.describe(plan);
    if request.goal.kind == GoalKind::File {
        let reached = request.moves.iter().flatten().filter_map(|entry| {
            let partition = image.partition(entry.partition.0, entry.partition.1)?;
            (partition.target() == entry.to).then(|| Arc::clone(partition))
        });
        assessment.reached = reached.collect();
    }
    if request.is_first {
        let choice = throttle::Choice::new(request.throttle, request.no_throttle);
        let (goal, moves) = (&request.goal, assessment.job_moves());
        let resolved = throttle::resolve(image, choice, goal, &moves, request.show_rate)?;
        assessment.throttle = resolved.rate;
        assessment.notes.extend(resolved.note);
        assessment
            .checks
            .extend(resolved.check.map(|it| (CheckKind::Throttle, it)));
    }
    Ok(assessment)
}
