//! Configuration errors. Each one identifies the key, the offending value and what was expected.

use std::fmt;

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    Default,
    /// Holds the path of the configuration file.
    File(String),
    /// Holds the name of the variable.
    Environment(String),
    /// Holds the flag, including its leading dashes.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => write!(f, "default"),
            Self::File(path) => write!(f, "file {path}"),
            Self::Environment(name) => write!(f, "environment variable {name}"),
            Self::Flag(name) => write!(f, "flag {name}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read configuration file {path}: {reason}")]
    Unreadable { path: String, reason: String },
    #[error("configuration file {path} is not valid YAML: {reason}")]
    NotYaml {
        path: String,
        /// The cause, including the line number.
        reason: String,
    },
    #[error("unknown key `{key}` ({origin}){hint}")]
    UnknownKey {
        key: String,
        origin: Origin,
        /// A "did you mean" suffix, or empty if no known key is similar.
        hint: String,
    },
    /// A key or variable has its former name. Ignoring it could drop credentials or TLS.
    #[error("`{key}` ({origin}) was renamed; use `{current}`")]
    Renamed {
        key: String,
        origin: Origin,
        current: String,
    },
    /// A required key is not set.
    #[error("`{key}` is not set; expected {rule}")]
    Missing {
        key: &'static str,
        /// Describes a valid value, phrased to follow "expected".
        rule: &'static str,
    },
    #[error("invalid value `{value}` for `{key}` ({origin}): expected {rule}")]
    Invalid {
        key: String,
        value: String,
        origin: Origin,
        /// Describes a valid value, phrased to follow "expected".
        rule: String,
    },
}
