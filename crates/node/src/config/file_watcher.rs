//! Reads files, and again when they have changed.

use std::error::Error;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

/// Between two looks. Files are compared by content: a volume of Kubernetes replaces them by links.
const INTERVAL: Duration = Duration::from_secs(1);

/// The content of a file. No more than `bytes_max` is held in memory.
///
/// # Errors
/// When the file cannot be read, or is larger.
pub(crate) fn read(file: &Path, bytes_max: u32) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let mut file = std::fs::File::open(file)?.take(u64::from(bytes_max) + 1);
    if file.read_to_end(&mut content)? > bytes_max as usize {
        return Err(io::Error::other(format!(
            "it is larger than {bytes_max} bytes"
        )));
    }
    Ok(content)
}

/// Gives every new content to `take`, for ever, beginning with the present one. An error that lasts is told once, and what was in
/// use stays. `what` names the files in the log.
pub(crate) async fn follow<C, E>(
    what: &'static str,
    read: impl Fn() -> Result<C, E> + Clone + Send + 'static,
    mut take: impl FnMut(&C) -> Result<(), E>,
) where
    C: PartialEq + Send + 'static,
    E: Error + PartialEq + Send + 'static,
{
    let (mut used, mut last, mut told) = (None, None, None);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Ok(content) = tokio::task::spawn_blocking(read.clone()).await else {
            return;
        };
        let result = match content {
            Ok(content) if used.as_ref() == Some(&content) => Ok(content),
            Ok(content) => take(&content).map(|()| {
                if used.is_some() {
                    tracing::info!(what, "the changed files are in use");
                }
                content
            }),
            Err(error) => Err(error),
        };
        match result {
            Ok(content) => (used, last, told) = (Some(content), None, None),
            // One file is written before another: the next look tells whether the error lasts.
            Err(error) if last.as_ref() != Some(&error) => last = Some(error),
            Err(error) if told.as_ref() != Some(&error) => {
                tracing::warn!(%error, "the changed files are not used, the earlier ones are");
                told = Some(error);
            }
            Err(_) => {}
        }
    }
}
