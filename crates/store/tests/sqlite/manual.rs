//! Checks the SQL schema reference against a SQLite database.

#[path = "../schema_page/mod.rs"]
mod schema_page;

use dmq_store::conformance::controller_rows_round_trip;
use rusqlite::Connection;

use crate::Sqlite;

const COLUMNS: &str = "SELECT m.name || '.' || c.name \
     FROM sqlite_schema m, pragma_table_xinfo(m.name) c \
     WHERE m.type IN ('table', 'view') AND m.name NOT LIKE 'sqlite%'";

#[tokio::test]
async fn manual_lists_every_column() {
    let sqlite = Sqlite::new();
    controller_rows_round_trip(&sqlite).await.unwrap();
    let connection = Connection::open(sqlite.path()).unwrap();
    let mut statement = connection.prepare(COLUMNS).unwrap();
    let rows = statement.query_map([], |row| row.get(0)).unwrap();
    let columns: rusqlite::Result<Vec<String>> = rows.collect();
    schema_page::assert_documents(columns.unwrap(), "PostgreSQL only");
}

#[tokio::test]
async fn manual_example_queries_run() {
    let sqlite = Sqlite::new();
    controller_rows_round_trip(&sqlite).await.unwrap();
    let connection = Connection::open(sqlite.path()).unwrap();
    for query in schema_page::example_queries() {
        let prepared = connection.prepare(query.trim());
        let result = prepared.and_then(|mut statement| statement.exists([]));
        assert!(result.is_ok(), "{query}: {result:?}");
    }
}
