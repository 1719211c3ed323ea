//! The nodes' databases, which faults can kill, empty or freeze.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::Context as _;
use clap::ValueEnum;

use crate::local::{Postgres, Quorum};

/// Database name, the same on every server.
const DATABASE: &str = "projection";

/// Database backend for the projections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum StoreKind {
    /// One SQLite file in each node's data directory.
    Sqlite,
    /// One PostgreSQL server per node.
    Postgres,
}

/// One database per node.
#[derive(Debug)]
pub(super) enum Databases {
    /// The nodes create the files themselves.
    Sqlite,
    /// Ordered by node ID.
    Postgres(Vec<Postgres>),
}

impl Databases {
    pub(super) async fn start(store: StoreKind, nodes: u32) -> anyhow::Result<Self> {
        if store == StoreKind::Sqlite {
            return Ok(Self::Sqlite);
        }
        let mut servers = Vec::new();
        // Start one extra server for the spare node.
        for _ in 0..=nodes {
            servers.push(Postgres::start().await?);
        }
        Ok(Self::Postgres(servers))
    }

    /// Creates the databases and returns their URLs. The list is empty for SQLite.
    pub(super) fn urls(&self) -> anyhow::Result<Vec<String>> {
        self.servers()
            .iter()
            .map(|server| server.create_database(DATABASE))
            .collect()
    }

    fn servers(&self) -> &[Postgres] {
        match self {
            Self::Sqlite => &[],
            Self::Postgres(servers) => servers,
        }
    }

    /// Kills all servers with SIGKILL.
    pub(super) async fn kill(&mut self) -> anyhow::Result<()> {
        if let Self::Postgres(servers) = self {
            for server in servers {
                server.kill().await?;
            }
        }
        Ok(())
    }

    pub(super) async fn restart(&mut self) -> anyhow::Result<()> {
        if let Self::Postgres(servers) = self {
            for server in servers {
                server.restart().await?;
            }
        }
        Ok(())
    }

    /// Empties one node's database. With SQLite, the node is killed and restarted, because the file
    /// cannot be removed while it is in use.
    pub(super) fn empty(&self, quorum: &mut Quorum, id: u32) -> anyhow::Result<()> {
        if let Some(server) = self.servers().get(id as usize - 1) {
            return server.empty_database(DATABASE);
        }
        quorum.node(id)?.kill()?;
        let file = file(quorum, id);
        for suffix in ["", "-wal", "-shm"] {
            let path = PathBuf::from(format!("{}{suffix}", file.display()));
            if path.exists() {
                std::fs::remove_file(path)?;
            }
        }
        quorum.node(id)?.start()
    }

    /// Blocks all databases until [`Self::thaw`] is called.
    pub(super) fn freeze(&self, quorum: &Quorum, ids: &[u32]) -> anyhow::Result<FreezeGuard> {
        if let Self::Postgres(servers) = self {
            servers.iter().for_each(Postgres::pause);
            return Ok(FreezeGuard { _locks: Vec::new() });
        }
        let locks = ids.iter().map(|id| lock(&file(quorum, *id)));
        Ok(FreezeGuard {
            _locks: locks.collect::<anyhow::Result<_>>()?,
        })
    }

    /// Unblocks the databases.
    pub(super) fn thaw(&self, frozen: Option<FreezeGuard>) {
        self.servers().iter().for_each(Postgres::resume);
        drop(frozen);
    }
}

/// Guard for frozen databases. Dropping it releases the SQLite locks.
#[derive(Debug)]
pub(super) struct FreezeGuard {
    _locks: Vec<Lock>,
}

/// A process that holds the write lock on a SQLite file until it exits.
#[derive(Debug)]
struct Lock(Child);

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn lock(file: &Path) -> anyhow::Result<Lock> {
    let mut child = Command::new("sqlite3")
        .arg(file)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .context("failed to start sqlite3")?;
    let input = child.stdin.as_mut().context("stdin is not piped")?;
    // The transaction stays open for as long as stdin does.
    input.write_all(b".timeout 10000\nBEGIN EXCLUSIVE;\n")?;
    input.flush()?;
    Ok(Lock(child))
}

fn file(quorum: &Quorum, id: u32) -> PathBuf {
    quorum.data_directory(id).join("metadata.db")
}
