//! Simulates power loss. The writer does not sync, so the disk can end up with a mix of current and
//! stale pages.

use std::fs;

use dmq_ids::Rng;
use dmq_metadata::LogIndex;
use dmq_store::conformance::history::History;
use dmq_store::conformance::{Backend, Tamper, assert_at, bring_to, prepare_with};
use dmq_store::{DatabaseState, PrepareOutcome, RejectReason, StateStore, StopReason, StoreError};

use crate::Sqlite;

const PAGE: usize = 4096;
/// The log indexes at which the test copies the database files.
const STAGES: [u64; 4] = [0, 200, 400, 600];

/// A copy of the database files at one point in time.
struct Files {
    /// The main file, after a full checkpoint.
    database: Vec<u8>,
    /// The WAL, before it was checkpointed.
    wal: Vec<u8>,
}

#[tokio::test]
async fn store_recovers_from_any_mix_of_old_and_new_pages() {
    let history = History::new(70, 620);
    let stages = stages(&history).await;
    let (mut kept, mut rebuilt) = (0, 0);
    for seed in 0..120 {
        println!("seed {seed}");
        let sqlite = Sqlite::new();
        let left = after_a_crash(&stages, &mut Rng::new(seed));
        fs::write(sqlite.path(), left.database).unwrap();
        fs::write(sqlite.path().with_extension("db-wal"), left.wal).unwrap();
        let mut store = sqlite.open();
        let found = store.position().await.unwrap();
        assert!(matches!(found, DatabaseState::At(_)), "{found:?}");
        match prepare_twice(&mut *store, &history).await {
            PrepareOutcome::Resume { .. } => kept += 1,
            PrepareOutcome::Rebuild => rebuilt += 1,
            other => panic!("{other:?}"),
        }
        bring_to(&mut *store, &history, 620).await.unwrap();
        assert_at(&sqlite, &history, 620).await.unwrap();
        assert_eq!(sqlite.number(INTEGRITY_ERRORS), 0);
    }
    assert!(
        kept >= 5 && rebuilt >= 5,
        "{kept} resumed, {rebuilt} rebuilt"
    );
}

const INTEGRITY_ERRORS: &str =
    "SELECT count(*) FROM pragma_integrity_check WHERE integrity_check <> 'ok'";

#[tokio::test]
async fn state_hash_mismatch_is_reported_and_causes_a_rebuild() {
    let (sqlite, history) = edited().await;
    let mut store = sqlite.open();
    let error = prepare_with(&mut *store, &history, 0).await.unwrap_err();
    let finding = "is damaged and will be rebuilt: state hash mismatch at index 100";
    assert!(error.retryable(), "{error:?}");
    assert!(error.to_string().contains(finding), "{error}");
    bring_to(&mut *store, &history, 100).await.unwrap();
    assert_at(&sqlite, &history, 100).await.unwrap();
}

/// Below feature level 4, the image has no cluster properties.
#[tokio::test]
async fn row_that_needs_a_higher_feature_level_is_reported_as_damage() {
    let (sqlite, history) = (Sqlite::new(), History::new(74, 0));
    bring_to(&mut *sqlite.open(), &history, 0).await.unwrap();
    sqlite.sql(
        "INSERT INTO cluster_properties VALUES ('brokers/default', 'min.insync.replicas', '2')",
    );
    let prepared = prepare_with(&mut *sqlite.open(), &history, 0).await;
    assert!(prepared.unwrap_err().to_string().contains("is damaged"));
}

/// The state hash does not cover the index on topic names.
#[tokio::test]
async fn stale_index_page_causes_a_rebuild() {
    let (sqlite, history) = (Sqlite::new(), History::new(71, 100));
    bring_to(&mut *sqlite.open(), &history, 0).await.unwrap();
    let old = fs::read(sqlite.path()).unwrap();
    bring_to(&mut *sqlite.open(), &history, 100).await.unwrap();
    let root =
        "SELECT rootpage - 1 FROM sqlite_schema WHERE type = 'index' AND tbl_name = 'topics'";
    let start = usize::try_from(sqlite.number(root)).unwrap() * PAGE;
    let mut bytes = fs::read(sqlite.path()).unwrap();
    bytes[start..][..PAGE].copy_from_slice(&old[start..][..PAGE]);
    fs::write(sqlite.path(), bytes).unwrap();
    let prepared = prepare_twice(&mut *sqlite.open(), &history).await;
    assert_eq!(prepared, PrepareOutcome::Rebuild);
    assert_eq!(sqlite.number(INTEGRITY_ERRORS), 0);
}

#[tokio::test]
async fn lost_log_entries_are_detected_even_if_the_database_is_corrupt() {
    let (sqlite, _) = edited().await;
    cut_last_page(&sqlite);
    let prepared = prepare_twice(&mut *sqlite.open(), &History::new(72, 99)).await;
    let (found, last) = (LogIndex(100), LogIndex(99));
    assert_eq!(
        prepared,
        PrepareOutcome::Stop(StopReason::BeyondLog { found, last })
    );
}

#[tokio::test]
async fn corrupt_file_of_another_cluster_is_rejected() {
    let (sqlite, history) = edited().await;
    sqlite.tamper(Tamper::OtherCluster).await;
    cut_last_page(&sqlite);
    let prepared = prepare_twice(&mut *sqlite.open(), &history).await;
    assert!(
        matches!(
            prepared,
            PrepareOutcome::Rejected(RejectReason::OtherCluster { .. })
        ),
        "{prepared:?}"
    );
}

/// A corrupt file without the id would be mistaken for another application's file.
#[tokio::test]
async fn application_id_is_flushed_before_the_first_row() {
    let sqlite = Sqlite::new();
    let mut store = sqlite.open();
    prepare_with(&mut *store, &History::new(73, 0), 0)
        .await
        .unwrap();
    assert_eq!(fs::read(sqlite.path()).unwrap()[68..72], *b"DMQM");
}

/// Returns a database at entry 100 whose pages are intact but whose rows are wrong.
async fn edited() -> (Sqlite, History) {
    let (sqlite, history) = (Sqlite::new(), History::new(72, 100));
    bring_to(&mut *sqlite.open(), &history, 100).await.unwrap();
    sqlite.tamper(Tamper::EditRow).await;
    (sqlite, history)
}

/// Simulates a crash in which the header reached the disk but the new last page did not.
fn cut_last_page(sqlite: &Sqlite) {
    sqlite.sql("CREATE TABLE last_page (x)");
    let bytes = fs::read(sqlite.path()).unwrap();
    fs::write(sqlite.path(), &bytes[..bytes.len() - PAGE]).unwrap();
}

/// Retries `prepare` once after an error, as the projector would.
async fn prepare_twice(store: &mut dyn StateStore, history: &History) -> PrepareOutcome {
    match prepare_with(store, history, 0).await {
        Err(StoreError::Unavailable(_)) => prepare_with(store, history, 0).await.unwrap(),
        prepared => prepared.unwrap(),
    }
}

async fn stages(history: &History) -> Vec<Files> {
    let sqlite = Sqlite::new();
    let (mut stages, mut next) = (Vec::new(), 1);
    for last in STAGES {
        let mut store = sqlite.open();
        bring_to(&mut *store, history, next - 1).await.unwrap();
        for first in (next..last).step_by(20) {
            let batch = history.batch(first, first + 19);
            store.apply(&batch).await.unwrap();
        }
        let wal = fs::read(sqlite.path().with_extension("db-wal")).unwrap();
        drop(store);
        let database = fs::read(sqlite.path()).unwrap();
        stages.push(Files { database, wal });
        next = last + 1;
    }
    stages
}

/// Combines one stage's database with some pages from another stage and a prefix of any stage's
/// WAL. Pages that were never written are zeroed.
fn after_a_crash(stages: &[Files], random: &mut Rng) -> Files {
    let mut below = |end: usize| usize::try_from(random.next_u64() % end as u64).unwrap();
    let mut database = stages[below(stages.len())].database.clone();
    let other = &stages[below(stages.len())].database;
    let pages = database.len() / PAGE;
    for _ in 0..[0, 1, 2, pages][below(4)] {
        let start = below(pages) * PAGE;
        let page = other.get(start..start + PAGE).unwrap_or(&[0; PAGE]);
        database[start..][..PAGE].copy_from_slice(page);
    }
    let wal = &stages[below(stages.len())].wal;
    let length = [0, below(wal.len())][below(2)];
    let wal = wal[..length].to_vec();
    Files { database, wal }
}
