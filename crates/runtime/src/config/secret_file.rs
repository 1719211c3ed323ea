//! Reads a password or a key from its file.

use std::path::Path;

use dmq_files::text;
use dmq_settings::Setting;

use super::file_watcher;

const BYTES_MAX: u32 = 16 << 10;

/// Reads a file that has one line. Errors name the setting, and never quote the file.
pub(crate) fn read_secret(setting: Setting, file: &Path) -> Result<String, String> {
    let unusable = |reason: &str| {
        let file = file.display();
        format!("cannot use `{setting}` ({file}): {reason}")
    };
    let bytes = file_watcher::read(file, BYTES_MAX).map_err(|error| error.to_string());
    let content = bytes.and_then(|bytes| text::decode(&bytes));
    let content = content.map_err(|reason| unusable(&reason))?;
    match content.trim_end_matches(['\r', '\n']) {
        line if line.trim_ascii().is_empty() => {
            Err(unusable("the file contains no password or key"))
        }
        lines if lines.contains('\n') => Err(unusable("the file has more than one line")),
        password => Ok(password.to_owned()),
    }
}
