//! Explains why a container of a broker's pod is not running.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};

use super::pod;
use crate::report::cut;

/// Maximum length of a quoted error, in bytes.
const ERROR_MAX: usize = 400;
/// The reasons for which every container waits at first.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

pub(super) fn describe(pod: &Pod) -> Option<String> {
    let init = pod
        .status
        .as_ref()?
        .init_container_statuses
        .iter()
        .flatten();
    let of_init = init.filter(|it| !it.ready).find_map(|it| {
        Some(format!(
            "its init container {} {}",
            it.name,
            of_container(it)?
        ))
    });
    of_init.or_else(|| {
        Some(format!(
            "its container {}",
            of_container(pod::container(pod)?)?
        ))
    })
}

fn of_container(container: &ContainerStatus) -> Option<String> {
    let mut states = container.state.iter().chain(&container.last_state);
    let Some(exit) = states.find_map(|it| it.terminated.as_ref()) else {
        let reason = container
            .state
            .as_ref()?
            .waiting
            .as_ref()?
            .reason
            .as_deref()?;
        return (!STARTING.contains(&reason)).then(|| format!("is waiting ({reason})"));
    };
    let reason = exit.reason.as_deref()?;
    // The log of a process that was killed does not have the cause.
    let log = exit.message.as_deref().filter(|_| exit.exit_code <= 128);
    Some(match log.and_then(error_line) {
        Some(error) => format!("has exited ({reason}): {}", cut(error, ERROR_MAX)),
        None => format!("has exited ({reason})"),
    })
}

/// Returns the innermost cause of the last Java stack trace in a log, or else its last line.
fn error_line(log: &str) -> Option<&str> {
    let lines: Vec<&str> = log.lines().filter(|it| !it.trim().is_empty()).collect();
    let is_frame = |line: &str| line.starts_with('\t');
    let line = if let Some(last_frame) = lines.iter().rposition(|it| is_frame(it)) {
        // A long trace may have pushed its exception out of the log's tail.
        let mut before = lines[..last_frame].iter();
        before.rfind(|it| !is_frame(it) && !it.contains(".java:") && !it.contains(".scala:"))?
    } else {
        lines.last()?
    };
    let prefixes = ["Caused by: ", "Exception in thread \"main\" "];
    let bare = prefixes.iter().find_map(|it| line.strip_prefix(it));
    Some(bare.unwrap_or(line).trim().trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::error_line;

    #[test]
    fn error_is_the_root_cause_or_the_last_line() {
        let frame = "\tat a.B.c(B.java:1)";
        for (log, expected) in [
            (
                format!("Exception in thread \"main\" a.E: 7d\n{frame}\n"),
                Some("a.E: 7d"),
            ),
            (
                format!(
                    "a.E: outer\n{frame}\nCaused by: a.F: inner.\n{frame}\n\t... 3 more\nINFO shutting down"
                ),
                Some("a.F: inner"),
            ),
            (
                "Waiting\nInvalid maximum heap size\n\n".to_owned(),
                Some("Invalid maximum heap size"),
            ),
            (format!("c(B.java:1)\n{frame}\nINFO shutting down"), None),
            (String::new(), None),
        ] {
            assert_eq!(error_line(&log), expected, "{log}");
        }
    }
}
