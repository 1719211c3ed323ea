//! Reads why a container exited. After a failure, Kubernetes fills the termination message with
//! the tail of the container's log, of which only the final error belongs in a status.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::ContainerStateTerminated;

use crate::report::cut;

/// Maximum length of a quoted error, in bytes.
const ERROR_MAX: usize = 400;
/// The kubelet keeps the last 2,048 bytes of the log, so a tail this long may start in mid-line.
const FULL_TAIL: usize = 2_000;
/// The node prints this before a fatal error.
const ERROR_PREFIX: &str = "dmq-metadata: ";
/// A process that is killed by a signal is reported with this exit code plus the signal's number.
const SIGNAL_BASE: i32 = 128;

/// Returns the result of a task's container or, if it failed, the cause.
pub(super) fn message(ended: &ContainerStateTerminated) -> Option<String> {
    if ended.exit_code == 0 {
        return ended.message.clone();
    }
    if is_out_of_memory(ended) {
        let cause = "the container exceeded its memory limit; raise it in spec.pod.resources";
        return Some(cause.to_owned());
    }
    error(ended)
}

/// Whether the container was killed for exceeding its memory limit, possibly while the runtime was
/// still starting it.
pub(super) fn is_out_of_memory(ended: &ContainerStateTerminated) -> bool {
    let message = ended.message.as_deref().unwrap_or_default();
    ended.reason.as_deref() == Some("OOMKilled")
        || never_started(ended) && message.contains("OOM-killed")
}

/// Whether the runtime failed to start the container, in which case it wrote the message.
pub(super) fn never_started(ended: &ContainerStateTerminated) -> bool {
    matches!(
        ended.reason.as_deref(),
        Some("StartError" | "ContainerCannotRun")
    )
}

/// Returns the signal that killed the container, if any. Most runtimes only report the exit code.
pub(super) fn signal(ended: &ContainerStateTerminated) -> Option<i32> {
    let reported = ended.signal.filter(|signal| *signal != 0);
    let encoded = ended.exit_code.saturating_sub(SIGNAL_BASE);
    reported.or((1..=64).contains(&encoded).then_some(encoded))
}

/// Returns the error that one of our binaries printed before it exited, as a single line. A process
/// that was killed had no chance to print one.
pub(super) fn error(ended: &ContainerStateTerminated) -> Option<String> {
    if is_out_of_memory(ended) || signal(ended).is_some() {
        return None;
    }
    let output = ended.message.as_deref()?;
    let partial = usize::from(output.len() >= FULL_TAIL);
    let lines: Vec<&str> = output.lines().skip(partial).collect();
    // Usage errors, panics and the errors of the operator's tasks have no prefix.
    let after_log = || {
        let last = lines.iter().rposition(|line| is_log_record(line));
        last.map_or(0, |last| last + 1)
    };
    let start = lines
        .iter()
        .rposition(|line| line.starts_with(ERROR_PREFIX))
        .unwrap_or_else(after_log);
    let words: Vec<&str> = lines[start..]
        .iter()
        .take_while(|line| !is_log_record(line))
        .flat_map(|line| line.trim_start_matches(ERROR_PREFIX).split_whitespace())
        .collect();
    (!words.is_empty()).then(|| cut(&words.join(" "), ERROR_MAX))
}

/// Whether the line is a log record in the `json` or the `human` format.
fn is_log_record(line: &str) -> bool {
    let first = line.split_whitespace().next().unwrap_or_default();
    first.starts_with("{\"") || first.parse::<Timestamp>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str =
        r#"{"timestamp":"2026-11-23T08:33:29.104Z","level":"INFO","message":"recovered the log"}"#;
    const HUMAN: &str = "2026-11-23T08:33:29.104211Z  INFO recovered the log first=1 last=9";

    fn ended(exit_code: i32, reason: &str, output: &str) -> ContainerStateTerminated {
        ContainerStateTerminated {
            exit_code,
            reason: Some(reason.to_owned()),
            message: Some(output.to_owned()),
            ..ContainerStateTerminated::default()
        }
    }

    fn error_in(output: &str) -> Option<String> {
        error(&ended(1, "Error", output))
    }

    /// The padding moves the start of the kubelet's tail over every byte of a log record.
    #[test]
    fn only_the_error_is_quoted_wherever_the_log_is_cut() {
        for record in [JSON, HUMAN] {
            for padding in 0..=record.len() {
                let log = format!("{record}\n").repeat(40) + record + &" ".repeat(padding);
                for (last, expected) in [
                    (String::new(), None),
                    ("dmq-metadata: no disk\n".to_owned(), Some("no disk")),
                    ("no bucket\n".to_owned(), Some("no bucket")),
                    (
                        format!("dmq-metadata: bad YAML:\n  line 3\n{record}\n"),
                        Some("bad YAML: line 3"),
                    ),
                ] {
                    let output = format!("{log}\n{last}");
                    let tail = &output[output.len() - 2_048..];
                    assert_eq!(error_in(tail).as_deref(), expected, "{tail}");
                }
            }
        }
    }

    #[test]
    fn usage_error_is_quoted_in_one_line() {
        let output = "error: unrecognized subcommand 'restore'\n\nTry '--help'.\n";
        assert_eq!(
            error_in(output).unwrap(),
            "error: unrecognized subcommand 'restore' Try '--help'."
        );
    }

    #[test]
    fn long_error_keeps_its_beginning() {
        let quoted = error_in(&format!("dmq-metadata: the cause {}", "ü".repeat(900))).unwrap();
        assert!(quoted.starts_with("the cause") && quoted.len() <= ERROR_MAX);
    }

    #[test]
    fn task_message_is_its_result_or_the_cause_of_its_failure() {
        let of = |code: i32, reason: &str, output: &str| message(&ended(code, reason, output));
        assert_eq!(of(0, "Completed", JSON).as_deref(), Some(JSON));
        let failed = format!("{JSON}\nno bucket\n");
        assert_eq!(of(1, "Error", &failed).as_deref(), Some("no bucket"));
        assert_eq!(of(139, "Error", &failed), None);
        let by_runtime = "container init was OOM-killed (memory limit too low?)";
        for killed in [
            of(137, "OOMKilled", &failed),
            of(128, "StartError", by_runtime),
        ] {
            assert!(killed.unwrap().ends_with("raise it in spec.pod.resources"));
        }
    }
}
