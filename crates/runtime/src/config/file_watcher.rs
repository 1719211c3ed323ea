//! Reads files and reloads them when they change.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, Read};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Polling interval. Files are compared by content because Kubernetes updates a volume by swapping
/// symlinks.
const INTERVAL: Duration = Duration::from_secs(1);

/// Reads a file without buffering more than `bytes_max` bytes.
///
/// # Errors
/// Fails if the file cannot be read or exceeds the limit.
pub fn read(file: &Path, bytes_max: u32) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let mut file = std::fs::File::open(file)?.take(u64::from(bytes_max) + 1);
    if file.read_to_end(&mut content)? > bytes_max as usize {
        return Err(io::Error::other(format!(
            "the file is larger than {bytes_max} bytes"
        )));
    }
    Ok(content)
}

/// The current reload error, if any, of each watched setting.
type Failures = BTreeMap<&'static str, Option<String>>;

/// Watches files and records the result of each setting's latest reload. Clones share the results.
#[derive(Clone, Default)]
pub struct Reloads(Arc<Mutex<Failures>>);

impl Reloads {
    /// Polls forever and passes the initial contents and every change to `take`. `setting`
    /// identifies the files in logs and metrics.
    pub async fn follow<C, E>(
        self,
        setting: &'static str,
        read: impl Fn() -> Result<C, E> + Clone + Send + 'static,
        mut take: impl FnMut(&C) -> Result<(), E>,
    ) where
        C: PartialEq + Send + 'static,
        E: Display + Send + 'static,
    {
        let mut last = LastRead::Nothing;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let Ok(content) = tokio::task::spawn_blocking(read.clone()).await else {
                return;
            };
            self.record(setting, last.reload(setting, content, &mut take));
        }
    }

    /// Periodically validates a file that is read on demand, so that problems surface before it is
    /// needed.
    pub async fn check<E: Display + Send + 'static>(
        self,
        setting: &'static str,
        check: impl Fn() -> Result<(), E> + Clone + Send + 'static,
    ) {
        self.follow(setting, check, |&()| Ok(())).await;
    }

    /// Returns the result of each setting's latest reload.
    pub fn failures(&self) -> Failures {
        self.lock().clone()
    }

    fn record(&self, setting: &'static str, failure: Option<String>) {
        let before = self.lock().insert(setting, failure.clone()).flatten();
        if let Some(error) = failure.filter(|error| before.as_ref() != Some(error)) {
            tracing::warn!(setting, %error, "failed to reload; retrying every second");
        }
    }

    fn lock(&self) -> MutexGuard<'_, Failures> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The outcome of the previous poll.
#[derive(PartialEq)]
enum LastRead<C> {
    Nothing,
    Used(C),
    Failed,
}

impl<C: PartialEq> LastRead<C> {
    /// Applies the contents if they have changed. Reports an error only from the second consecutive
    /// failure, because a certificate and its key are not updated atomically.
    fn reload<E: Display>(
        &mut self,
        setting: &str,
        content: Result<C, E>,
        mut take: impl FnMut(&C) -> Result<(), E>,
    ) -> Option<String> {
        let taken = content.and_then(|content| {
            if !matches!(&*self, Self::Used(used) if *used == content) {
                take(&content)?;
                if *self != Self::Nothing {
                    tracing::info!(setting, "reloaded changed files");
                }
            }
            Ok(content)
        });
        match taken {
            Ok(content) => {
                *self = Self::Used(content);
                None
            }
            Err(error) => {
                let before = std::mem::replace(self, Self::Failed);
                (before == Self::Failed).then(|| error.to_string())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reload_failure_is_reported_from_the_second_attempt_until_fixed() {
        let (mut last, mut taken) = (LastRead::Nothing, Vec::new());
        let polls = [Ok(1), Ok(1), Ok(0), Ok(2), Ok(0), Err("gone"), Ok(0), Ok(2)];
        let failures = polls.map(|content| {
            last.reload("a.file", content, |content: &u32| {
                taken.push(*content);
                if *content == 0 {
                    Err("invalid")
                } else {
                    Ok(())
                }
            })
        });
        assert_eq!(
            failures.each_ref().map(Option::as_deref),
            [
                None,
                None,
                None,
                None,
                None,
                Some("gone"),
                Some("invalid"),
                None
            ]
        );
        assert_eq!(taken, [1, 0, 2, 0, 0, 2]);
    }
}
