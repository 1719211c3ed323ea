//! The errors of a local PostgreSQL server.

use std::fmt;

/// A failure to start or stop the server.
#[derive(Debug, thiserror::Error)]
pub enum LocalPostgresError {
    #[error(
        "cannot find the PostgreSQL server binaries (initdb, postgres) in \
         $DMQ_TEST_POSTGRES_BIN, /usr/lib/postgresql/*/bin or $PATH; install the Debian package \
         'postgresql'"
    )]
    NotInstalled,
    /// This process runs as root, and there is no unprivileged user to switch to.
    #[error("PostgreSQL cannot run as root, and neither user 'postgres' nor 'nobody' exists")]
    NoUser,
    /// A file or process operation failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation that failed, or the path it failed on.
        what: String,
        source: std::io::Error,
    },
    /// The server failed to start or stop.
    #[error("{what}; last lines of the log:\n{log}")]
    Server {
        what: String,
        /// The last lines of the server's log.
        log: String,
    },
}

pub(super) fn io(what: impl fmt::Display) -> impl FnOnce(std::io::Error) -> LocalPostgresError {
    let what = what.to_string();
    move |source| LocalPostgresError::Io { what, source }
}
