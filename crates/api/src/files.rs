//! Reads the files that people write, in the same way in every binary.
//!
//! [`text`] handles encodings, and [`yaml`] and [`tokens`] build on it, as does
//! [`clean_pem`](crate::rest::security::clean_pem). [`path`] expands `~`. Errors are phrased to
//! follow the file's name, which the caller adds.

pub mod path;
pub mod text;
pub mod tokens;
pub mod yaml;
