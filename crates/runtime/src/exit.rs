//! Process exit codes. They are a stable interface that supervisors and tests depend on.

use std::process::ExitCode;

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Code 0: success or graceful shutdown.
    Done,
    /// Code 1: an external failure, such as a port in use or an unreachable server.
    Failed,
    /// Code 2: invalid arguments or configuration.
    Usage,
    /// Code 3: the data directory is locked, missing, corrupt or another node's, or a backup is
    /// unusable.
    DataDirectory,
    /// Code 4: writing or syncing the log failed. This is never retried, because the state on disk
    /// is unknown.
    LogFailed,
    /// Code 5: committed entries were lost; the database has entries that the log does not.
    LostEntries,
    /// Code 6: a server component exited unexpectedly, which indicates a bug.
    Defect,
    /// Code 7: this node's state differs from the majority's.
    Corrupt,
}

impl Exit {
    pub fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::DataDirectory => 3,
            Self::LogFailed => 4,
            Self::LostEntries => 5,
            Self::Defect => 6,
            Self::Corrupt => 7,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

/// A fatal error, with its exit code and a message for the user.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub exit: Exit,
    /// Printed to stderr unless it is empty.
    pub message: String,
}

impl Failure {
    pub fn new(exit: Exit, message: impl std::fmt::Display) -> Self {
        Self {
            exit,
            message: message.to_string(),
        }
    }

    /// Exits successfully and silently, for when stdout has been closed.
    pub fn quiet() -> Self {
        Self::new(Exit::Done, "")
    }

    /// Creates an external failure with exit code 1.
    pub fn failed(message: impl std::fmt::Display) -> Self {
        Self::new(Exit::Failed, message)
    }
}

impl From<crate::config::ConfigError> for Failure {
    fn from(error: crate::config::ConfigError) -> Self {
        Self::new(Exit::Usage, error)
    }
}

/// Returns the innermost error's message ("Connection refused"), since the outer ones are usually
/// generic ("transport error").
pub fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
