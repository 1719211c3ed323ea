//! What an error of either database means for the store.

use std::fmt;

use crate::StoreError;

/// Why a statement failed, or a value could not be read.
#[derive(Debug, thiserror::Error)]
pub enum SqlError {
    /// The database refused a value or a row, so that the same batch would fail again. A refused statement does not
    /// count: then the schema or the rights were changed, and the next look at the database says so.
    #[error("{0}")]
    Refused(String),
    /// A value is no valid metadata: names column, value and rule.
    #[error("{0}")]
    Invalid(String),
    /// The content of the file is broken.
    #[error("{0}")]
    Corrupt(String),
    /// The commit failed, and may have taken effect all the same.
    #[error("{0}")]
    CommitUnknown(String),
    /// Any other reason.
    #[error("{0}")]
    Unavailable(String),
}

impl SqlError {
    /// The value of a column breaks a rule.
    pub(crate) fn invalid(column: &str, value: impl fmt::Display, rule: impl fmt::Display) -> Self {
        Self::Invalid(format!("{column} is '{value}': {rule}"))
    }
}

impl From<SqlError> for StoreError {
    fn from(error: SqlError) -> Self {
        match error {
            SqlError::CommitUnknown(text) => Self::CommitUnknown(text),
            error => Self::Unavailable(error.to_string()),
        }
    }
}
