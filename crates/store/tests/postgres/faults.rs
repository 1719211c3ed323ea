//! Failure tests against a real PostgreSQL server, which is killed, restarted, wiped, replaced,
//! locked or taken over.

use std::sync::Arc;

use dmq_metadata::{DirectoryId, LogIndex};
use dmq_store::conformance::history::{History, owner};
use dmq_store::conformance::{Backend, Tamper, assert_at, bring_to, position, prepare_with};
use dmq_store::{
    Credentials, DatabaseState, PostgresStore, PrepareOutcome, RejectReason, SCHEMA_VERSION,
    StateStore, StoreError,
};
use tokio::io::AsyncReadExt;
use tokio::sync::watch;

use crate::server::{Postgres, backend, dedicated_server};

/// Returns a database on the shared server, or skips the test.
macro_rules! database {
    () => {
        match backend().await {
            Some(database) => database,
            None => return,
        }
    };
}

/// Starts a dedicated server, or skips the test.
macro_rules! server {
    () => {
        match dedicated_server().await {
            Some(server) => server,
            None => return,
        }
    };
}

/// Retries `prepare` until it succeeds.
async fn prepare_with_retry(store: &mut dyn StateStore, history: &History) -> PrepareOutcome {
    loop {
        match prepare_with(store, history, 0).await {
            Ok(prepared) => return prepared,
            Err(error) => assert!(error.retryable(), "{error}"),
        }
        tokio::task::yield_now().await;
    }
}

/// Asserts that `prepare` requests a rebuild, then rebuilds to the end of `history`.
async fn assert_rebuilt(database: &Postgres, store: &mut dyn StateStore, history: &History) {
    assert_eq!(
        prepare_with_retry(store, history).await,
        PrepareOutcome::Rebuild
    );
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await
        .unwrap();
    assert_at(database, history, history.last().0)
        .await
        .unwrap();
}

/// Applies `history` one entry at a time, reconnecting as needed and publishing its progress.
/// Returns the number of interrupted batches.
async fn project_to_the_end(
    database: &Postgres,
    history: &History,
    progress: &watch::Sender<u64>,
) -> u32 {
    let mut breaks = 0;
    let mut store = database.open();
    'connection: loop {
        let mut from = match prepare_with_retry(&mut *store, history).await {
            PrepareOutcome::Resume { from } => from.0,
            PrepareOutcome::Rebuild => {
                bring_to(&mut *store, history, 0).await.unwrap_or_default();
                continue;
            }
            other => panic!("{other:?}"),
        };
        // The server may have lost its latest transactions, but never part of one.
        assert!(
            from <= *progress.borrow() + 2,
            "the database contains entries that were never sent"
        );
        while from <= history.last().0 {
            match store.apply(&history.batch(from, from)).await {
                Ok(()) => progress.send_replace(from),
                Err(error) if error.retryable() => {
                    breaks += 1;
                    continue 'connection;
                }
                Err(error) => panic!("{error}"),
            };
            from += 1;
        }
        return breaks;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn server_crash_neither_loses_nor_duplicates_batches() {
    let mut server = server!();
    let database = Arc::new(Postgres {
        url: server.url("killed"),
    });
    let history = Arc::new(History::new(70, 900));
    bring_to(&mut *database.open(), &history, 0).await.unwrap();
    let (progress, mut seen) = watch::channel(0);
    let projector = tokio::spawn({
        let (database, history) = (Arc::clone(&database), Arc::clone(&history));
        async move { project_to_the_end(&database, &history, &progress).await }
    });
    for kill_at in [100, 350, 351, 700] {
        seen.wait_for(|index| *index >= kill_at).await.unwrap();
        server.kill().await.unwrap();
        server.restart().await.unwrap();
        let audit = database.open().audit().await.unwrap();
        assert!(audit.is_clean(), "after the kill at {kill_at}: {audit:?}");
    }
    let breaks = projector.await.unwrap();
    assert!(breaks >= 3, "only {breaks} kills interrupted a batch");
    assert_at(&*database, &history, 900).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn store_resumes_after_a_clean_server_restart() {
    let mut server = server!();
    let database = Postgres {
        url: server.tcp_url("stopped"),
    };
    let history = History::new(71, 60);
    let mut store = database.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    server.stop().await.unwrap();
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(&applied, Err(error) if error.retryable()),
        "{applied:?}"
    );
    let prepared = prepare_with(&mut *store, &history, 0).await;
    assert!(
        matches!(prepared, Err(StoreError::Unavailable(_))),
        "{prepared:?}"
    );
    server.restart().await.unwrap();
    let from = LogIndex(31);
    assert_eq!(
        prepare_with(&mut *store, &history, 0).await.unwrap(),
        PrepareOutcome::Resume { from }
    );
    store.apply(&history.batch(31, 60)).await.unwrap();
    assert_at(&database, &history, 60).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn wiped_server_is_rebuilt() {
    let mut server = server!();
    let database = Postgres {
        url: server.url("emptied"),
    };
    let history = History::new(72, 60);
    let mut store = database.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    server.wipe().await.unwrap();
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(&applied, Err(error) if error.retryable()),
        "{applied:?}"
    );
    assert_rebuilt(&database, &mut *store, &history).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn local_server_keeps_its_data_across_restarts() {
    let history = History::new(73, 60);
    let directory = tempfile::TempDir::with_prefix("dmq-postgres-kept-").unwrap();
    let started = || dmq_store::local_postgres::PostgresServer::start_in(directory.path());
    if dedicated_server().await.is_none() {
        return;
    }
    let first = started().await.unwrap();
    let kept = Postgres {
        url: first.url("kept"),
    };
    bring_to(&mut *kept.open(), &history, 60).await.unwrap();
    drop(first);
    let second = started().await.unwrap();
    let kept = Postgres {
        url: second.url("kept"),
    };
    // An immediate shutdown may lose the latest asynchronous commits, but never part of one.
    assert!(kept.open().audit().await.unwrap().is_clean());
    bring_to(&mut *kept.open(), &history, 60).await.unwrap();
    assert_at(&kept, &history, 60).await.unwrap();
}

/// The server terminates the session in the middle of the commit.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn failed_commit_has_an_unknown_outcome_until_the_position_is_read() {
    let database = database!();
    let history = History::new(74, 60);
    let mut store = database.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    let die_at_commit = "
        CREATE FUNCTION die() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN PERFORM pg_terminate_backend(pg_backend_pid()); RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER die AFTER UPDATE ON node_meta
            DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION die()";
    database.sql(die_at_commit).await;
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(applied, Err(StoreError::CommitUnknown(_))),
        "{applied:?}"
    );
    database.sql("DROP TRIGGER die ON node_meta").await;
    let from = LogIndex(31);
    assert_eq!(
        prepare_with_retry(&mut *store, &history).await,
        PrepareOutcome::Resume { from }
    );
    store.apply(&history.batch(31, 60)).await.unwrap();
    assert_at(&database, &history, 60).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn dropped_database_is_recreated_and_rebuilt() {
    let database = database!();
    let history = History::new(75, 60);
    let mut store = database.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    let name: String = sqlx::query_scalar("SELECT current_database()::text")
        .fetch_one(&mut database.connect().await)
        .await
        .unwrap();
    let maintenance = Postgres {
        url: database.url.replace(&format!("/{name}?"), "/postgres?"),
    };
    maintenance
        .sql(&format!("DROP DATABASE {name} WITH (FORCE)"))
        .await;
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(&applied, Err(error) if error.retryable()),
        "{applied:?}"
    );
    assert_eq!(store.position().await.unwrap(), DatabaseState::Empty);
    assert_rebuilt(&database, &mut *store, &history).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn dropped_or_truncated_tables_are_rebuilt() {
    let database = database!();
    let history = History::new(76, 60);
    let mut store = database.open();
    for emptied in [
        "DROP SCHEMA public CASCADE; CREATE SCHEMA public",
        "TRUNCATE node_meta, topics, topic_configs, partitions, brokers, request_dedup",
        "DROP TABLE partitions CASCADE",
        "ALTER TABLE topics ALTER created_index TYPE boolean USING true",
        // Only updates need the key, and this batch updates existing partitions.
        "ALTER TABLE partitions DROP CONSTRAINT partitions_pkey CASCADE",
    ] {
        bring_to(&mut *store, &history, 30).await.unwrap();
        database.sql(emptied).await;
        let applied = store.apply(&history.batch(31, 60)).await;
        assert!(
            matches!(applied, Err(StoreError::Unavailable(_))),
            "{emptied}: {applied:?}"
        );
        assert_rebuilt(&database, &mut *store, &history).await;
        // Reset for the next iteration.
        store
            .rebuild(history.image(), &history.checkpoint(LogIndex(0)))
            .await
            .unwrap();
        database.sql("DELETE FROM node_meta").await;
    }
}

/// Inserting new topics does not need the key, so only the next check notices that it is missing.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn dropped_primary_key_is_recreated() {
    let database = database!();
    let history = History::new(76, 60);
    let mut store = database.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    let dropped = "DROP VIEW topic_overview; ALTER TABLE topics DROP CONSTRAINT topics_pkey";
    database.sql(dropped).await;
    store.apply(&history.batch(31, 60)).await.unwrap();
    let checked = store.check().await;
    assert!(
        matches!(checked, Err(StoreError::Unavailable(_))),
        "{checked:?}"
    );
    assert_rebuilt(&database, &mut *store, &history).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn database_replaced_by_another_cluster_is_rejected() {
    let server = server!();
    let (ours, other) = (
        Postgres {
            url: server.url("ours"),
        },
        Postgres {
            url: server.url("other"),
        },
    );
    let history = History::new(77, 60);
    bring_to(&mut *other.open(), &history, 20).await.unwrap();
    other.tamper(Tamper::OtherCluster).await;
    let mut store = ours.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    let maintenance = Postgres {
        url: server.url("postgres"),
    };
    maintenance.sql("DROP DATABASE ours WITH (FORCE)").await;
    // The sessions of dropped stores linger briefly.
    let end =
        "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = 'other'";
    maintenance.sql(end).await;
    maintenance.sql("ALTER DATABASE other RENAME TO ours").await;
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(&applied, Err(error) if error.retryable()),
        "{applied:?}"
    );
    let before = position(&ours).await.unwrap();
    let prepared = prepare_with_retry(&mut *store, &history).await;
    assert!(
        matches!(
            prepared,
            PrepareOutcome::Rejected(RejectReason::OtherCluster { .. })
        ),
        "{prepared:?}"
    );
    assert_eq!(position(&ours).await.unwrap(), before);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn unknown_schema_is_rebuilt_and_foreign_tables_are_kept() {
    let database = database!();
    let history = History::new(78, 60);
    bring_to(&mut *database.open(), &history, 60).await.unwrap();
    let future = "
        UPDATE node_meta SET schema_version = 99;
        CREATE TABLE of_the_future (x integer);
        COMMENT ON TABLE of_the_future IS 'DMQ Metadata: not known yet';
        CREATE TABLE of_somebody_else (x integer);
        CREATE VIEW of_a_person AS SELECT name FROM topics";
    database.sql(future).await;
    let found = database.open().position().await.unwrap();
    assert_eq!(
        found,
        DatabaseState::UnknownSchema {
            version: Some(99),
            owner: Some(owner())
        }
    );
    let mut store = database.open();
    assert_rebuilt(&database, &mut *store, &history).await;
    let version = database
        .number("SELECT schema_version::bigint FROM node_meta")
        .await;
    assert_eq!(version, i64::from(SCHEMA_VERSION));
    let left = |name: &str| format!("SELECT count(*) FROM pg_class WHERE relname = '{name}'");
    for (name, count) in [
        ("of_the_future", 0),
        ("of_somebody_else", 1),
        ("topic_overview", 1),
    ] {
        let sql = sqlx::AssertSqlSafe(left(name));
        let found: i64 = sqlx::query_scalar(sql)
            .fetch_one(&mut database.connect().await)
            .await
            .unwrap();
        assert_eq!(found, count, "{name}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn unknown_schema_of_another_node_is_rejected() {
    let database = database!();
    let history = History::new(79, 60);
    bring_to(&mut *database.open(), &history, 60).await.unwrap();
    database
        .sql("UPDATE node_meta SET schema_version = 99, node_id = 7")
        .await;
    let prepared = prepare_with(&mut *database.open(), &history, 0)
        .await
        .unwrap();
    assert_eq!(
        prepared,
        PrepareOutcome::Rejected(RejectReason::OtherNode { found: 7, ours: 2 })
    );
    assert!(database.number("SELECT count(*) FROM topics").await > 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn foreign_table_with_a_clashing_name_is_rejected_and_untouched() {
    let database = database!();
    let history = History::new(80, 10);
    bring_to(&mut *database.open(), &history, 0).await.unwrap();
    let another = "
        DROP SCHEMA public CASCADE; CREATE SCHEMA public;
        CREATE TABLE topics (x text); INSERT INTO topics VALUES ('mine')";
    database.sql(another).await;
    let mut store = database.open();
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
    assert_eq!(
        database
            .number("SELECT count(*) FROM topics WHERE x = 'mine'")
            .await,
        1
    );
    assert_eq!(
        database
            .number("SELECT count(*) FROM pg_class WHERE relname = 'node_meta'")
            .await,
        0
    );
}

/// Simulates a process that crashed or lost its network while the server still holds its session.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn stale_session_from_the_same_data_directory_is_terminated_and_fenced() {
    let database = database!();
    let history = History::new(81, 60);
    let mut first = database.open();
    bring_to(&mut *first, &history, 20).await.unwrap();
    let mut second = database.open();
    bring_to(&mut *second, &history, 40).await.unwrap();
    let applied = first.apply(&history.batch(21, 60)).await;
    assert!(
        matches!(applied, Err(StoreError::Unavailable(_))),
        "{applied:?}"
    );
    let back = prepare_with(&mut *first, &history, 0).await;
    assert!(matches!(back, Err(StoreError::Fenced(_))), "{back:?}");
    second.apply(&history.batch(41, 60)).await.unwrap();
    assert_at(&database, &history, 60).await.unwrap();
}

/// If two disks have the same node id, the second is rejected as long as the first holds the lock.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn session_from_another_data_directory_keeps_the_lock() {
    let database = database!();
    let history = History::new(82, 60);
    let mut first = database.open();
    bring_to(&mut *first, &history, 20).await.unwrap();
    let mut me = owner();
    me.directory = DirectoryId::from_u128(0xd2);
    let rejected = database.open().wipe(&me).await;
    let text = rejected.unwrap_err().to_string();
    assert!(
        text.contains("another writer holds the lock: session "),
        "{text}"
    );
    assert!(
        text.contains(&format!("'dmq-metadata {}'", owner().directory)),
        "{text}"
    );
    first.apply(&history.batch(21, 60)).await.unwrap();
    assert_at(&database, &history, 60).await.unwrap();
}

/// An unprivileged role can neither see the address of another role's session nor terminate it.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn lock_error_names_the_holder_even_if_it_uses_another_database_role() {
    let server = server!();
    let database = Postgres {
        url: server.url("roles"),
    };
    let history = History::new(89, 20);
    let mut first = database.open();
    bring_to(&mut *first, &history, 20).await.unwrap();
    let role = "CREATE ROLE other LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO other";
    database.sql(role).await;
    let mut me = owner();
    for (directory, more) in [
        (owner().directory, "; failed to terminate it: "),
        (DirectoryId::from_u128(0xd2), ""),
    ] {
        me.directory = directory;
        let url = database.url.replace("postgres@", "other@");
        let rejected = PostgresStore::new(&url, Credentials::default())
            .unwrap()
            .wipe(&me)
            .await;
        assert!(
            matches!(rejected, Err(StoreError::Unavailable(_))),
            "{rejected:?}"
        );
        let text = rejected.unwrap_err().to_string();
        let holder = format!("'dmq-metadata {}' of role 'postgres'", owner().directory);
        assert!(text.contains(&holder) && text.contains(more), "{text}");
    }
}

/// Simulates a pooler that shares one session between clients, so that their prepared statements
/// collide.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn prepared_statement_collision_is_retryable() {
    let database = database!();
    let history = History::new(90, 60);
    let mut store = database.open();
    assert_eq!(
        prepare_with_retry(&mut *store, &history).await,
        PrepareOutcome::Rebuild
    );
    let another_client = "
        CREATE FUNCTION prepare_all() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            FOR number IN 1..99 LOOP
                BEGIN EXECUTE format('PREPARE sqlx_s_%s AS SELECT 1', number);
                EXCEPTION WHEN duplicate_prepared_statement THEN NULL; END;
            END LOOP;
            RETURN NULL; END $$;
        CREATE TRIGGER prepare_all AFTER DELETE ON topics EXECUTE FUNCTION prepare_all()";
    database.sql(another_client).await;
    let at = history.checkpoint(history.last());
    let rebuilt = store.rebuild(history.image(), &at).await;
    assert!(
        matches!(&rebuilt, Err(StoreError::Unavailable(text)) if text.contains("pool_mode = session")),
        "{rebuilt:?}"
    );
    database.sql("DROP TRIGGER prepare_all ON topics").await;
    let from = LogIndex(1);
    assert_eq!(
        prepare_with_retry(&mut *store, &history).await,
        PrepareOutcome::Resume { from }
    );
    store.apply(&history.batch(1, 60)).await.unwrap();
    assert_at(&database, &history, 60).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn locked_table_causes_a_retryable_timeout() {
    let database = database!();
    let history = History::new(83, 60);
    let mut store = database.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    let mut other_client = database.connect().await;
    let lock = "BEGIN; LOCK TABLE partitions IN ACCESS EXCLUSIVE MODE";
    sqlx::raw_sql(lock)
        .execute(&mut other_client)
        .await
        .unwrap();
    let applied = store.apply(&history.batch(31, 60)).await;
    assert!(
        matches!(applied, Err(StoreError::Unavailable(_))),
        "{applied:?}"
    );
    sqlx::raw_sql("ROLLBACK")
        .execute(&mut other_client)
        .await
        .unwrap();
    let from = LogIndex(31);
    assert_eq!(
        prepare_with_retry(&mut *store, &history).await,
        PrepareOutcome::Resume { from }
    );
    store.apply(&history.batch(31, 60)).await.unwrap();
    assert_at(&database, &history, 60).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn reader_sees_a_snapshot_and_does_not_block_a_rebuild() {
    let database = database!();
    let history = History::new(84, 300);
    let mut store = database.open();
    bring_to(&mut *store, &history, 100).await.unwrap();
    let mut reader = database.connect().await;
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
    sqlx::raw_sql(begin).execute(&mut reader).await.unwrap();
    let sum =
        "SELECT (SELECT count(*) FROM partitions) * 1000000 + last_applied_index FROM node_meta";
    let before: i64 = sqlx::query_scalar(sum)
        .fetch_one(&mut reader)
        .await
        .unwrap();
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await
        .unwrap();
    let after: i64 = sqlx::query_scalar(sum)
        .fetch_one(&mut reader)
        .await
        .unwrap();
    assert_eq!((before, before % 1_000_000), (after, 100));
    assert_at(&database, &history, 300).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn nodes_can_share_a_database_using_separate_schemas() {
    let database = database!();
    let node = |number: u32| Postgres {
        url: format!("{}&schema=node_{number}", database.url),
    };
    let histories = [History::new(85, 60), History::new(86, 90)];
    let nodes = [node(1), node(2)];
    let mut stores = [nodes[0].open(), nodes[1].open()];
    for (store, history) in stores.iter_mut().zip(&histories) {
        bring_to(&mut **store, history, history.last().0)
            .await
            .unwrap();
    }
    for (node, history) in nodes.iter().zip(&histories) {
        assert_at(node, history, history.last().0).await.unwrap();
    }
    assert_eq!(
        database.open().position().await.unwrap(),
        DatabaseState::Empty
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn missing_createdb_privilege_is_reported() {
    let server = server!();
    let maintenance = Postgres {
        url: server.url("postgres"),
    };
    maintenance.sql("CREATE ROLE powerless LOGIN").await;
    let url = server.url("missing").replace("postgres@", "powerless@");
    let mut store = PostgresStore::new(&url, Credentials::default()).unwrap();
    let error = store.claim(&owner()).await.unwrap_err();
    assert!(matches!(error, StoreError::Unavailable(_)), "{error:?}");
    let text = error.to_string();
    assert!(
        text.contains("database 'missing' does not exist and cannot be created"),
        "{text}"
    );
}

/// The server commits the claim after the client has disconnected.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn store_does_not_fence_itself_when_the_response_to_its_claim_is_lost() {
    let database = database!();
    let history = History::new(88, 60);
    let mut store = database.open();
    bring_to(&mut *store, &history, 30).await.unwrap();
    let epoch = "SELECT owner_epoch FROM node_meta";
    let before = database.number(epoch).await;
    let wait_at_claim = "
        CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN PERFORM pg_advisory_xact_lock(88); RETURN NEW; END $$;
        CREATE TRIGGER hold BEFORE UPDATE ON node_meta FOR EACH ROW EXECUTE FUNCTION hold()";
    database.sql(wait_at_claim).await;
    let mut holder = database.connect().await;
    let lock = "SELECT pg_advisory_lock(88)";
    sqlx::raw_sql(lock).execute(&mut holder).await.unwrap();
    let waiting = async {
        let held = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 88 AND NOT granted";
        while database.number(held).await == 0 {}
    };
    tokio::select! {
        prepared = prepare_with(&mut *store, &history, 0) => panic!("{prepared:?}"),
        () = waiting => {}
    }
    sqlx::raw_sql("SELECT pg_advisory_unlock(88)")
        .execute(&mut holder)
        .await
        .unwrap();
    while database.number(epoch).await == before {}
    let from = LogIndex(31);
    assert_eq!(
        prepare_with_retry(&mut *store, &history).await,
        PrepareOutcome::Resume { from }
    );
    store.apply(&history.batch(31, 60)).await.unwrap();
    assert_at(&database, &history, 60).await.unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn session_settings_are_applied() {
    let server = server!();
    // TCP timeouts do not apply to Unix sockets.
    let url = server.tcp_url("settings");
    let database = Postgres { url };
    let history = History::new(87, 60);
    let mut store = PostgresStore::new(&database.url, Credentials::default()).unwrap();
    bring_to(&mut store, &history, 60).await.unwrap();
    let commits_later = "
        CREATE TABLE seen AS SELECT ''::text AS setting;
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN INSERT INTO seen VALUES (current_setting('synchronous_commit')
                     || ' ' || current_setting('lock_timeout')
                     || ' ' || current_setting('tcp_user_timeout')); RETURN NULL; END $$;
        CREATE TRIGGER note AFTER UPDATE ON node_meta FOR EACH ROW EXECUTE FUNCTION note()";
    database.sql(commits_later).await;
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await
        .unwrap();
    let seen = database
        .number("SELECT count(*) FROM seen WHERE setting = 'off 5s 20000'")
        .await;
    assert_eq!(seen, 1);
}

/// A column missing from `columns.txt` could be dropped without being detected.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn expected_column_list_is_complete() {
    let database = database!();
    bring_to(&mut *database.open(), &History::new(91, 10), 10)
        .await
        .unwrap();
    let made = "
        SELECT (SELECT count(*) FROM information_schema.columns
                WHERE table_schema = 'public' AND table_name <> 'dmq_migrations')
             + (SELECT count(*) FROM information_schema.table_constraints
                WHERE table_schema = 'public' AND table_name <> 'dmq_migrations'
                  AND constraint_type = 'PRIMARY KEY')";
    let listed = include_str!("../../migrations/postgres/columns.txt").lines();
    assert_eq!(
        database.number(made).await,
        i64::try_from(listed.count()).unwrap()
    );
}

/// Connection poolers reject startup parameters that they do not track.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn startup_parameters_are_compatible_with_poolers() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let url = format!("postgres://dmq@{address}/d?sslmode=disable&schema=node_1");
    let mut store = PostgresStore::new(&url, Credentials::default()).unwrap();
    let connecting = tokio::spawn(async move { store.position().await });
    let (mut stream, _) = listener.accept().await.unwrap();
    let length = stream.read_u32().await.unwrap();
    let mut startup = vec![0; usize::try_from(length).unwrap() - 4];
    stream.read_exact(&mut startup).await.unwrap();
    drop(stream);
    assert!(connecting.await.unwrap().is_err());
    let text = String::from_utf8_lossy(&startup[4..]).to_lowercase();
    let pairs: Vec<&str> = text.trim_end_matches('\0').split('\0').collect();
    let known = "user database application_name client_encoding datestyle timezone";
    for name in pairs.iter().step_by(2) {
        assert!(known.split(' ').any(|known| known == *name), "{pairs:?}");
    }
}
