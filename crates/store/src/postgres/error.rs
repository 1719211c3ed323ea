//! What PostgreSQL's errors mean for the store.

use sqlx::postgres::{PgDatabaseError, PgSeverity};

use crate::StoreError;
use crate::sql::SqlError;

/// `invalid_catalog_name`: the database does not exist.
pub(super) const NO_SUCH_DATABASE: &str = "3D000";
/// `duplicate_database`, and `unique_violation` if two sessions create the database at once.
pub(super) const DATABASE_EXISTS: [&str; 2] = ["42P04", "23505"];
/// A prepared statement of another client exists, or one of ours is gone: another client used the server's session.
const SESSION_SHARED: [&str; 2] = ["42P05", "26000"];
/// Classes of errors about values and constraints
/// (<https://www.postgresql.org/docs/current/errcodes-appendix.html>).
const ROW_REFUSED: [&str; 3] = ["21", "22", "23"];

impl From<sqlx::Error> for SqlError {
    /// With advice if a connection pooler caused the error. A value of another type than expected is no valid metadata.
    fn from(error: sqlx::Error) -> Self {
        let text = error.to_string();
        if matches!(error, sqlx::Error::ColumnDecode { .. }) {
            return Self::Invalid(text);
        }
        let state = sql_state(&error).unwrap_or_default();
        if ROW_REFUSED.iter().any(|class| state.starts_with(class)) {
            Self::Refused(text)
        } else if SESSION_SHARED.contains(&state.as_str()) {
            let advice = "a connection pooler must give each client a session of its own (PgBouncer: pool_mode = session)";
            Self::Unavailable(format!("{text}; {advice}"))
        } else {
            Self::Unavailable(text)
        }
    }
}

/// The error of a database that cannot be used now.
pub(super) fn unavailable(error: sqlx::Error) -> StoreError {
    SqlError::from(error).into()
}

/// The error of a statement that commits by itself. Severity `ERROR` means that nothing was written. After any other
/// failure the outcome is unknown.
pub(super) fn of_commit(error: sqlx::Error) -> SqlError {
    let answer = error.as_database_error();
    let answer = answer.and_then(|answer| answer.try_downcast_ref::<PgDatabaseError>());
    if answer.is_some_and(|answer| answer.severity() == PgSeverity::Error) {
        return error.into();
    }
    SqlError::CommitUnknown(error.to_string())
}

/// The five characters of SQLSTATE, if the server answered at all.
pub(super) fn sql_state(error: &sqlx::Error) -> Option<String> {
    Some(error.as_database_error()?.code()?.into_owned())
}
