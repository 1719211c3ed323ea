//! A private PostgreSQL server that a test can kill, restart or empty.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_store::local_postgres::PostgresServer;

/// A server that is stopped on drop.
#[derive(Debug)]
pub struct Postgres {
    server: PostgresServer,
}

impl Postgres {
    /// Starts a new server and waits until it is ready. Requires PostgreSQL, which
    /// `cargo xtask test` installs.
    pub async fn start() -> anyhow::Result<Self> {
        Ok(Self {
            server: PostgresServer::start().await?,
        })
    }

    /// Starts a server whose files stay in `directory`, with additional `name=value` settings.
    pub async fn start_with(
        directory: &Path,
        settings: &'static [&'static str],
    ) -> anyhow::Result<Self> {
        let server = PostgresServer::start_with(directory, settings).await?;
        Ok(Self { server })
    }

    /// Returns the PID of the postmaster, if it is running.
    pub fn pid(&self) -> Option<u32> {
        self.server.pid()
    }

    /// Returns the URL of a database that connects over TCP instead of the Unix socket.
    pub fn tcp_url(&self, database: &str) -> String {
        self.server.tcp_url(database)
    }

    /// Restarts the server with the same data and port, and waits until it is ready.
    pub async fn restart(&mut self) -> anyhow::Result<()> {
        let before = self.server.port();
        self.server.restart().await?;
        ensure!(
            self.server.port() == before,
            "port {before} was taken by another process"
        );
        Ok(())
    }

    /// Kills the server and all its child processes with SIGKILL.
    pub async fn kill(&mut self) -> anyhow::Result<()> {
        Ok(self.server.kill().await?)
    }

    /// Freezes the server and its sessions until [`Self::resume`] is called.
    pub fn pause(&self) {
        self.server.pause();
    }

    pub fn resume(&self) {
        self.server.resume();
    }

    /// Performs a fast shutdown.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        Ok(self.server.stop().await?)
    }

    /// Creates an empty database and returns its URL.
    pub fn create_database(&self, name: &str) -> anyhow::Result<String> {
        self.query("postgres", &format!("CREATE DATABASE {name}"))?;
        Ok(self.server.url(name))
    }

    /// Drops a database, even if clients are connected, and recreates it empty.
    pub fn empty_database(&self, name: &str) -> anyhow::Result<()> {
        self.query("postgres", &format!("DROP DATABASE {name} WITH (FORCE)"))?;
        // A node may have recreated it first.
        let _ = self.query("postgres", &format!("CREATE DATABASE {name}"));
        Ok(())
    }

    /// Replaces the database `name` with `by`, simulating a restore to the wrong target. Both
    /// renames happen in one transaction, so that a node cannot find the database missing and
    /// recreate it.
    pub fn replace_database(&self, name: &str, by: &str) -> anyhow::Result<()> {
        self.query(
            "postgres",
            &format!("ALTER DATABASE {name} WITH ALLOW_CONNECTIONS false"),
        )?;
        let terminate =
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname";
        self.query("postgres", &format!("{terminate} IN ('{name}', '{by}')"))?;
        let swap = format!(
            "ALTER DATABASE {name} RENAME TO {name}_before; ALTER DATABASE {by} RENAME TO {name}"
        );
        self.query("postgres", &swap).map(drop)
    }

    /// Runs a statement and returns one line per row, with columns separated by `|`.
    pub fn query(&self, database: &str, statement: &str) -> anyhow::Result<String> {
        self.run(
            "psql",
            &["-At", "-v", "ON_ERROR_STOP=1", "-c", statement],
            database,
        )
    }

    /// Dumps a database as SQL statements that work on any server version.
    pub fn dump(&self, database: &str) -> anyhow::Result<String> {
        let options = ["--inserts", "--no-owner", "--no-privileges"];
        let dump = self.run("pg_dump", &options, database)?;
        // Skip version-specific settings and `psql` meta-commands.
        let is_extra = |line: &&str| {
            let extras = ["--", "SET ", "SELECT pg_catalog.set_config", "\\"];
            line.is_empty() || extras.iter().any(|extra| line.starts_with(extra))
        };
        let lines = dump.lines().filter(|line| !is_extra(line));
        Ok(lines.flat_map(|line| [line, "\n"]).collect())
    }

    /// Runs a PostgreSQL client tool and returns its stdout.
    fn run(&self, program: &str, arguments: &[&str], database: &str) -> anyhow::Result<String> {
        let output = Command::new(client(program))
            .args(arguments)
            .arg(self.server.tcp_url(database))
            .output()
            .with_context(|| format!("failed to start {program}"))?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "{program} {arguments:?}: {}",
            error.trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

/// Looks for a client tool next to the server binaries, falling back to `PATH`.
fn client(program: &str) -> PathBuf {
    let dir = std::env::var_os("DMQ_TEST_POSTGRES_BIN").map(PathBuf::from);
    let beside = dir
        .map(|dir| dir.join(program))
        .filter(|path| path.exists());
    beside.unwrap_or_else(|| PathBuf::from(program))
}
