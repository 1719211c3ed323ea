//! Errors as instructions: each variant says what the projector has to do next.

use dmq_metadata::LogIndex;

/// Why a store did not do its work. The caller decides by the variant; the text is for people.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The database cannot be used now. Wait with back-off, then call [`prepare`](crate::prepare)
    /// again.
    #[error("the database is unavailable: {0}")]
    Unavailable(String),
    /// The connection broke during the commit: the batch may be in the database or not.
    /// Call [`prepare`](crate::prepare) again; the position says which.
    #[error("the outcome of the commit is unknown: {0}")]
    CommitUnknown(String),
    /// Another owner writes this database now. Stop the projector; never try again.
    #[error("this writer was fenced off: {0}")]
    Fenced(String),
    /// The batch does not begin right after the position. Stop the projector: changes would be lost.
    #[error(
        "the batch begins at index {first}, but the projection stands at {position}: \
         a batch must begin right after the position"
    )]
    Gap {
        /// Where the projection stands.
        position: LogIndex,
        /// Where the refused batch begins.
        first: LogIndex,
    },
    /// The database refused a row that the image holds: a bug. Stop the projector with an alarm;
    /// never skip.
    #[error("the database refused a row: {0}")]
    Poison(String),
    /// The URL is wrong, or the calls came in the wrong order. Waiting does not help.
    #[error("{0}")]
    Invalid(String),
}

impl StoreError {
    /// Whether to call [`prepare`](crate::prepare) again after a pause; otherwise the projector
    /// stops.
    pub const fn retryable(&self) -> bool {
        match self {
            Self::Unavailable(_) | Self::CommitUnknown(_) => true,
            Self::Fenced(_) | Self::Gap { .. } | Self::Poison(_) | Self::Invalid(_) => false,
        }
    }
}
