//! A real KRaft controller, which tests compare our listener with.

use tempfile::TempDir;

use super::server::Server;
use super::{Connection, Distribution, FORMAT_FEATURES, ID_BASE};
use crate::local::free_port;

/// A KRaft quorum of one controller, with the cluster ID, node ID, feature levels and
/// `min.insync.replicas` of our node 1. Dropping it kills the process and deletes its files.
#[derive(Debug)]
pub struct Controller {
    /// The port of the plaintext listener `CONTROLLER`.
    pub port: u16,
    server: Server,
    _dir: TempDir,
}

impl Controller {
    /// Formats and starts a controller, and waits until it serves requests. `settings` are added to
    /// its properties.
    pub async fn start(
        distribution: &Distribution,
        settings: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("dmq-kraft-").tempdir()?;
        let name = "the KRaft controller".to_owned();
        let mut server = Server::new(name, distribution, dir.path().to_path_buf())?;
        let (id, port) = (ID_BASE + 1, free_port()?);
        let logs = dir.path().join("logs");
        server.set("process.roles", "controller");
        server.set("node.id", &id.to_string());
        server.set(
            "controller.quorum.voters",
            &format!("{id}@127.0.0.1:{port}"),
        );
        server.set("controller.listener.names", "CONTROLLER");
        server.set("listeners", &format!("CONTROLLER://127.0.0.1:{port}"));
        server.set("log.dirs", &logs.display().to_string());
        server.set("min.insync.replicas", "2");
        for (key, value) in settings {
            server.set(key, value);
        }
        server.format(&FORMAT_FEATURES).await?;
        server.start()?;
        server.wait_until_ready().await?;
        Ok(Self {
            port,
            server,
            _dir: dir,
        })
    }

    pub async fn connect(&self) -> anyhow::Result<Connection> {
        Connection::open(self.port).await
    }

    /// Fails if the controller has logged a metadata fault or has exited.
    pub fn check(&mut self) -> anyhow::Result<()> {
        self.server.check()
    }

    /// Returns the end of the log, for failure messages.
    pub fn log_tail(&self) -> String {
        self.server.log_tail()
    }
}
