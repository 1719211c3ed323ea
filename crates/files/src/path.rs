//! Tilde expansion for paths. A shell expands `~` only at the start of a word, so it
//! survives in a YAML file, a systemd unit or `--log-dir=~/x`. Used literally, it would create a
//! directory named `~`.

use std::path::{Path, PathBuf};

/// Expands a leading `~`. On failure, returns a description of the expected value.
pub fn expand(text: &str) -> Result<PathBuf, String> {
    expand_at(text, std::env::home_dir())
}

/// Expands a leading `~` in the path of a file that a flag or a context names.
pub fn resolve(path: &Path) -> Result<PathBuf, String> {
    match path.to_str().filter(|_| path.starts_with("~")) {
        Some(text) => expand(text).map_err(|rule| format!("expected {rule}")),
        None => Ok(path.to_owned()),
    }
}

fn expand_at(text: &str, home: Option<PathBuf>) -> Result<PathBuf, String> {
    let text = text.trim();
    if text.starts_with('$') {
        return Err("a literal path (environment variables are not expanded)".to_owned());
    }
    let Some(below) = text.strip_prefix('~') else {
        return Ok(text.into());
    };
    let home = home.filter(|home| home.is_absolute());
    match (below, below.strip_prefix('/'), home) {
        ("", _, Some(home)) => Ok(home),
        (_, Some(below), Some(home)) => Ok(home.join(below.trim_start_matches('/'))),
        ("", ..) | (_, Some(_), None) => {
            Err("a path without `~`, because HOME is not set".to_owned())
        }
        _ => Err("a path that starts with `~/` (`~user` is not supported)".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tilde_expands_to_the_home_directory() {
        let home = Some(PathBuf::from("/home/ada"));
        let at = |text| expand_at(text, home.clone()).unwrap();
        assert_eq!(at("~"), Path::new("/home/ada"));
        assert_eq!(at("~/dmq"), Path::new("/home/ada/dmq"));
        assert_eq!(at("~//dmq"), Path::new("/home/ada/dmq"));
        assert_eq!(at("./~/dmq"), Path::new("./~/dmq"));
        assert_eq!(at("data~"), Path::new("data~"));
    }

    #[test]
    fn variables_and_other_users_homes_are_rejected() {
        let home = Some(PathBuf::from("/home/ada"));
        for text in ["~bob/dmq", "~dmq", "$HOME/dmq", "${HOME}/dmq"] {
            assert!(expand_at(text, home.clone()).is_err(), "{text}");
        }
        assert!(expand_at("~/dmq", None).unwrap_err().contains("HOME"));
        assert!(
            expand_at("~", Some(PathBuf::new()))
                .unwrap_err()
                .contains("HOME")
        );
    }
}
