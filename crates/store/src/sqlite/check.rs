//! Finds the damage that a crash of the machine can leave. The writer does not sync, so the disk may have old and new pages.

use rusqlite::Connection;

use super::file::DatabaseFile;
use crate::Found;
use crate::sql::audit;

/// Reads the whole file. The error names the first finding.
///
/// A file that cannot be read for any reason counts as damaged: old pages in a new file can cause every kind of error.
pub(super) async fn check(connection: &mut Connection, found: &Found) -> Result<(), String> {
    check_pages(connection)?;
    if matches!(found, Found::At(_)) {
        check_rows(connection).await?;
    }
    Ok(())
}

fn check_pages(connection: &Connection) -> Result<(), String> {
    let answer = connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0));
    let answer: String = answer.map_err(|error| error.to_string())?;
    if answer != "ok" {
        return Err(answer.replace('\n', " "));
    }
    Ok(())
}

/// An old page can fit into a new tree. Then only the hash shows the old rows.
async fn check_rows(connection: &mut Connection) -> Result<(), String> {
    let audit = audit::<DatabaseFile>(connection).await;
    let audit = audit.map_err(|error| error.to_string())?;
    if audit.rows_hash? != audit.at.state_hash {
        return Err(format!(
            "the rows are not those of index {}",
            audit.at.index
        ));
    }
    Ok(())
}
