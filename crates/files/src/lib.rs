//! Reads the files that people write, in the same way in every binary. This crate is internal, and
//! its API may change in any release.
//!
//! [`text`] handles encodings, and [`yaml`], [`pem`], [`tokens`] and [`accounts`] build on it.
//! [`path`] expands `~`. Errors are phrased to follow the file's name, which the caller adds.

pub mod accounts;
pub mod path;
pub mod pem;
pub mod text;
pub mod tokens;
pub mod yaml;
