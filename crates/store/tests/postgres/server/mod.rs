//! Test fixtures that provide a real PostgreSQL server and databases on it.

use std::io::Write as _;
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use dmq_store::conformance::{Backend, SqlBackend, Tamper};
use dmq_store::local_postgres::{LocalPostgresError, PostgresServer};
use dmq_store::{Credentials, PostgresStore, StateStore};
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, PgConnection};
use tokio::sync::OnceCell;

/// A database on a test server.
pub(crate) struct Postgres {
    pub(crate) url: String,
}

impl Postgres {
    pub(crate) async fn connect(&self) -> PgConnection {
        let options: PgConnectOptions = self.url.parse().unwrap();
        options.connect().await.unwrap()
    }

    pub(crate) async fn sql(&self, sql: &str) {
        let mut connection = self.connect().await;
        sqlx::raw_sql(AssertSqlSafe(sql))
            .execute(&mut connection)
            .await
            .unwrap();
    }

    pub(crate) async fn number(&self, sql: &'static str) -> i64 {
        sqlx::query_scalar(sql)
            .fetch_one(&mut self.connect().await)
            .await
            .unwrap()
    }
}

#[async_trait]
impl Backend for Postgres {
    fn open(&self) -> Box<dyn StateStore> {
        Box::new(PostgresStore::new(&self.url, Credentials::default()).unwrap())
    }

    async fn tamper(&self, tamper: Tamper) {
        self.sql(tamper.sql()).await;
    }
}

#[async_trait]
impl SqlBackend for Postgres {
    async fn query_number(&self, sql: &'static str) -> i64 {
        self.number(sql).await
    }
}

/// Returns a fresh database on the server shared by this test binary.
pub(crate) async fn backend() -> Option<Postgres> {
    static SERVER: OnceCell<Option<PostgresServer>> = OnceCell::const_new();
    static DATABASES: AtomicU32 = AtomicU32::new(0);
    let server = SERVER.get_or_init(dedicated_server).await.as_ref()?;
    let number = DATABASES.fetch_add(1, Ordering::Relaxed);
    Some(Postgres {
        url: server.url(&format!("dmq_{number}")),
    })
}

/// Starts a dedicated server that the test may kill. Returns `None` if PostgreSQL is not installed,
/// except in CI.
pub(crate) async fn dedicated_server() -> Option<PostgresServer> {
    match PostgresServer::start().await {
        Ok(server) => Some(server),
        Err(error @ LocalPostgresError::NotInstalled) => {
            report_skipped(&format!("tests that need PostgreSQL ({error})"));
            None
        }
        Err(error) => panic!("{error}"),
    }
}

/// Reports skipped tests. Panics in CI, where nothing may be skipped.
pub(crate) fn report_skipped(what: &str) {
    let in_ci = std::env::var_os("CI").is_some_and(|value| value == "true");
    assert!(!in_ci, "cannot skip {what} when CI=true");
    print_once(&format!("skipped {what}\n"));
}

/// Writes directly to stderr, because the test runner only shows captured output for failed tests.
fn print_once(line: &str) {
    static PRINTED: Once = Once::new();
    PRINTED.call_once(|| {
        let _ = std::io::stderr().write_all(line.as_bytes());
    });
}
