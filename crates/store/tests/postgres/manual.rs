//! Checks the SQL schema reference against a PostgreSQL database.

#[path = "../schema_page/mod.rs"]
mod schema_page;

use dmq_store::conformance::controller_rows_round_trip;
use sqlx::AssertSqlSafe;

use crate::server::backend;

const COLUMNS: &str = "SELECT format('%s.%s', table_name, column_name) \
     FROM information_schema.columns WHERE table_schema = current_schema()";

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn manual_lists_every_column() {
    let Some(postgres) = backend().await else {
        return;
    };
    controller_rows_round_trip(&postgres).await.unwrap();
    let columns: Vec<String> = sqlx::query_scalar(COLUMNS)
        .fetch_all(&mut postgres.connect().await)
        .await
        .unwrap();
    schema_page::assert_documents(columns, "SQLite only");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn manual_example_queries_run() {
    let Some(postgres) = backend().await else {
        return;
    };
    controller_rows_round_trip(&postgres).await.unwrap();
    let mut connection = postgres.connect().await;
    for query in schema_page::example_queries() {
        let statement = sqlx::raw_sql(AssertSqlSafe(query.as_str()));
        let result = statement.execute(&mut connection).await;
        assert!(result.is_ok(), "{query}: {result:?}");
    }
}
