//! A quorum of real KRaft controllers, which tests migrate from and to.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rustix::process::Signal;

use super::Distribution;
use super::server::Server;

/// KRaft controllers with the listener `CONTROLLER`. Dropping it kills the processes.
#[derive(Debug)]
pub struct Controllers {
    /// The metadata directory of each controller.
    pub dirs: Vec<PathBuf>,
    servers: Vec<Server>,
}

impl Controllers {
    /// Creates a controller for each ID and port, without starting it. Its metadata directory is
    /// `parent/controller-ID`. `settings` must list the voters or the bootstrap servers.
    pub fn new(
        distribution: &Distribution,
        parent: &Path,
        voters: &[(u32, u16)],
        settings: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        let (mut dirs, mut servers) = (Vec::new(), Vec::new());
        for (id, port) in voters {
            let name = format!("KRaft controller {id}");
            let mut server = Server::new(name, distribution, parent.join(format!("server-{id}")))?;
            let dir = parent.join(format!("controller-{id}"));
            server.set("process.roles", "controller");
            server.set("node.id", &id.to_string());
            server.set("controller.listener.names", "CONTROLLER");
            server.set("listeners", &format!("CONTROLLER://127.0.0.1:{port}"));
            server.set("log.dirs", &dir.display().to_string());
            for (key, value) in settings {
                server.set(key, value);
            }
            dirs.push(dir);
            servers.push(server);
        }
        Ok(Self { dirs, servers })
    }

    /// Creates the controllers that `kafka export` has written to `output`, with their properties.
    pub fn exported(
        distribution: &Distribution,
        output: &Path,
        voters: &[(u32, u16)],
    ) -> anyhow::Result<Self> {
        let mut controllers = Self::new(distribution, output, voters, &[])?;
        for (dir, server) in controllers.dirs.iter().zip(&mut controllers.servers) {
            server.replace_properties(&fs::read_to_string(dir.join("controller.properties"))?);
        }
        Ok(controllers)
    }

    /// Sets a property of every controller for subsequent starts.
    pub fn set(&mut self, key: &str, value: &str) {
        for server in &mut self.servers {
            server.set(key, value);
        }
    }

    /// Sets the cluster ID with which the directories are formatted.
    pub fn set_cluster_id(&mut self, id: &str) {
        for server in &mut self.servers {
            id.clone_into(&mut server.cluster_id);
        }
    }

    /// Writes the first controller's configuration file, and returns its path.
    pub fn write_properties(&self) -> anyhow::Result<PathBuf> {
        let first = self.servers.first().context("there is no controller")?;
        first.write_properties()
    }

    /// Runs `kafka-storage.sh format` for each controller, with additional arguments.
    pub async fn format(&self, arguments: &[&str]) -> anyhow::Result<()> {
        for server in &self.servers {
            server.format(arguments).await?;
        }
        Ok(())
    }

    /// Starts all controllers, and waits until they serve requests.
    pub async fn start(&mut self) -> anyhow::Result<()> {
        self.servers.iter_mut().try_for_each(Server::start)?;
        for server in &mut self.servers {
            server.wait_until_ready().await?;
        }
        Ok(())
    }

    /// Shuts all controllers down at once. Fails if one has logged a metadata fault or had exited.
    pub async fn stop(&mut self) -> anyhow::Result<()> {
        let processes = self.servers.iter_mut().map(Server::take_process);
        let mut processes = processes.collect::<anyhow::Result<Vec<_>>>()?;
        for process in &processes {
            process.signal(Signal::TERM)?;
        }
        for process in &mut processes {
            process.wait().await.with_context(|| self.log_tails())?;
        }
        Ok(())
    }

    /// Returns the end of each log, for failure messages.
    pub fn log_tails(&self) -> String {
        self.servers.iter().map(Server::log_tail).collect()
    }
}
