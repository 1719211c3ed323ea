//! The `ProjectionHealthy` condition, which reports whether every member's database is up to date.

use dmq_api::rest::quorum::ProjectionResponse;
use dmq_crd::{Reason, condition};
use jiff::SignedDuration;

use super::condition_rules::Verdict;
use super::inputs::Inputs;
use super::members::is_ready;

/// A database that is more than this many log entries behind counts as lagging.
const LAG_MAX: u64 = 10_000;
/// Time that a member has to populate its database after becoming Ready.
const GRACE: SignedDuration = SignedDuration::from_secs(30);
/// Errors of the TLS library that a node reports by name, with their cause and fix.
const CERTIFICATE_ERRORS: [(&str, &str); 2] = [
    (
        "UnsupportedCertVersion",
        "its certificate is X.509 v1, and v3 is required even with sslMode: require; reissue it \
         with a subjectAltName extension",
    ),
    (
        "CaUsedAsEndEntity",
        "its certificate is a CA certificate (CA:TRUE), which cannot identify a server; reissue \
         it with basicConstraints=critical,CA:FALSE",
    ),
];

/// Evaluates the condition. Returns `None` to keep the stored one, if a member did not respond or
/// has only just started.
pub(super) fn verdict(inputs: &Inputs<'_>) -> Option<Verdict> {
    let observed = inputs.observed;
    let type_ = condition::PROJECTION_HEALTHY;
    let behind = databases_behind(inputs);
    if let Some((pod, _)) = behind.first() {
        let sentences: Vec<&str> = behind.iter().map(|(_, what)| what.as_str()).collect();
        let message = format!(
            "{} The quorum is still serving metadata, but SQL readers see stale data. Check the \
             logs: kubectl -n {} logs {pod} -c dmq-metadata.",
            sentences.join(" "),
            inputs.namespace(),
        );
        let reason = Reason::ProjectionBehind;
        return Some(Verdict::new(type_, "False", reason, &message));
    }
    let is_up = |ordinal: &i32| observed.pods.get(ordinal).is_some_and(is_ready);
    let (up, down): (Vec<i32>, Vec<i32>) = (0..inputs.wanted_pods()).partition(is_up);
    if !down.is_empty() {
        let pods: Vec<String> = down
            .iter()
            .map(|ordinal| inputs.pod_name(*ordinal))
            .collect();
        let message = format!("The database state is unknown for {}.", pods.join(", "));
        return Some(Verdict::new(type_, "Unknown", Reason::Unknown, &message));
    }
    let is_healthy = |ordinal: &i32| {
        let member = observed.members.get(ordinal);
        member.is_some_and(|member| problem(&member.quorum.projection).is_none())
    };
    let all = !up.is_empty() && up.iter().all(is_healthy);
    all.then(|| Verdict::healthy(type_, "All databases are up to date."))
}

/// Returns the pod name and a description for each unhealthy database, ignoring delays during
/// startup.
fn databases_behind(inputs: &Inputs<'_>) -> Vec<(String, String)> {
    let observed = inputs.observed;
    let sentences = observed.members.iter().filter_map(|(&ordinal, member)| {
        let projection = &member.quorum.projection;
        let what = problem(projection)?;
        let pod = observed.pods.get(&ordinal).filter(|pod| is_ready(pod));
        let since = pod.and_then(|pod| pod.ready_since);
        let has_started = since.is_some_and(|since| observed.now - GRACE >= since);
        let pod = inputs.pod_name(ordinal);
        let sentence = format!("The database of {pod} {what}.");
        (projection.stopped || has_started).then_some((pod, sentence))
    });
    sentences.collect()
}

fn problem(projection: &ProjectionResponse) -> Option<String> {
    let error = projection.error.as_deref();
    let error = error.map(|error| explain(error).trim().trim_end_matches('.'));
    let what = match error {
        Some(error) if projection.stopped => format!("is no longer being updated: {error}"),
        None if projection.stopped => "is no longer being updated".to_owned(),
        Some(error) if !projection.healthy => format!("is not writable: {error}"),
        None if !projection.healthy => "is being rebuilt or is not writable".to_owned(),
        _ if projection.lag > LAG_MAX => "is lagging".to_owned(),
        _ => return None,
    };
    Some(what)
}

fn explain(error: &str) -> &str {
    let mut known = CERTIFICATE_ERRORS.into_iter();
    let known = known.find(|(name, _)| error.contains(*name));
    known.map_or(error, |(_, advice)| advice)
}
