//! Inspects a database to determine its owner and schema version.

use sqlx::SqlSafeStr;
use sqlx::migrate::{Migration, MigrationType, Migrator};
use tracing::warn;

use super::row::{owner, position};
use super::{Dialect, SqlError, SqlRow};
use crate::{DatabaseState, SCHEMA_VERSION};

/// The table that records applied migrations.
pub(crate) const MIGRATIONS_TABLE: &str = "dmq_migrations";

/// Version 0 is not a migration, but records how PostgreSQL stores text.
const MIGRATIONS: &str =
    "SELECT version, checksum, success FROM dmq_migrations WHERE version <> 0 ORDER BY version";
/// Uses `*` because another schema version may have different columns.
const NODE_META: &str = "SELECT * FROM node_meta WHERE id = 1";

/// Reports what the database contains, without modifying it.
pub(crate) async fn inspect<D: Dialect>(
    connection: &mut D::Connection,
) -> Result<DatabaseState, SqlError> {
    let tables = D::tables(connection).await?;
    if tables.is_empty() {
        return Ok(DatabaseState::Empty);
    }
    if let Some((name, _)) = tables.iter().find(|(_, ours)| !ours) {
        return Ok(DatabaseState::Foreign(format!(
            "table {name} exists but was not created by DMQ Metadata"
        )));
    }
    let exists = |table: &str| tables.iter().any(|(name, _)| name == table);
    let known = if exists(MIGRATIONS_TABLE) {
        known_version::<D>(connection).await?
    } else {
        None
    };
    let owners = if exists("node_meta") {
        D::rows(connection, NODE_META, |row| Ok(read_owner(row, known))).await?
    } else {
        Vec::new()
    };
    let without_owner = if known.is_some() {
        DatabaseState::Empty
    } else {
        DatabaseState::UNREADABLE
    };
    Ok(owners.into_iter().next().unwrap_or(without_owner))
}

/// Classifies the `node_meta` row. `known` is the schema version, if the tables match this binary's
/// migrations.
fn read_owner(row: &impl SqlRow, known: Option<u32>) -> DatabaseState {
    let version = row.value::<i32>("schema_version").map(u32::try_from);
    let (Ok(owner), Ok(Ok(version))) = (owner(row), version) else {
        return DatabaseState::UNREADABLE;
    };
    match position(row) {
        Ok(position) if known == Some(version) => DatabaseState::At(position),
        _ => DatabaseState::UnknownSchema {
            version: Some(version),
            owner: Some(owner),
        },
    }
}

/// Returns the schema version, or `None` if a migration is unknown or failed, or if part of the
/// schema is missing.
async fn known_version<D: Dialect>(
    connection: &mut D::Connection,
) -> Result<Option<u32>, SqlError> {
    let read = |row: &D::Row<'_>| {
        let (number, checksum): (i64, Vec<u8>) = (row.value("version")?, row.value("checksum")?);
        Ok((number, checksum, row.value::<bool>("success")?))
    };
    let run = D::rows(connection, MIGRATIONS, read).await?;
    let migrations = migrations::<D>();
    let mut ours = migrations.iter();
    let mut is_ours = |(number, checksum, success): &(i64, Vec<u8>, bool)| {
        let same = |ours: &Migration| ours.version == *number && *ours.checksum == **checksum;
        ours.next().is_some_and(same) && *success
    };
    if !run.iter().all(&mut is_ours) {
        return Ok(None);
    }
    let version = u32::try_from(run.len()).unwrap_or(u32::MAX);
    if version == SCHEMA_VERSION {
        let missing = D::missing(connection).await?;
        if !missing.is_empty() {
            warn!(?missing, "the database schema is incomplete");
            return Ok(None);
        }
    }
    Ok((version > 0).then_some(version))
}

/// Returns the migrations embedded in this binary.
pub(super) fn migrations<D: Dialect>() -> Migrator {
    let migration = |(number, (description, sql)): (i64, &(&'static str, &'static str))| {
        let (description, kind) = ((*description).into(), MigrationType::Simple);
        Migration::new(number, description, kind, sql.into_sql_str(), false)
    };
    let migrations = (1..).zip(D::MIGRATIONS).map(migration);
    let mut migrator = Migrator::with_migrations(migrations.collect());
    migrator.dangerous_set_table_name(MIGRATIONS_TABLE);
    // The only unknown version that `known_version` lets through is 0.
    migrator.set_ignore_missing(true);
    migrator
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Even editing a comment changes the checksum, so databases from earlier releases would no
    /// longer be recognised and would be wiped.
    #[test]
    fn released_migrations_are_unchanged() {
        let checksum = |sql: &'static str| {
            let (name, kind) = ("projection".into(), MigrationType::Simple);
            hex::encode(Migration::new(1, name, kind, sql.into_sql_str(), false).checksum)
        };
        assert_eq!(
            checksum(include_str!("../../migrations/sqlite/0001_projection.sql")),
            "b68a8b294ecb6edaaaab7e9c724eb40e247376ff013ca98d15aef848f17c05a5313f3a0e89b962de32b99600789c6c66"
        );
        assert_eq!(
            checksum(include_str!(
                "../../migrations/postgres/0001_projection.sql"
            )),
            "1b501d53fc514f3f2ae449d110ea301e0748152c03cf8328a92ae90e8c3ab04844c3328a24c1259c22a466a30efa3900"
        );
        assert_eq!(
            checksum(include_str!("../../migrations/sqlite/0002_controller.sql")),
            "e820fe0a9cee1d7736fd6aa330bddf1bb587b6ce8308e4e5da3e846f9f83e307c33d44738b33f848e1d52db2343c506d"
        );
        assert_eq!(
            checksum(include_str!(
                "../../migrations/postgres/0002_controller.sql"
            )),
            "c88d76d0070d4bde077049f6fa59e8b465ed3b7f2e629e5641b7c47ad82b45a818b5ebcb5aa5db4071f9d8921883deb2"
        );
        assert_eq!(
            checksum(include_str!(
                "../../migrations/sqlite/0003_eligible_replicas.sql"
            )),
            "614aa2f8d689fe1357c439c5ad661f21eebdb715282daa17f0484a52c9e8fb3741c1902ba1d16dd8b0f6999e18acf586"
        );
        assert_eq!(
            checksum(include_str!(
                "../../migrations/postgres/0003_eligible_replicas.sql"
            )),
            "05e8f97f257a0b15dffddbcae7c234bd9002de644fa593cb64efaf240af867403c79157445d35d4822dcc204510d9c07"
        );
        assert_eq!(
            checksum(include_str!("../../migrations/sqlite/0004_events.sql")),
            "22d6a79679a2c03f2dd8b31c4a945a47b5af2179205934002c194584bcf7788263dfc08ef5af6415995e5c8a9a61602f"
        );
        assert_eq!(
            checksum(include_str!("../../migrations/postgres/0004_events.sql")),
            "f469aadb24e1c583e7b6d0f195904ae127c4c8ad31a050e336d5f6d07a2bc9486e0c3db0aeb6f84a9b6130c7c1854177"
        );
        assert_eq!(
            checksum(include_str!(
                "../../migrations/sqlite/0005_isr_departures.sql"
            )),
            "d556b748a79d1d52e29a989a6ba67e38689433572e22796b18cc63b64b38c5028449956836d5d9dc9863baee083a0e73"
        );
        assert_eq!(
            checksum(include_str!(
                "../../migrations/postgres/0005_isr_departures.sql"
            )),
            "cf9689b6c3131ea684ce0d11608f38b180377a5a7789bdabaf9eac992b122e87293e27a723de8738ef21f66e683b7c31"
        );
    }
}
