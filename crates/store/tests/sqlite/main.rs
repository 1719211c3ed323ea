//! Conformance tests and file-level failure tests for the SQLite store.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "tests may panic and print"
)]

mod crash;
mod manual;

use async_trait::async_trait;
use dmq_store::conformance::history::{History, owner};
use dmq_store::conformance::{
    Backend, SqlBackend, Tamper, assert_at, bring_to, position, prepare_with,
};
use dmq_store::{
    DatabaseState, PrepareOutcome, RejectReason, SCHEMA_VERSION, SqliteStore, StateStore,
    StoreError,
};
use rusqlite::{Connection, OpenFlags};
use tempfile::TempDir;

struct Sqlite(TempDir);

impl Sqlite {
    fn new() -> Self {
        Self(TempDir::with_prefix("dmq-sqlite-").unwrap())
    }

    fn path(&self) -> std::path::PathBuf {
        self.0.path().join("metadata.db")
    }

    fn sql(&self, sql: &str) {
        let connection = Connection::open(self.path()).unwrap();
        connection.execute_batch(sql).unwrap();
    }

    fn number(&self, sql: &str) -> i64 {
        number(&Connection::open(self.path()).unwrap(), sql)
    }
}

fn number(connection: &Connection, sql: &str) -> i64 {
    connection.query_row(sql, [], |row| row.get(0)).unwrap()
}

#[async_trait]
impl Backend for Sqlite {
    fn open(&self) -> Box<dyn StateStore> {
        Box::new(SqliteStore::new(self.path()))
    }

    async fn tamper(&self, tamper: Tamper) {
        self.sql(tamper.sql());
    }
}

#[async_trait]
impl SqlBackend for Sqlite {
    async fn query_number(&self, sql: &'static str) -> i64 {
        self.number(sql)
    }
}

dmq_store::conformance_tests!(async { Some(Sqlite::new()) });
dmq_store::sql_conformance_tests!(async { Some(Sqlite::new()) });

/// Asserts that `prepare` requests a rebuild, then rebuilds to the end of `history`.
async fn assert_rebuilt(sqlite: &Sqlite, history: &History) {
    let mut store = sqlite.open();
    assert_eq!(
        prepare_with(&mut *store, history, 0).await.unwrap(),
        PrepareOutcome::Rebuild
    );
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await
        .unwrap();
    assert_at(sqlite, history, history.last().0).await.unwrap();
}

#[tokio::test]
async fn unknown_schema_version_is_dropped_and_rebuilt() {
    let sqlite = Sqlite::new();
    let history = History::new(50, 60);
    bring_to(&mut *sqlite.open(), &history, 60).await.unwrap();
    sqlite.sql("UPDATE node_meta SET schema_version = 99; CREATE TABLE of_the_future (x)");
    let found = sqlite.open().position().await.unwrap();
    let expected = DatabaseState::UnknownSchema {
        version: Some(99),
        owner: Some(owner()),
    };
    assert_eq!(found, expected);
    assert_rebuilt(&sqlite, &history).await;
    let version = sqlite.number("SELECT schema_version FROM node_meta");
    assert_eq!(version, i64::from(SCHEMA_VERSION));
    let left = sqlite.number("SELECT count(*) FROM sqlite_schema WHERE name = 'of_the_future'");
    assert_eq!(left, 0);
}

#[tokio::test]
async fn unknown_schema_of_another_cluster_is_rejected() {
    let sqlite = Sqlite::new();
    let history = History::new(51, 60);
    bring_to(&mut *sqlite.open(), &history, 60).await.unwrap();
    sqlite.sql("UPDATE node_meta SET schema_version = 99, cluster_id = 'another'");
    let prepared = prepare_with(&mut *sqlite.open(), &history, 0)
        .await
        .unwrap();
    assert!(
        matches!(
            prepared,
            PrepareOutcome::Rejected(RejectReason::OtherCluster { .. })
        ),
        "{prepared:?}"
    );
    assert_eq!(sqlite.number("SELECT schema_version FROM node_meta"), 99);
}

#[tokio::test]
async fn migration_checksum_mismatch_causes_a_rebuild() {
    let sqlite = Sqlite::new();
    let history = History::new(52, 60);
    bring_to(&mut *sqlite.open(), &history, 60).await.unwrap();
    sqlite.sql("UPDATE dmq_migrations SET checksum = x'00'");
    assert_rebuilt(&sqlite, &history).await;
}

#[tokio::test]
async fn dropped_table_is_recreated() {
    let sqlite = Sqlite::new();
    let history = History::new(53, 60);
    let mut store = sqlite.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    sqlite.sql("DROP TABLE partitions");
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(applied, Err(StoreError::Unavailable(_))),
        "{applied:?}"
    );
    drop(store);
    assert_rebuilt(&sqlite, &history).await;
}

#[tokio::test]
async fn foreign_database_is_rejected_and_untouched() {
    let sqlite = Sqlite::new();
    let history = History::new(54, 10);
    sqlite.sql("CREATE TABLE holidays (day TEXT); INSERT INTO holidays VALUES ('monday')");
    let before = std::fs::read(sqlite.path()).unwrap();
    let mut store = sqlite.open();
    let prepared = prepare_with(&mut *store, &history, 0).await.unwrap();
    assert!(
        matches!(
            prepared,
            PrepareOutcome::Rejected(RejectReason::Foreign { .. })
        ),
        "{prepared:?}"
    );
    assert!(matches!(
        store.claim(&owner()).await,
        Err(StoreError::Invalid(_))
    ));
    assert!(matches!(
        store.wipe(&owner()).await,
        Err(StoreError::Invalid(_))
    ));
    assert_eq!(std::fs::read(sqlite.path()).unwrap(), before);
}

#[tokio::test]
async fn non_sqlite_file_is_rejected_and_untouched() {
    let sqlite = Sqlite::new();
    let history = History::new(55, 10);
    let text = "not a database\n".repeat(1000);
    std::fs::write(sqlite.path(), &text).unwrap();
    let prepared = prepare_with(&mut *sqlite.open(), &history, 0)
        .await
        .unwrap();
    assert!(
        matches!(
            prepared,
            PrepareOutcome::Rejected(RejectReason::Foreign { .. })
        ),
        "{prepared:?}"
    );
    assert_eq!(std::fs::read_to_string(sqlite.path()).unwrap(), text);
}

#[tokio::test]
async fn corrupt_header_error_names_the_file_and_the_fix() {
    let sqlite = Sqlite::new();
    let history = History::new(56, 300);
    bring_to(&mut *sqlite.open(), &history, 200).await.unwrap();
    let mut bytes = std::fs::read(sqlite.path()).unwrap();
    bytes[..100].fill(0);
    std::fs::write(sqlite.path(), bytes).unwrap();
    let prepared = prepare_with(&mut *sqlite.open(), &history, 0).await;
    let Ok(PrepareOutcome::Rejected(rejection)) = prepared else {
        panic!("{prepared:?}");
    };
    let text = rejection.to_string();
    assert!(text.contains(sqlite.path().to_str().unwrap()), "{text}");
    assert!(text.contains("remove the file and restart"), "{text}");
    std::fs::remove_file(sqlite.path()).unwrap();
    bring_to(&mut *sqlite.open(), &history, 200).await.unwrap();
    assert_at(&sqlite, &history, 200).await.unwrap();
}

#[tokio::test]
async fn corrupt_file_with_our_header_is_rebuilt() {
    let sqlite = Sqlite::new();
    let history = History::new(56, 300);
    bring_to(&mut *sqlite.open(), &history, 200).await.unwrap();
    let mut bytes = std::fs::read(sqlite.path()).unwrap();
    // Keep the header and overwrite everything else, including the schema table.
    bytes[100..].fill(0xa5);
    std::fs::write(sqlite.path(), bytes).unwrap();
    assert_rebuilt(&sqlite, &history).await;
}

#[tokio::test]
async fn deleted_file_is_detected_and_rebuilt() {
    let sqlite = Sqlite::new();
    let history = History::new(57, 60);
    let mut store = sqlite.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    for entry in std::fs::read_dir(sqlite.0.path()).unwrap() {
        std::fs::remove_file(entry.unwrap().path()).unwrap();
    }
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(applied, Err(StoreError::Unavailable(_))),
        "{applied:?}"
    );
    assert_eq!(
        prepare_with(&mut *store, &history, 30).await.unwrap(),
        PrepareOutcome::Rebuild
    );
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await
        .unwrap();
    assert_at(&sqlite, &history, 60).await.unwrap();
}

#[tokio::test]
async fn file_replaced_by_another_cluster_is_rejected() {
    let (sqlite, other) = (Sqlite::new(), Sqlite::new());
    let history = History::new(58, 60);
    bring_to(&mut *other.open(), &history, 20).await.unwrap();
    other.tamper(Tamper::OtherCluster).await;
    let mut store = sqlite.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    for companion in ["db-wal", "db-shm"] {
        std::fs::remove_file(sqlite.path().with_extension(companion)).unwrap();
    }
    std::fs::rename(other.path(), sqlite.path()).unwrap();
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(applied, Err(StoreError::Unavailable(_))),
        "{applied:?}"
    );
    let prepared = prepare_with(&mut *store, &history, 0).await.unwrap();
    assert!(
        matches!(
            prepared,
            PrepareOutcome::Rejected(RejectReason::OtherCluster { .. })
        ),
        "{prepared:?}"
    );
}

#[tokio::test]
async fn emptied_tables_are_rebuilt() {
    let sqlite = Sqlite::new();
    let history = History::new(59, 60);
    let mut store = sqlite.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    sqlite.sql("DELETE FROM node_meta; DELETE FROM partitions; DELETE FROM topics");
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(applied, Err(StoreError::Unavailable(_))),
        "{applied:?}"
    );
    assert_eq!(
        prepare_with(&mut *store, &history, 0).await.unwrap(),
        PrepareOutcome::Rebuild
    );
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await
        .unwrap();
    assert_at(&sqlite, &history, 60).await.unwrap();
}

#[tokio::test]
async fn file_restored_from_backup_is_caught_up_or_rebuilt() {
    let sqlite = Sqlite::new();
    let history = History::new(60, 90);
    bring_to(&mut *sqlite.open(), &history, 30).await.unwrap();
    let backup = std::fs::read(sqlite.path()).unwrap();
    let mut store = sqlite.open();
    bring_to(&mut *store, &history, 60).await.unwrap();
    drop(store);
    std::fs::write(sqlite.path(), backup).unwrap();
    let mut store = sqlite.open();
    assert_eq!(
        prepare_with(&mut *store, &history, 60).await.unwrap(),
        PrepareOutcome::Rebuild
    );
    drop(store);
    bring_to(&mut *sqlite.open(), &history, 90).await.unwrap();
    assert_at(&sqlite, &history, 90).await.unwrap();
}

/// With the lock file deleted, only the owner epoch keeps two writers apart.
#[tokio::test]
async fn second_writer_fences_the_first_if_the_lock_file_is_deleted() {
    let sqlite = Sqlite::new();
    let history = History::new(61, 60);
    let mut first = sqlite.open();
    bring_to(&mut *first, &history, 20).await.unwrap();
    std::fs::remove_file(sqlite.0.path().join("metadata.db.lock")).unwrap();
    let mut second = sqlite.open();
    bring_to(&mut *second, &history, 40).await.unwrap();
    let applied = first.apply(&history.batch(21, 60)).await;
    assert!(matches!(applied, Err(StoreError::Fenced(_))), "{applied:?}");
    second.apply(&history.batch(41, 60)).await.unwrap();
    assert_at(&sqlite, &history, 60).await.unwrap();
}

#[tokio::test]
async fn reader_sees_a_snapshot_and_does_not_block_writes() {
    let sqlite = Sqlite::new();
    let history = History::new(62, 300);
    let mut store = sqlite.open();
    bring_to(&mut *store, &history, 100).await.unwrap();
    let reader = OpenFlags::SQLITE_OPEN_READ_ONLY;
    let reader = Connection::open_with_flags(sqlite.path(), reader).unwrap();
    let count =
        "SELECT (SELECT count(*) FROM partitions) * 1000000 + last_applied_index FROM node_meta";
    reader.execute_batch("BEGIN").unwrap();
    let before = number(&reader, count);
    store.apply(&history.batch(101, 200)).await.unwrap();
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await
        .unwrap();
    let after = number(&reader, count);
    assert_eq!((before, before % 1_000_000), (after, 100));
    assert_eq!(position(&sqlite).await.unwrap().at.index.0, 300);
}

/// A column missing from `columns.txt` could be dropped without being detected.
#[tokio::test]
async fn expected_column_list_is_complete() {
    let sqlite = Sqlite::new();
    bring_to(&mut *sqlite.open(), &History::new(64, 10), 10)
        .await
        .unwrap();
    let made = "
        SELECT count(*) FROM sqlite_schema t, pragma_table_xinfo(t.name) c
        WHERE t.name <> 'dmq_migrations' AND (t.type = 'table' OR t.type = 'view' AND c.cid = 0)";
    let listed = include_str!("../../migrations/sqlite/columns.txt").lines();
    assert_eq!(sqlite.number(made), i64::try_from(listed.count()).unwrap());
}
