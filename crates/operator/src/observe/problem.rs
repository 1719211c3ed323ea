//! Why a pod does not run, in Kubernetes' words if possible.

use dmq_crd::Reason;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};

use crate::desired;
use crate::observed::Problem;

/// Longest quotation of a container's last output, in characters.
const QUOTE_MAX: usize = 300;
/// Kubernetes forgets earlier failures of a container that has run for this time.
const FORGOTTEN: SignedDuration = SignedDuration::from_mins(10);

/// Why this pod does not run. `None` while it runs or starts normally.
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

fn unschedulable(pod: &Pod) -> Option<Problem> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    let condition = conditions
        .iter()
        .find(|condition| condition.type_ == "PodScheduled" && condition.status == "False")?;
    let reason = condition.reason.as_deref().unwrap_or("Unschedulable");
    let message = condition
        .message
        .as_deref()
        .unwrap_or("no Kubernetes node takes the pod");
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
        // For a crash loop Kubernetes only says how long it waits, and that changes all the time.
        let words = match &waiting.message {
            Some(_) if ended.is_some() && reason == Reason::CrashLoopBackOff => "",
            message => message.as_deref().unwrap_or_default(),
        };
        let reason = match ended {
            Some(ended) if reason == Reason::CrashLoopBackOff && is_damaged(container, ended) => {
                Reason::DataDamaged
            }
            _ => reason,
        };
        return Some(in_one_line(reason, &sentence(container, words, ended)));
    }
    let ended = state.terminated.as_ref()?;
    if ended.exit_code == 0 || is_single_crash(container, ended) {
        return None;
    }
    let reason = match Reason::from(ended.reason.as_deref().unwrap_or("Error")) {
        _ if is_damaged(container, ended) => Reason::DataDamaged,
        // Between two starts a crash loop looks like a single failure.
        Reason::Error if container.restart_count > 0 => Reason::CrashLoopBackOff,
        reason => reason,
    };
    Some(in_one_line(reason, &sentence(container, "", Some(ended))))
}

/// A node says by its exit code that its data is of no use, also after a restart: committed entries were lost (5), the majority has
/// another state (7), or the data directory cannot be used (3), of which only damage counts here.
fn is_damaged(container: &ContainerStatus, ended: &ContainerStateTerminated) -> bool {
    // Only the nodes' program says so. A container that others add may end with the same codes.
    if ![desired::NODE, desired::FORMAT].contains(&container.name.as_str()) {
        return false;
    }
    let words = ended.message.as_deref().unwrap_or_default();
    let is_damaged = match ended.exit_code {
        3 => words.contains("corrupt: ") || words.contains(" is damaged"),
        code => [5, 7].contains(&code),
    };
    is_damaged && container.restart_count > 0
}

/// Kubernetes starts a container again at once if it has not failed shortly before. Only another crash makes a failure of it.
fn is_single_crash(container: &ContainerStatus, ended: &ContainerStateTerminated) -> bool {
    let (started, finished) = (ended.started_at.as_ref(), ended.finished_at.as_ref());
    let ran = started
        .zip(finished)
        .map(|(started, finished)| finished.0.duration_since(started.0));
    container.restart_count == 0 || ran.is_some_and(|ran| ran >= FORGOTTEN)
}

fn sentence(
    container: &ContainerStatus,
    words: &str,
    ended: Option<&ContainerStateTerminated>,
) -> String {
    let mut text = format!("container {}", container.name);
    if !words.is_empty() {
        text = format!("{text}: {}", quoted(words));
    }
    let Some(ended) = ended else {
        return text;
    };
    let how = match (ended.reason.as_deref(), ended.signal) {
        (Some("OOMKilled"), _) => {
            "was killed because it needed more memory than its limit".to_owned()
        }
        (_, Some(signal)) if signal != 0 => format!("was ended by signal {signal}"),
        _ => format!("ended with exit code {}", ended.exit_code),
    };
    text = if words.is_empty() {
        format!("{text} {how}")
    } else {
        format!("{text}; it {how}")
    };
    match ended.message.as_deref().map(str::trim) {
        Some(message) if !message.is_empty() => format!("{text}: {}", quoted(message)),
        _ => text,
    }
}

/// The end of a long text, because the last lines say why a container ended.
fn quoted(words: &str) -> String {
    let words = words.trim();
    let count = words.chars().count();
    if count <= QUOTE_MAX {
        return words.to_owned();
    }
    let end: String = words.chars().skip(count - QUOTE_MAX).collect();
    format!("... {end}")
}

/// A problem whose message has one line. The output of a container or a driver may have many.
pub(super) fn in_one_line(reason: Reason, message: &str) -> Problem {
    let words: Vec<&str> = message.split_whitespace().collect();
    Problem::new(reason, words.join(" "))
}

#[cfg(test)]
mod tests;
