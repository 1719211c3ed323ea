//! The process's limit on open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// `OPEN_MAX` on macOS, whose hard limit is unlimited, but which rejects an unlimited soft limit.
const OPEN_MAX: u64 = 10_240;

/// Raises the soft limit on open files to the hard limit. Shells and supervisors often default to
/// 1024, so a thousand idle clients could leave the log unable to open its next segment.
pub fn raise_open_files() {
    if let Some(wanted) = raised(getrlimit(Resource::Nofile))
        && let Err(error) = setrlimit(Resource::Nofile, wanted)
    {
        tracing::warn!(%error, "failed to raise the open file limit from {}", open_files());
    }
}

/// Returns `None` if the soft limit is already as high as it can be.
fn raised(Rlimit { current, maximum }: Rlimit) -> Option<Rlimit> {
    let highest = maximum.unwrap_or(OPEN_MAX);
    (current? < highest).then_some(Rlimit {
        current: Some(highest),
        maximum,
    })
}

/// Returns the maximum number of open files and connections.
pub fn open_files() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        let hard = getrlimit(Resource::Nofile).maximum;
        let lowered = Rlimit {
            current: Some(hard.unwrap_or(u64::MAX).min(1_000)),
            maximum: hard,
        };
        setrlimit(Resource::Nofile, lowered).unwrap();
        raise_open_files();
        assert_eq!(open_files(), hard.unwrap_or(OPEN_MAX));
    }

    #[test]
    fn unlimited_hard_limit_gives_a_finite_soft_limit_and_never_a_lower_one() {
        let soft = |current| Rlimit {
            current,
            maximum: None,
        };
        assert_eq!(raised(soft(Some(256))), Some(soft(Some(OPEN_MAX))));
        assert_eq!(raised(soft(Some(OPEN_MAX + 1))), None);
        assert_eq!(raised(soft(None)), None);
    }
}
