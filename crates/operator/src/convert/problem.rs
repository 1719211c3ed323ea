//! Explains why a pod is not running, quoting Kubernetes where possible, but never a log.

use dmq_crd::Reason;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};

use super::termination;
use crate::desired;
use crate::observed::Problem;

/// Maximum number of characters to quote from Kubernetes' reason why a container is waiting.
const QUOTE_MAX: usize = 300;
/// Kubernetes resets a container's restart backoff after it has run for this long.
const BACKOFF_RESET: SignedDuration = SignedDuration::from_mins(10);

/// Returns why the pod is not running, or `None` if it is running or starting normally.
pub(super) fn problem(pod: &Pod) -> Option<Problem> {
    let status = pod.status.as_ref()?;
    if status.phase.as_deref() == Some("Failed") {
        let reason = status.reason.as_deref().unwrap_or("Failed");
        let message = status.message.as_deref().unwrap_or("the pod has failed");
        return Some(in_one_line(reason.into(), message));
    }
    unschedulable(pod).or_else(|| {
        let first = status.init_container_statuses.iter().flatten();
        let rest = status.container_statuses.iter().flatten();
        first.chain(rest).find_map(of_container)
    })
}

/// Returns why a crash-looping container that is running again last stopped. A crash does not
/// explain a pod that has been Ready since the restart.
pub(super) fn last_crash(pod: &Pod, unready_since: Timestamp) -> Option<Problem> {
    let status = pod.status.as_ref()?;
    let first = status.init_container_statuses.iter().flatten();
    let rest = status.container_statuses.iter().flatten();
    first.chain(rest).find_map(|container| {
        let running = container.state.as_ref()?.running.as_ref()?;
        let restarted = running.started_at.as_ref()?.0;
        let ended = container.last_state.as_ref()?.terminated.as_ref()?;
        // The count already includes the restart that followed this crash.
        let is_isolated = container.restart_count == 1 || is_single_crash(container, ended);
        if container.ready || ended.exit_code == 0 || is_isolated || restarted < unready_since {
            return None;
        }
        let reason = diagnose(container, ended).unwrap_or(Reason::CrashLoopBackOff);
        let message = describe_container(container, "", Some(ended));
        Some(in_one_line(reason, &message))
    })
}

fn unschedulable(pod: &Pod) -> Option<Problem> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    let condition = conditions
        .iter()
        .find(|condition| condition.type_ == "PodScheduled" && condition.status == "False")?;
    let reason = condition.reason.as_deref().unwrap_or("Unschedulable");
    let message = condition
        .message
        .as_deref()
        .unwrap_or("the pod cannot be scheduled on any Kubernetes node");
    Some(in_one_line(reason.into(), message))
}

fn of_container(container: &ContainerStatus) -> Option<Problem> {
    let state = container.state.as_ref()?;
    if let Some(waiting) = &state.waiting {
        let reason = waiting.reason.as_deref().unwrap_or("Waiting");
        if matches!(reason, "ContainerCreating" | "PodInitializing") {
            return None;
        }
        let reason = Reason::from(reason);
        let last = container.last_state.as_ref();
        let ended = last.and_then(|last| last.terminated.as_ref());
        // Omit the crash loop message. It only gives the backoff delay, which keeps changing.
        let output = match &waiting.message {
            Some(_) if ended.is_some() && reason == Reason::CrashLoopBackOff => "",
            message => message.as_deref().unwrap_or_default(),
        };
        let reason = match ended {
            Some(ended) if reason == Reason::CrashLoopBackOff => {
                diagnose(container, ended).unwrap_or(reason)
            }
            _ => reason,
        };
        return Some(in_one_line(
            reason,
            &describe_container(container, output, ended),
        ));
    }
    let ended = state.terminated.as_ref()?;
    if ended.exit_code == 0 || is_single_crash(container, ended) {
        return None;
    }
    let reason = match Reason::from(ended.reason.as_deref().unwrap_or("Error")) {
        // Between restarts, a crash loop looks like a single failure.
        Reason::Error if container.restart_count > 0 => Reason::CrashLoopBackOff,
        reason => reason,
    };
    Some(in_one_line(
        diagnose(container, ended).unwrap_or(reason),
        &describe_container(container, "", Some(ended)),
    ))
}

/// Returns the cause of a crash if it has a specific fix.
fn diagnose(container: &ContainerStatus, ended: &ContainerStateTerminated) -> Option<Reason> {
    if termination::is_out_of_memory(ended) {
        return Some(Reason::OOMKilled);
    }
    is_damaged(container, ended).then_some(Reason::DataDamaged)
}

/// Whether the container runs the node binary. A sidecar has its own exit codes and log format.
fn runs_node(container: &ContainerStatus) -> bool {
    [desired::NODE, desired::FORMAT].contains(&container.name.as_str())
}

/// Whether the exit code shows that the node's data is unusable and a restart did not help. Code 5
/// means lost committed entries, and 7 means divergence from the majority. Code 3 means an unusable
/// data directory, and only counts if the message reports corruption.
fn is_damaged(container: &ContainerStatus, ended: &ContainerStateTerminated) -> bool {
    if !runs_node(container) {
        return false;
    }
    let output = ended.message.as_deref().unwrap_or_default();
    let is_damaged = match ended.exit_code {
        3 => output.contains("corrupt: ") || output.contains(" is damaged"),
        code => [5, 7].contains(&code),
    };
    is_damaged && container.restart_count > 0
}

/// Whether this is an isolated crash. Kubernetes restarts such a container immediately, so it is
/// only reported if it crashes again.
fn is_single_crash(container: &ContainerStatus, ended: &ContainerStateTerminated) -> bool {
    let (started, finished) = (ended.started_at.as_ref(), ended.finished_at.as_ref());
    let ran = started
        .zip(finished)
        .map(|(started, finished)| finished.0.duration_since(started.0));
    container.restart_count == 0 || ran.is_some_and(|ran| ran >= BACKOFF_RESET)
}

fn describe_container(
    container: &ContainerStatus,
    output: &str,
    ended: Option<&ContainerStateTerminated>,
) -> String {
    let mut text = format!("container {}", container.name);
    if !output.is_empty() {
        text = format!("{text}: {}", quoted(output));
    }
    let Some(ended) = ended else {
        return text;
    };
    let how = match termination::signal(ended) {
        _ if termination::is_out_of_memory(ended) => {
            "was killed for exceeding its memory limit".to_owned()
        }
        // Some runtimes do not attribute every such kill to the memory limit.
        Some(9) => {
            "was killed by signal 9, probably for exceeding its memory limit or failing a probe"
                .to_owned()
        }
        Some(signal) => format!("was killed by signal {signal}"),
        None => format!("terminated with exit code {}", ended.exit_code),
    };
    text = if output.is_empty() {
        format!("{text} {how}")
    } else {
        format!("{text}; it {how}")
    };
    let is_readable = runs_node(container) || termination::never_started(ended);
    match termination::error(ended) {
        Some(error) if is_readable => format!("{text}: {error}"),
        _ => text,
    }
}

/// Truncates a long message to its tail, where Kubernetes puts the root cause.
fn quoted(output: &str) -> String {
    let output = output.trim();
    let count = output.chars().count();
    if count <= QUOTE_MAX {
        return output.to_owned();
    }
    let end: String = output.chars().skip(count - QUOTE_MAX).collect();
    format!("... {end}")
}

/// Builds a problem with a single-line message. Container and driver output often spans several
/// lines.
pub(crate) fn in_one_line(reason: Reason, message: &str) -> Problem {
    let output: Vec<&str> = message.split_whitespace().collect();
    Problem::new(reason, output.join(" "))
}

#[cfg(test)]
mod tests;
