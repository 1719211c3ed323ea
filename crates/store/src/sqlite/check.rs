//! Detects corruption after a power loss or OS crash. The writer does not sync, so the file may
//! contain a mix of old and new pages.

use rusqlite::Connection;

use super::file::DatabaseFile;
use crate::DatabaseState;
use crate::sql::audit;

/// Verifies the whole file and returns the first problem found.
///
/// Any read failure counts as corruption, because stale pages can cause every kind of error.
pub(super) async fn check(
    connection: &mut Connection,
    found: &DatabaseState,
) -> Result<(), String> {
    check_pages(connection)?;
    if matches!(found, DatabaseState::At(_)) {
        check_rows(connection).await?;
    }
    Ok(())
}

fn check_pages(connection: &Connection) -> Result<(), String> {
    let report = connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0));
    let report: String = report.map_err(|error| error.to_string())?;
    if report != "ok" {
        return Err(report.replace('\n', " "));
    }
    Ok(())
}

/// Verifies the state hash. A stale page can pass the integrity check, and only the hash reveals
/// its outdated rows.
async fn check_rows(connection: &mut Connection) -> Result<(), String> {
    let audit = audit::<DatabaseFile>(connection).await;
    let audit = audit.map_err(|error| error.to_string())?;
    if audit.rows_hash? != audit.at.state_hash {
        return Err(format!("state hash mismatch at index {}", audit.at.index));
    }
    Ok(())
}
