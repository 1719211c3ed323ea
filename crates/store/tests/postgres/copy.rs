//! Tests that large numbers of new partitions are written with `COPY`, with the same results and
//! transactional guarantees as `INSERT`.

use std::sync::Arc;

use dmq_metadata::{
    BrokerId, Change, Command, CreateTopic, TopicConfigs, TopicId, TopicLayout, TopicName, WallTime,
};
use dmq_store::conformance::history::History;
use dmq_store::conformance::{Backend, Tamper, assert_at, bring_to, controller_history};
use dmq_store::{Batch, StoreError};
use uuid::Uuid;

use crate::server::{Postgres, backend};

/// Records which kind of statement inserted each partition.
const RECORD_STATEMENTS: &str = "
    CREATE TABLE seen (text text);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN INSERT INTO seen VALUES (left(current_query(), 4)); RETURN NULL; END $$;
    CREATE TRIGGER note AFTER INSERT ON partitions FOR EACH ROW EXECUTE FUNCTION note()";
const COPIED: &str = "SELECT count(*) FROM seen WHERE text = 'COPY'";

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn large_batch_and_rebuild_use_copy() {
    let Some(database) = backend().await else {
        return;
    };
    let mut history = controller_history();
    // The last topic spans two chunks of a rebuild.
    for (number, time) in [(1, -1), (2, 0), (3, 253_402_300_799_999)] {
        add_topic(&mut history, number, time);
    }
    let partitions = i64::try_from(history.image().counts().partitions).unwrap();
    let mut store = database.open();
    bring_to(&mut *store, &history, 0).await.unwrap();
    database.sql(RECORD_STATEMENTS).await;
    let last = history.last();
    store.apply(&history.batch(1, last.0)).await.unwrap();
    assert_at(&database, &history, last.0).await.unwrap();
    assert_eq!(database.number(COPIED).await, partitions);
    let at = history.checkpoint(last);
    store.rebuild(history.image(), &at).await.unwrap();
    assert_at(&database, &history, last.0).await.unwrap();
    assert_eq!(database.number(COPIED).await, 2 * partitions);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn batch_can_mix_copied_rows_with_updates() {
    for seed in 90..94 {
        let Some(database) = backend().await else {
            return;
        };
        let mut history = History::new(seed, 150);
        while history.image().brokers().all(|broker| broker.fenced) {
            history.extend(1);
        }
        add_topic(&mut history, 1, 1);
        let mut store = database.open();
        bring_to(&mut *store, &history, 100).await.unwrap();
        database.sql(RECORD_STATEMENTS).await;
        let last = history.last().0;
        store.apply(&history.batch(101, last)).await.unwrap();
        assert_at(&database, &history, last).await.unwrap();
        assert!(database.number(COPIED).await >= 800, "seed {seed}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn row_rejected_by_the_database_is_a_permanent_error() {
    let add_twin = async |_: &Postgres, batch: &mut Batch| {
        let mut twin = (**batch.rows.topics.values().next().unwrap()).clone();
        twin.id = TopicId(Uuid::from_u128(99));
        batch.rows.push(&Change::PutTopic(Arc::new(twin)));
    };
    let error = error_after(add_twin).await;
    assert!(
        matches!(error, None | Some(StoreError::Poison(_))),
        "{error:?}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn fenced_writer_copies_nothing() {
    let error = error_after(async |database, _| database.tamper(Tamper::NextOwner).await).await;
    assert!(
        matches!(error, None | Some(StoreError::Fenced(_))),
        "{error:?}"
    );
}

/// Applies a large batch that must fail, and checks that the rows and position are unchanged.
/// Returns `None` if PostgreSQL is not installed.
async fn error_after(sabotage: impl AsyncFnOnce(&Postgres, &mut Batch)) -> Option<StoreError> {
    let (database, mut history) = (backend().await?, controller_history());
    let before = history.last().0;
    add_topic(&mut history, 1, 1);
    let mut store = database.open();
    bring_to(&mut *store, &history, before).await.unwrap();
    let mut batch = history.batch(before + 1, before + 1);
    sabotage(&database, &mut batch).await;
    let error = store.apply(&batch).await.unwrap_err();
    assert_at(&database, &history, before).await.unwrap();
    Some(error)
}

/// Adds a topic with one config and 800 partitions, replicated on all uncordoned brokers.
fn add_topic(history: &mut History, number: u128, created_at: i64) {
    let image = history.image();
    let brokers = image.brokers().map(|broker| broker.id);
    let replicas: Vec<BrokerId> = brokers.filter(|id| !image.is_cordoned(*id)).collect();
    let id = TopicId(Uuid::from_u128(0xc0 << 120 | number));
    let mut envelope = history.wrap(Command::CreateTopic(CreateTopic {
        topic_id: id,
        name: TopicName::parse(&format!("wide-{number}")).unwrap(),
        layout: TopicLayout::Assigned(vec![replicas; 800]),
        configs: TopicConfigs::parse([("retention.ms", "1000")]).unwrap(),
    }));
    (envelope.wall_clock, envelope.idempotency) = (WallTime(created_at), None);
    dmq_metadata::preview(history.image(), &envelope).unwrap();
    history.append(Some(&envelope));
}
