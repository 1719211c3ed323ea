//! The restart matrix: a pure function that decides what to do with an existing database.
//!
//! The image is always built from the latest local snapshot and the log. The database is compared
//! with them and then caught up, rebuilt, wiped or left untouched. [`prepare`](crate::prepare)
//! carries out the decision.

use std::fmt;

use dmq_metadata::{LogIndex, Term};

use crate::{DatabaseState, Owner, Position};

/// The state of the local log, which the database is compared with.
pub struct LogView<'a> {
    /// Change sets are available for every entry after this index. At startup, it is the index of
    /// the snapshot that the image was loaded from (0 if none). Later, it is the index just before
    /// the oldest change set in memory.
    pub changes_after: LogIndex,
    /// The last index in the local log.
    pub last: LogIndex,
    /// Returns the term of an entry, including the log's start point, or `None` outside the log.
    pub term_at: &'a (dyn Fn(LogIndex) -> Option<Term> + Send + Sync),
}

impl fmt::Debug for LogView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "LogView {{ changes after {}, last {} }}",
            self.changes_after, self.last
        )
    }
}

/// What to do with the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The rows belong to this node and are consistent with the log. Resume at `from`.
    Resume {
        /// The first entry that has not been projected.
        from: LogIndex,
    },
    /// The database is empty, or the changes it lacks are unavailable. Rebuild it from the image.
    Rebuild(RebuildReason),
    /// The rows are unusable. Take the writer lock, empty the database and rebuild it.
    Wipe(WipeReason),
    /// The database belongs to another owner. Leave it untouched, report the error, and run without
    /// a projection.
    Reject(RejectReason),
    /// The log has lost committed entries, or the data directory is stale. Stop the member.
    Stop(StopReason),
}

/// Why the database must be rebuilt from the image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RebuildReason {
    Empty,
    /// The database is behind the oldest available change set.
    BehindChanges {
        /// The database's position.
        found: LogIndex,
        /// Change sets are only available after this index.
        changes_after: LogIndex,
    },
}

/// Why the database must be wiped before it is rebuilt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WipeReason {
    /// It was written by this node with a different data directory.
    OtherDirectory,
    /// It was written by this node before the last restore or forced recovery.
    LowerIncarnation,
    /// Its schema is unknown to this binary, or was modified manually.
    UnknownSchema,
}

/// Why the database is rejected and left untouched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RejectReason {
    /// It belongs to another cluster.
    OtherCluster {
        /// The cluster id stored in the database.
        found: String,
        ours: String,
    },
    /// It belongs to another node in this cluster.
    OtherNode {
        /// The node id stored in the database.
        found: u32,
        ours: u32,
    },
    /// It was created by another application.
    Foreign {
        /// A description of what was found.
        found: String,
    },
}

/// Why the member must stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The database is from a later incarnation than the data directory.
    HigherIncarnation {
        /// The incarnation number of the database.
        found: u64,
        /// The incarnation number of the data directory.
        ours: u64,
    },
    /// The database is from a different history with the same incarnation number.
    OtherHistory { incarnation: u64 },
    /// The database is ahead of the log.
    BeyondLog {
        /// The database's position.
        found: LogIndex,
        /// The last index in the log.
        last: LogIndex,
    },
    /// The log has a different entry at the database's position.
    OtherTerm {
        /// The database's position.
        index: LogIndex,
        /// The term stored in the database.
        found: Term,
        /// The term in the log.
        log: Term,
    },
}

/// Decides what member `me` should do with the database it `found`. The checks are in order of
/// precedence.
pub fn decide(found: &DatabaseState, me: &Owner, log: &LogView<'_>) -> Decision {
    let (owner, position) = match found {
        DatabaseState::Empty => return Decision::Rebuild(RebuildReason::Empty),
        DatabaseState::Foreign(found) => {
            return Decision::Reject(RejectReason::Foreign {
                found: found.clone(),
            });
        }
        DatabaseState::UnknownSchema { owner: None, .. } => {
            return Decision::Wipe(WipeReason::UnknownSchema);
        }
        DatabaseState::UnknownSchema {
            owner: Some(owner), ..
        } => (owner, None),
        DatabaseState::At(position) => (&position.owner, Some(position)),
    };
    if let Some(rejection) = foreign_owner(owner, me) {
        return Decision::Reject(rejection);
    }
    if let Some(stop) = later_history(owner, me) {
        return Decision::Stop(stop);
    }
    match (position, wipe_reason(owner, me)) {
        (None, _) => Decision::Wipe(WipeReason::UnknownSchema),
        (Some(_), Some(reason)) => Decision::Wipe(reason),
        (Some(position), None) => compare_with_log(position, log),
    }
}

/// Compares the cluster first, because node ids are only meaningful within a cluster.
fn foreign_owner(found: &Owner, me: &Owner) -> Option<RejectReason> {
    if found.cluster_id != me.cluster_id {
        let (found, ours) = (found.cluster_id.to_string(), me.cluster_id.to_string());
        return Some(RejectReason::OtherCluster { found, ours });
    }
    (found.node != me.node).then_some(RejectReason::OtherNode {
        found: found.node.0,
        ours: me.node.0,
    })
}

/// Detects a later or divergent history, which means that this member's disk is stale. This takes
/// precedence over a directory mismatch.
fn later_history(found: &Owner, me: &Owner) -> Option<StopReason> {
    let (theirs, ours) = (found.incarnation, me.incarnation);
    if theirs.number > ours.number {
        let (found, ours) = (theirs.number, ours.number);
        return Some(StopReason::HigherIncarnation { found, ours });
    }
    (theirs.number == ours.number && theirs.nonce != ours.nonce).then_some(
        StopReason::OtherHistory {
            incarnation: ours.number,
        },
    )
}

fn wipe_reason(found: &Owner, me: &Owner) -> Option<WipeReason> {
    if found.incarnation.number < me.incarnation.number {
        return Some(WipeReason::LowerIncarnation);
    }
    (found.directory != me.directory).then_some(WipeReason::OtherDirectory)
}

/// Compares terms whenever the log still has the entry, even if the change sets are unavailable.
fn compare_with_log(position: &Position, log: &LogView<'_>) -> Decision {
    let (index, found) = (position.at.index, position.at.term);
    if index > log.last {
        return Decision::Stop(StopReason::BeyondLog {
            found: index,
            last: log.last,
        });
    }
    let behind = RebuildReason::BehindChanges {
        found: index,
        changes_after: log.changes_after,
    };
    match (log.term_at)(index) {
        Some(log) if log != found => Decision::Stop(StopReason::OtherTerm { index, found, log }),
        Some(_) if index >= log.changes_after => Decision::Resume { from: index.next() },
        Some(_) | None => Decision::Rebuild(behind),
    }
}

impl fmt::Display for WipeReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OtherDirectory => "it was written by this node with a previous data directory",
            Self::LowerIncarnation => "it was written by this node in an earlier incarnation",
            Self::UnknownSchema => "it is damaged, or its schema does not match this version",
        })
    }
}

impl fmt::Display for RejectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherCluster { found, ours } => {
                write!(
                    f,
                    "the database belongs to cluster {found}, but this node is in cluster {ours}"
                )
            }
            Self::OtherNode { found, ours } => {
                write!(
                    f,
                    "the database belongs to node {found}, but this is node {ours}"
                )
            }
            Self::Foreign { found } => write!(f, "unrecognised database: {found}"),
        }
    }
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HigherIncarnation { found, ours } => write!(
                f,
                "the data directory is stale: it is from incarnation {ours}, but the database is \
                 from incarnation {found}"
            ),
            Self::OtherHistory { incarnation } => write!(
                f,
                "the database and the data directory have different histories for incarnation \
                 {incarnation}. If this node was replaced after a split brain, empty its \
                 database (PostgreSQL: drop and recreate the node's schema; SQLite: delete the \
                 file) and restart it; see \"Resolve a split brain\" in docs/guides/recover.md"
            ),
            Self::BeyondLog { found, last } => write!(
                f,
                "the log has lost committed entries: the database is at index {found}, but the \
                 log ends at index {last}"
            ),
            Self::OtherTerm { index, found, log } => write!(
                f,
                "the log has lost committed entries: entry {index} has term {found} in the \
                 database, but term {log} in the log"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{ClusterId, DirectoryId, Incarnation, NodeId};

    use super::*;
    use crate::Checkpoint;

    const HISTORY: Incarnation = Incarnation {
        number: 3,
        nonce: 0xabc,
    };

    fn me() -> Owner {
        Owner {
            cluster_id: ClusterId::parse("ours").unwrap(),
            incarnation: HISTORY,
            node: NodeId(1),
            directory: DirectoryId::from_u128(1),
        }
    }

    /// Returns a database that belongs to `owner` and is at the given index and term.
    fn at(owner: Owner, index: u64, term: u64) -> DatabaseState {
        let at = Checkpoint {
            index: LogIndex(index),
            term: Term(term),
            ..Checkpoint::before_first()
        };
        DatabaseState::At(Position {
            owner,
            at,
            owner_epoch: 7,
        })
    }

    /// Decides against a log with start point (50, 1), entries 51 to 79 in term 1, and entries 80
    /// to 100 in term 2. The image was loaded from a snapshot at index 60.
    fn decided(found: &DatabaseState) -> Decision {
        let term_at = |index: LogIndex| match index.0 {
            50..80 => Some(Term(1)),
            80..=100 => Some(Term(2)),
            _ => None,
        };
        let log = LogView {
            changes_after: LogIndex(60),
            last: LogIndex(100),
            term_at: &term_at,
        };
        decide(found, &me(), &log)
    }

    fn resume(from: u64) -> Decision {
        Decision::Resume {
            from: LogIndex(from),
        }
    }

    fn behind(found: u64) -> Decision {
        let (found, changes_after) = (LogIndex(found), LogIndex(60));
        Decision::Rebuild(RebuildReason::BehindChanges {
            found,
            changes_after,
        })
    }

    #[test]
    fn database_is_rebuilt_only_if_it_is_too_old_to_catch_up() {
        let cases = [
            (100, 2, resume(101)),
            (80, 2, resume(81)),
            (79, 1, resume(80)),
            (60, 1, resume(61)),
            (59, 1, behind(59)),
            (50, 1, behind(50)),
            (49, 1, behind(49)),
            (0, 0, behind(0)),
        ];
        for (index, term, expected) in cases {
            assert_eq!(
                decided(&at(me(), index, term)),
                expected,
                "at ({index}, {term})"
            );
        }
    }

    #[test]
    fn member_stops_if_the_database_has_entries_that_the_log_lacks() {
        let beyond = StopReason::BeyondLog {
            found: LogIndex(101),
            last: LogIndex(100),
        };
        assert_eq!(decided(&at(me(), 101, 2)), Decision::Stop(beyond));
        // A term mismatch reveals lost entries even where the change sets are unavailable.
        for (index, found, log) in [(100, 1, 2), (80, 1, 2), (79, 2, 1), (55, 2, 1)] {
            let (found, log) = (Term(found), Term(log));
            let stop = StopReason::OtherTerm {
                index: LogIndex(index),
                found,
                log,
            };
            assert_eq!(decided(&at(me(), index, found.0)), Decision::Stop(stop));
        }
    }

    #[test]
    fn claimed_database_resumes_and_new_one_is_rebuilt_when_the_log_is_empty() {
        let term_at = |index: LogIndex| (index.0 == 0).then_some(Term(0));
        let (changes_after, last) = (LogIndex(0), LogIndex(0));
        let log = LogView {
            changes_after,
            last,
            term_at: &term_at,
        };
        assert_eq!(decide(&at(me(), 0, 0), &me(), &log), resume(1));
        let empty = Decision::Rebuild(RebuildReason::Empty);
        assert_eq!(decide(&DatabaseState::Empty, &me(), &log), empty);
    }

    /// The order is cluster, node, history, directory, and only then the log.
    #[test]
    fn identity_checks_follow_the_order_of_precedence() {
        let mut owner = me();
        let decision_for = |owner: &Owner| decided(&at(owner.clone(), 1_000, 9));
        owner.directory = DirectoryId::from_u128(2);
        assert_eq!(
            decision_for(&owner),
            Decision::Wipe(WipeReason::OtherDirectory)
        );
        owner.incarnation = Incarnation {
            number: 2,
            nonce: 0xabc,
        };
        assert_eq!(
            decision_for(&owner),
            Decision::Wipe(WipeReason::LowerIncarnation)
        );
        owner.incarnation = Incarnation {
            number: 3,
            nonce: 0xabd,
        };
        let other = StopReason::OtherHistory { incarnation: 3 };
        assert_eq!(decision_for(&owner), Decision::Stop(other));
        owner.incarnation = Incarnation {
            number: 4,
            nonce: 0xabc,
        };
        let higher = StopReason::HigherIncarnation { found: 4, ours: 3 };
        assert_eq!(decision_for(&owner), Decision::Stop(higher));
        owner.node = NodeId(2);
        let node = RejectReason::OtherNode { found: 2, ours: 1 };
        assert_eq!(decision_for(&owner), Decision::Reject(node));
        owner.cluster_id = ClusterId::parse("theirs").unwrap();
        let (found, ours) = ("theirs".to_owned(), "ours".to_owned());
        let cluster = RejectReason::OtherCluster { found, ours };
        assert_eq!(decision_for(&owner), Decision::Reject(cluster));
    }

    #[test]
    fn unknown_schema_is_wiped_unless_it_has_another_owner() {
        let unknown = |owner| DatabaseState::UnknownSchema {
            version: Some(99),
            owner,
        };
        let wipe = Decision::Wipe(WipeReason::UnknownSchema);
        assert_eq!(decided(&unknown(None)), wipe);
        assert_eq!(decided(&unknown(Some(me()))), wipe);
        let mut earlier = me();
        earlier.directory = DirectoryId::from_u128(2);
        assert_eq!(decided(&unknown(Some(earlier))), wipe);
        let mut neighbour = me();
        neighbour.node = NodeId(2);
        let reject = Decision::Reject(RejectReason::OtherNode { found: 2, ours: 1 });
        assert_eq!(decided(&unknown(Some(neighbour))), reject);
        let mut later = me();
        later.incarnation.number = 4;
        let stop = Decision::Stop(StopReason::HigherIncarnation { found: 4, ours: 3 });
        assert_eq!(decided(&unknown(Some(later))), stop);
    }

    #[test]
    fn foreign_table_is_rejected_and_named_in_the_error() {
        let found = DatabaseState::Foreign("table topics exists".to_owned());
        let Decision::Reject(rejection) = decided(&found) else {
            panic!("expected the database to be rejected")
        };
        let text = rejection.to_string();
        assert_eq!(text, "unrecognised database: table topics exists");
    }

    #[test]
    fn stop_reason_describes_both_the_database_and_the_log() {
        let stop = StopReason::OtherTerm {
            index: LogIndex(7),
            found: Term(2),
            log: Term(3),
        };
        assert_eq!(
            stop.to_string(),
            "the log has lost committed entries: entry 7 has term 2 in the database, but term 3 \
             in the log"
        );
        let beyond = StopReason::BeyondLog {
            found: LogIndex(9),
            last: LogIndex(5),
        };
        assert_eq!(
            beyond.to_string(),
            "the log has lost committed entries: the database is at index 9, but the log ends at \
             index 5"
        );
    }
}
