//! Tests of databases that an administrator has created: their encodings and privileges.

use std::sync::Arc;

use dmq_ids::Rng;
use dmq_metadata::events::{ConfigChange, Event};
use dmq_metadata::{
    AppId, Change, Group, Principal, Property, Row, Scope, Topic, TopicConfigs, row_hash,
};
use dmq_store::conformance::history::History;
use dmq_store::conformance::{
    Backend, assert_at, bring_to, controller_history, kafka_rows_round_trip, prepare_with,
    quarantines_round_trip,
};
use dmq_store::{Batch, PrepareOutcome, RowChanges, StoreError};

use crate::server::{Postgres, backend};

const ENCODINGS: [&str; 5] = ["UTF8", "SQL_ASCII", "LATIN1", "WIN1251", "EUC_JP"];
/// No encoding has all of this.
const TEXT: &str = "é я 日本語 😀 <U+3042> \\ \0";

/// Creates a database with these options. Returns `None` if PostgreSQL is not installed.
async fn database(options: &str) -> Option<Postgres> {
    let database = backend().await?;
    let (base, _) = database.url.split_once('?')?;
    let (_, name) = base.rsplit_once('/')?;
    let url = format!("{}&dbname=postgres", database.url);
    let create = format!("CREATE DATABASE {name} TEMPLATE template0 {options}");
    Postgres { url }.sql(&create).await;
    Some(database)
}

/// Returns a batch that follows `history`, and makes these changes.
fn batch_after(history: &History, entries: u64, changes: &[Change]) -> Batch {
    let mut at = history.checkpoint(history.last());
    at.index.0 += entries;
    let mut rows = RowChanges::default();
    for change in changes {
        rows.push(change);
    }
    let first = at.index;
    Batch { first, at, rows }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn any_text_is_written_audited_and_deleted_in_any_encoding() {
    for encoding in ENCODINGS {
        let Some(database) = database(&format!("ENCODING '{encoding}'")).await else {
            return;
        };
        let (history, mut store) = (controller_history(), database.open());
        bring_to(&mut *store, &history, history.last().0)
            .await
            .unwrap();
        let warnings = store.warnings().concat();
        let has_everything = ENCODINGS[..2].contains(&encoding);
        assert_eq!(warnings.is_empty(), has_everything, "{warnings}");
        assert!(has_everything || warnings.contains(encoding), "{warnings}");

        let name = TEXT.replace('\0', "");
        let image = history.image();
        let old_topic = image.as_changes().find_map(|change| match change {
            Change::PutTopic(topic) => Some(topic),
            _ => None,
        });
        let old_topic = old_topic.unwrap();
        let topic = Topic {
            configs: TopicConfigs::from_stored(vec![(TEXT.to_owned(), TEXT.to_owned())]),
            ..Topic::clone(&old_topic)
        };
        let property = Property {
            scope: Scope::parse(&format!("users/{name}")).unwrap(),
            name: TEXT.to_owned(),
            value: TEXT.to_owned(),
        };
        let group = Group {
            topic: topic.name.clone(),
            app: AppId::parse(&name).unwrap(),
            leader: dmq_metadata::BrokerId(1),
            created_at: topic.created_at,
            modified_at: topic.created_at,
        };
        let event = event(&history, &name);
        let puts = [
            Change::PutTopic(Arc::new(topic.clone())),
            Change::PutProperty(Arc::new(property.clone())),
            Change::PutGroup(Arc::new(group.clone())),
            Change::PutEvent(Arc::new(event.clone())),
        ];
        let mut batch = batch_after(&history, 1, &puts);
        let hash = |row| row_hash(row, batch.at.feature_level);
        let added = [
            Row::Topic(&topic),
            Row::Property(&property),
            Row::Group(&group),
            Row::Event(&event),
        ];
        let (added, removed) = (
            added.map(hash).into_iter().sum(),
            hash(Row::Topic(&old_topic)),
        );
        batch.at.state_hash += added;
        batch.at.state_hash -= removed;
        store.apply(&batch).await.unwrap();
        let audit = store.audit().await.unwrap();
        assert!(audit.is_clean(), "{encoding}: {audit:?}");

        let deletes = [
            Change::PutTopic(Arc::clone(&old_topic)),
            Change::DeleteProperty(property.key()),
            Change::DeleteGroup(group.id()),
            Change::DeleteEvent(event.id),
        ];
        let batch = batch_after(&history, 2, &deletes);
        store.apply(&batch).await.unwrap();
        assert!(store.audit().await.unwrap().is_clean(), "{encoding}");
    }
}

/// Returns a new event with [`TEXT`] in every column that can have it.
fn event(history: &History, actor: &str) -> Event {
    let earlier = history
        .image()
        .as_changes()
        .find_map(|change| match change {
            Change::PutEvent(event) => Some(event),
            _ => None,
        });
    let mut event = Event::clone(&earlier.unwrap());
    event.id.index = history.last().next();
    event.actor = Principal::parse(actor).unwrap();
    TEXT.clone_into(&mut event.message);
    TEXT.clone_into(&mut event.evidence);
    event.config = Some(ConfigChange {
        name: TEXT.to_owned(),
        old_value: Some(TEXT.to_owned()),
        new_value: Some(TEXT.to_owned()),
    });
    event
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn kafka_rows_round_trip_in_an_encoding_that_lacks_their_characters() {
    let options = "ENCODING 'WIN1251'";
    let (Some(first), Some(second)) = (database(options).await, database(options).await) else {
        return;
    };
    kafka_rows_round_trip(&first).await.unwrap();
    quarantines_round_trip(&second).await.unwrap();
    let reasons = "SELECT count(*) FROM brokers \
                   WHERE kafka::json -> 'quarantine' ->> 'reason' LIKE '% <U+00FC>'";
    assert_eq!(second.number(reasons).await, 1);
}

/// Asserts that the rows are rebuilt exactly once, and that later writes find them.
async fn assert_rebuilt_once(database: &Postgres, history: &History) {
    let prepare = async || {
        prepare_with(&mut *database.open(), history, 0)
            .await
            .unwrap()
    };
    database
        .sql("CREATE VIEW own AS SELECT principal FROM request_dedup")
        .await;
    assert_eq!(prepare().await, PrepareOutcome::Rebuild);
    for last in [100, 200] {
        bring_to(&mut *database.open(), history, last)
            .await
            .unwrap();
        assert_at(database, history, last).await.unwrap();
    }
    assert_eq!(
        prepare().await,
        PrepareOutcome::Resume {
            from: history.last().next()
        }
    );
    assert!(database.number("SELECT count(*) FROM own").await > 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn rows_that_are_escaped_in_another_way_are_rebuilt() {
    let as_written_by_0_6_0 = "
        DELETE FROM dmq_migrations WHERE version = 0;
        UPDATE request_dedup SET principal = replace(principal, '<U+00FC>', 'ü')";
    let as_restored_from_latin1 = "
        INSERT INTO dmq_migrations VALUES (0, '', now(), true, '', 0);
        UPDATE request_dedup SET principal = replace(principal, 'ü', '<U+00FC>')";
    for (encoding, change, marks) in [
        ("LATIN1", as_written_by_0_6_0, 1),
        ("UTF8", as_restored_from_latin1, 0),
    ] {
        let Some(database) = database(&format!("ENCODING '{encoding}'")).await else {
            return;
        };
        let history = History::new(7, 200);
        bring_to(&mut *database.open(), &history, 100)
            .await
            .unwrap();
        database.sql(change).await;
        assert_rebuilt_once(&database, &history).await;
        let unescaped = "SELECT count(*) FROM request_dedup WHERE principal LIKE '% ü'";
        assert_eq!(database.number(unescaped).await > 0, encoding == "UTF8");
        // This is what makes 0.6.0 rebuild the database after a rollback.
        let marked = "SELECT count(*) FROM dmq_migrations WHERE version = 0";
        assert_eq!(database.number(marked).await, marks);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn name_that_outgrows_the_index_is_shortened_and_not_reported_as_corrupt() {
    let Some(database) = database("ENCODING 'LATIN1'").await else {
        return;
    };
    let (history, mut store) = (controller_history(), database.open());
    bring_to(&mut *store, &history, history.last().0)
        .await
        .unwrap();
    // PostgreSQL compresses index entries, so the text must be random.
    let letters: Vec<char> = ('\u{100}'..'\u{800}').collect();
    let mut random = Rng::new(1);
    let field: String = (0..500).filter_map(|_| random.pick(&letters)).collect();
    let other: String = field.chars().rev().collect();
    let acls = ["a", "b"].map(|end| Property {
        scope: Scope::parse("acls").unwrap(),
        name: format!("GROUP|LITERAL|{field}{end}|User:{other}|*|READ|DENY"),
        value: String::new(),
    });
    let puts = acls.clone().map(|acl| Change::PutProperty(Arc::new(acl)));
    store.apply(&batch_after(&history, 1, &puts)).await.unwrap();
    let denials = "SELECT count(*) FROM acls WHERE permission = 'DENY' AND host = '*'";
    assert_eq!(database.number(denials).await, 2);
    let audit = store.audit().await;
    assert!(
        matches!(&audit, Err(StoreError::Unavailable(why)) if why.contains("shortened")),
        "{audit:?}"
    );
    let deletes = acls.map(|acl| Change::DeleteProperty(acl.key()));
    store
        .apply(&batch_after(&history, 2, &deletes))
        .await
        .unwrap();
    assert!(store.audit().await.unwrap().is_clean());
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn role_that_owns_its_schema_needs_no_privilege_on_the_database() {
    let Some(admin) = database("").await else {
        return;
    };
    admin.sql("CREATE ROLE tenant LOGIN").await;
    let url = format!("{}&user=tenant&schema=node_1", admin.url);
    let (tenant, history) = (Postgres { url }, History::new(8, 50));
    let error = bring_to(&mut *tenant.open(), &history, 50)
        .await
        .unwrap_err();
    let expected = "schema 'node_1' does not exist and cannot be created: ";
    assert!(
        error.retryable() && error.to_string().contains(expected),
        "{error}"
    );
    admin.sql("CREATE SCHEMA node_1 AUTHORIZATION tenant").await;
    bring_to(&mut *tenant.open(), &history, 50).await.unwrap();
    assert_at(&tenant, &history, 50).await.unwrap();
}

/// As if the pooler had changed its mode, and given the session to another node.
#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn session_that_becomes_shared_is_blamed_on_the_pooler() {
    let Some(admin) = database("").await else {
        return;
    };
    let url = format!("{}&schema=node_1", admin.url);
    let (mut store, history) = (Postgres { url }.open(), History::new(9, 20));
    bring_to(&mut *store, &history, 10).await.unwrap();
    let another_node = "
        CREATE FUNCTION take_over() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN PERFORM set_config('dmq.session', 'other', false); RETURN NULL; END $$;
        CREATE TRIGGER take_over AFTER UPDATE ON node_1.node_meta EXECUTE FUNCTION take_over()";
    admin.sql(another_node).await;
    store.apply(&history.batch(11, 20)).await.unwrap();
    let error = store.check().await.unwrap_err();
    assert!(
        error.retryable() && error.to_string().contains("pooler"),
        "{error}"
    );
}
