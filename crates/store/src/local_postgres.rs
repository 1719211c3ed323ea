//! Runs a local PostgreSQL server for development (`dev --postgres`) and tests. Do not use it in
//! production: it trusts every client that can connect.

mod binaries;
mod error;
mod port;
mod process;
#[cfg(feature = "conformance")]
mod reconfigure;
mod user;

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustix::process::Signal;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{ConnectOptions, Connection};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use self::binaries::Binaries;
pub use self::error::LocalPostgresError;
use self::error::io;
use self::port::Port;
use self::process::{Running, children_of, send};
use self::user::User;

/// Timeout for the server to start, stop or recover. A healthy server never takes this long.
const TIMEOUT: Duration = Duration::from_mins(2);
/// Polling interval while the server starts or stops.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The database superuser, regardless of which OS user runs the server.
const SUPERUSER: &str = "postgres";
/// What to escape in the path of the socket, so that it survives a URL and a shell's quotes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'.')
    .remove(b'-')
    .remove(b'_');

/// A running server with its own data directory, Unix socket and loopback port. The server is
/// stopped when this value is dropped, or when this process is killed.
#[derive(Debug)]
pub struct PostgresServer {
    binaries: Binaries,
    user: User,
    directory: PathBuf,
    port: Port,
    running: Option<Running>,
    /// Overrides the default settings, as `name=value`.
    settings: &'static [&'static str],
    /// Set if the directory is temporary and must be removed with the server.
    temporary: Option<TempDir>,
}

impl PostgresServer {
    /// Starts a server in a temporary directory, which is removed when the server is dropped.
    ///
    /// # Errors
    /// See [`LocalPostgresError`].
    pub async fn start() -> Result<Self, LocalPostgresError> {
        let temporary = TempDir::with_prefix("dmq-postgres-")
            .map_err(io("failed to create a temporary directory"))?;
        let mut server = Self::prepare(temporary.path())?;
        server.temporary = Some(temporary);
        server.restart().await?;
        Ok(server)
    }

    /// Starts a server in `directory`, creating it if necessary. The data persists across runs.
    /// The server listens only on its Unix socket, which `directory` hides from other users.
    ///
    /// # Errors
    /// See [`LocalPostgresError`].
    pub async fn start_in(directory: &Path) -> Result<Self, LocalPostgresError> {
        Self::start_with(directory, &["listen_addresses="]).await
    }

    /// Like [`Self::start_in`], with `settings` (`name=value`) that override the defaults. By
    /// default, every local user can connect over loopback.
    ///
    /// # Errors
    /// See [`LocalPostgresError`].
    pub async fn start_with(
        directory: &Path,
        settings: &'static [&'static str],
    ) -> Result<Self, LocalPostgresError> {
        std::fs::create_dir_all(directory).map_err(io(directory.display()))?;
        let mut server =
            Self::prepare(&std::path::absolute(directory).map_err(io("invalid path"))?)?;
        server.settings = settings;
        server.restart().await?;
        Ok(server)
    }

    /// Returns the Unix socket URL of a database. The database does not have to exist yet.
    pub fn url(&self, database: &str) -> String {
        let (directory, port) = (self.socket_directory().to_string_lossy(), self.port());
        let directory = utf8_percent_encode(&directory, ESCAPED);
        format!("postgres://{SUPERUSER}@localhost/{database}?host={directory}&port={port}")
    }

    /// Returns the TCP URL of a database. It does not work after [`Self::start_in`].
    pub fn tcp_url(&self, database: &str) -> String {
        format!(
            "postgres://{SUPERUSER}@127.0.0.1:{}/{database}?sslmode=disable",
            self.port()
        )
    }

    /// Returns the PID of the postmaster, if it is running.
    pub fn pid(&self) -> Option<u32> {
        self.running.as_ref().map(|running| running.server.id())
    }

    pub const fn port(&self) -> u16 {
        self.port.number
    }

    /// Starts the server, stopping it first if it is running, and waits until it accepts
    /// connections.
    ///
    /// # Errors
    /// See [`LocalPostgresError`].
    pub async fn restart(&mut self) -> Result<(), LocalPostgresError> {
        if self.running.is_some() {
            self.stop().await?;
        }
        if !self.data_directory().join("PG_VERSION").exists() {
            self.initialize().await?;
        }
        let deadline = Instant::now() + TIMEOUT;
        while !self.launch_and_wait(deadline).await? {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Shuts the server down cleanly, like `pg_ctl stop -m fast`.
    ///
    /// # Errors
    /// See [`LocalPostgresError`].
    pub async fn stop(&mut self) -> Result<(), LocalPostgresError> {
        self.end(Signal::INT).await
    }

    /// Kills the server to simulate a crash. It runs crash recovery on the next start.
    ///
    /// # Errors
    /// See [`LocalPostgresError`].
    pub async fn kill(&mut self) -> Result<(), LocalPostgresError> {
        self.end(Signal::KILL).await
    }

    /// Kills the server, deletes its data and starts an empty server at the same address.
    ///
    /// # Errors
    /// See [`LocalPostgresError`].
    pub async fn wipe(&mut self) -> Result<(), LocalPostgresError> {
        self.end(Signal::KILL).await?;
        std::fs::remove_dir_all(self.data_directory())
            .map_err(io("failed to remove the data directory"))?;
        self.restart().await
    }

    /// Finds the binaries, the user and a free port, without starting anything.
    fn prepare(directory: &Path) -> Result<Self, LocalPostgresError> {
        let binaries = Binaries::find().ok_or(LocalPostgresError::NotInstalled)?;
        let user = User::to_run_as().ok_or(LocalPostgresError::NoUser)?;
        user.chown_directory(directory)
            .map_err(io(directory.display()))?;
        let directory = directory.to_owned();
        let port = Port::free().map_err(io("failed to find a free port"))?;
        Ok(Self {
            binaries,
            user,
            directory,
            port,
            running: None,
            settings: &[],
            temporary: None,
        })
    }

    async fn initialize(&self) -> Result<(), LocalPostgresError> {
        let data = self.data_directory();
        let mut initdb = self.command("initdb");
        initdb
            .arg("-D")
            .arg(&data)
            .args(["-U", SUPERUSER, "-A", "trust", "-E", "UTF8"]);
        initdb.args(["--locale=C", "--data-checksums", "--no-instructions"]);
        if self.temporary.is_some() {
            initdb.arg("--no-sync");
        }
        initdb.stdin(Stdio::null());
        let output = tokio::process::Command::from(initdb)
            .output()
            .await
            .map_err(io("failed to run initdb"))?;
        if output.status.success() {
            return Ok(());
        }
        let log = String::from_utf8_lossy(&output.stderr).into_owned();
        Err(LocalPostgresError::Server {
            what: "initdb failed".to_owned(),
            log,
        })
    }

    /// Returns `false` if the server exited during startup. After a kill, processes left over from
    /// the old server may still block the new one.
    async fn launch_and_wait(&mut self, deadline: Instant) -> Result<bool, LocalPostgresError> {
        let mut running = self.launch()?;
        loop {
            if self.is_ready().await {
                self.running = Some(running);
                return Ok(true);
            }
            let gone = running
                .server
                .try_wait()
                .map_err(io("failed to wait for PostgreSQL"))?
                .is_some();
            if Instant::now() > deadline {
                let what = format!("PostgreSQL did not become ready within {TIMEOUT:?}");
                return Err(LocalPostgresError::Server {
                    what,
                    log: self.log_tail(),
                });
            }
            if gone {
                // Another process may have taken the port since it was chosen.
                if self.port.has_listener() {
                    self.port = Port::free().map_err(io("failed to find a free port"))?;
                }
                return Ok(false);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn launch(&self) -> Result<Running, LocalPostgresError> {
        let log = File::create(self.log_file()).map_err(io("failed to create the server log"))?;
        let errors = log
            .try_clone()
            .map_err(io("failed to open the server log"))?;
        let mut server = self.command("postgres");
        server
            .arg("-D")
            .arg(self.data_directory())
            .arg("-k")
            .arg(self.socket_directory());
        server.arg("-p").arg(self.port().to_string());
        let defaults = [
            "listen_addresses=127.0.0.1,::1",
            "shared_buffers=32MB",
            "max_connections=50",
        ];
        for setting in defaults.iter().chain(self.settings) {
            server.args(["-c", setting]);
        }
        let server = server
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .spawn();
        let server = server.map_err(io("failed to start postgres"))?;
        let mut running = Running {
            server,
            watchdog: None,
        };
        let watchdog = self
            .watch(running.server.id())
            .map_err(io("failed to start the watchdog"))?;
        running.watchdog = Some(watchdog);
        Ok(running)
    }

    /// Starts a watchdog that stops the server when this process exits. It then waits up to 10 s
    /// for the server to exit and removes the temporary directory, if there is one.
    fn watch(&self, server: u32) -> std::io::Result<Child> {
        const SCRIPT: &str = r#"
            read -r _; kill -QUIT "$1"
            [ -n "$2" ] || exit 0
            tries=0
            while kill -0 "$1" && [ $tries -lt 100 ]; do sleep 0.1; tries=$((tries + 1)); done
            rm -rf "$2""#;
        let temporary = self.temporary.as_ref().map_or(Path::new(""), TempDir::path);
        let mut shell = Command::new("sh");
        shell
            .args(["-c", SCRIPT, "sh", &server.to_string()])
            .arg(temporary);
        shell.current_dir("/").process_group(0);
        self.user.run_as(&mut shell);
        shell
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
    }

    async fn is_ready(&self) -> bool {
        let options = PgConnectOptions::new_without_pgpass()
            .socket(self.socket_directory())
            .port(self.port())
            .username(SUPERUSER)
            .database("postgres")
            .ssl_mode(PgSslMode::Disable);
        match options.connect().await {
            Ok(connection) => connection.close().await.is_ok(),
            Err(_) => false,
        }
    }

    /// Signals the server and waits for all of its processes to exit.
    async fn end(&mut self, signal: Signal) -> Result<(), LocalPostgresError> {
        let Some(mut running) = self.running.take() else {
            return Ok(());
        };
        let children = children_of(running.server.id());
        running.signal(signal);
        if signal == Signal::KILL {
            for child in &children {
                send(*child, signal);
            }
        }
        let deadline = Instant::now() + TIMEOUT;
        while !running
            .is_gone(&children)
            .map_err(io("failed to wait for PostgreSQL"))?
        {
            if Instant::now() > deadline {
                let what = format!("PostgreSQL did not stop within {TIMEOUT:?}");
                return Err(LocalPostgresError::Server {
                    what,
                    log: self.log_tail(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Builds a command that runs in its own process group. Ctrl-C then reaches only this process,
    /// which can stop the server last.
    fn command(&self, binary: &str) -> Command {
        let mut command = self.binaries.command(binary);
        command
            .current_dir(&self.directory)
            .env("LC_ALL", "C")
            .process_group(0);
        self.user.run_as(&mut command);
        command
    }

    fn data_directory(&self) -> PathBuf {
        self.directory.join("data")
    }

    fn socket_directory(&self) -> &Path {
        &self.directory
    }

    fn log_file(&self) -> PathBuf {
        self.directory.join("postgres.log")
    }

    fn log_tail(&self) -> String {
        let text = std::fs::read_to_string(self.log_file()).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}
