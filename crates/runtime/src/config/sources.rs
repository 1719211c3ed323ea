//! The sources of configuration values.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use serde_json::Value;

use super::Origin;

/// The configuration sources, in increasing order of precedence.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The YAML file, if one was given.
    pub file: Option<PathBuf>,
    pub environment: BTreeMap<String, String>,
    /// Flags as `(key, value)` pairs.
    pub flags: Vec<(String, String)>,
}

impl Sources {
    /// Combines the given file and flags with this process's environment. Variables that are not
    /// valid Unicode cannot be settings and are skipped.
    pub fn of_process(file: Option<PathBuf>, flags: Vec<(String, String)>) -> Self {
        let unicode = |(name, value): (OsString, OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        Self {
            file,
            environment: std::env::vars_os().filter_map(unicode).collect(),
            flags,
        }
    }
}

/// A value and its origin.
#[derive(Clone, Debug)]
pub(super) struct RawValue {
    pub(super) value: Value,
    pub(super) origin: Origin,
}

/// The values of known settings, keyed by path.
pub(super) type Table = BTreeMap<&'static str, RawValue>;
