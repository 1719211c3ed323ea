//! Keeps the mounted Secrets up to date: certificates ([`super::rotation`]) and accounts. None of
//! these steps restarts a pod, so they can run during any operation.

use dmq_api::rest::security::TlsMode;
use dmq_crd::{Reason, TlsPort, names};
use jiff::SignedDuration;

use super::builder::PlanBuilder;
use super::kafka;
use super::rotation::{Rotation, is_current, is_prepared, is_reissue_due, loaded, rotation};
use super::security_mode::{protection, wanted};
use super::types::{Action, Requeue, SecretChange};
use super::view::View;
use crate::observed::{AccountSecrets, CreateOnce, Observed, Problem, Security};

/// How long to wait before notifying a pod again if its node still has a stale file.
const RENOTIFY_AFTER: SignedDuration = SignedDuration::from_secs(5);

/// Updates outdated Secrets. This also runs while the quorum is hibernated or its spec is rejected,
/// because certificates still expire.
pub(super) fn advance(view: &View<'_>, plan: &mut PlanBuilder) {
    let (observed, security) = (view.observed, &view.observed.security);
    if !is_cluster_id_certain(observed) {
        return;
    }
    // These need no immediate requeue, because cert-manager's write to the Secret triggers one.
    for certificate in security.ports.values().flat_map(|it| &it.outliving) {
        let change = SecretChange::Reissue(certificate.name.clone());
        if is_reissue_due(certificate, observed.now) && !is_taken(observed, &change) {
            plan.act(Action::ChangeSecret(change));
        }
    }
    let mut changes = security.accounts.as_ref().map_or_default(account_changes);
    for (port, secrets) in &security.ports {
        if let Rotation::Change(change) = rotation(observed, *port, secrets) {
            changes.push(change);
        }
    }
    changes.retain(|change| !is_taken(observed, change));
    if changes.is_empty() {
        return notify_pods(view, plan);
    }
    for change in changes {
        plan.act(Action::ChangeSecret(change));
    }
    plan.requeue_by(Requeue::Now);
}

/// Whether the template mounts a missing or invalid Secret, in which case a stopped pod would not
/// come back.
pub(super) fn is_mount_missing(security: &Security) -> bool {
    let template = security.template.unwrap_or_default();
    let mut ports = security.ports.iter();
    ports.any(|(port, secrets)| {
        template.mode(*port) != TlsMode::Disabled && secrets.mounted.is_none()
    }) || (template.accounts
        && security
            .accounts
            .as_ref()
            .is_some_and(|accounts| accounts.mounted.is_none()))
}

/// Returns why pods cannot yet start with the security settings in the spec.
pub(super) fn missing_prerequisite(observed: &Observed) -> Option<Problem> {
    let (security, wanted) = (&observed.security, wanted(observed));
    let writing = || {
        Problem::new(
            Reason::ChangingProtection,
            "writing the Secrets that the pods mount",
        )
    };
    let mut ports = security.ports.iter();
    if let Some((port, secrets)) = ports.find(|(port, secrets)| {
        !is_prepared(observed, **port, secrets) && wanted.mode(**port) != TlsMode::Disabled
    }) {
        return Some(match rotation(observed, *port, secrets) {
            Rotation::Unusable(why) => Problem::new(Reason::CertificateUnusable, why),
            _ => writing(),
        });
    }
    let accounts = security
        .accounts
        .as_ref()
        .filter(|accounts| accounts.mounted.is_none())?;
    let problem = accounts.problem.as_ref();
    Some(problem.map_or_else(writing, |why| Problem::new(Reason::AccountsUnusable, why)))
}

/// Reports security settings that are not in effect yet. Runs after all other steps so that it
/// never blocks them.
pub(super) fn report(view: &View<'_>, plan: &mut PlanBuilder) {
    let (observed, security) = (view.observed, &view.observed.security);
    let accounts = security
        .accounts
        .as_ref()
        .filter(|accounts| accounts.mounted.is_some());
    if let Some(why) = accounts.and_then(|accounts| accounts.problem.as_ref()) {
        let message = format!("{why}. The nodes keep using the previous accounts");
        plan.reject(Problem::new(Reason::AccountsUnusable, message));
    }
    if let Some(problem) = missing_prerequisite(observed) {
        plan.wait_then_stall(view, problem);
    } else if protection(observed) != wanted(observed) {
        let message =
            "changing the TLS mode: waiting until every pod accepts both TLS and plaintext";
        plan.wait(Reason::ChangingProtection, message);
    } else {
        return;
    }
    plan.requeue_by(Requeue::Soon);
}

/// Whether the spec, the identity and the running quorum agree on the cluster ID. Certificates
/// contain that ID, and a node does not start with a certificate for another cluster.
pub(super) fn is_cluster_id_certain(observed: &Observed) -> bool {
    let CreateOnce::Set(identity) = &observed.identity else {
        return false;
    };
    let running = observed
        .leader
        .iter()
        .map(|leader| &leader.quorum.cluster_id);
    running
        .chain(&observed.cluster.spec.cluster_id)
        .all(|id| *id == identity.cluster_id)
}

/// Whether the change would write or use a resource that has a different owner.
fn is_taken(observed: &Observed, change: &SecretChange) -> bool {
    let name = observed.cluster.instance();
    let is_taken = |object: String| {
        observed
            .conflicts
            .iter()
            .any(|taken| taken.object.ends_with(&format!("/{object}")))
    };
    match change {
        SecretChange::Trust(TlsPort::Kafka, _)
        | SecretChange::Issue(TlsPort::Kafka, _)
        | SecretChange::RecordKafkaTrust { .. } => {
            is_taken(TlsPort::Kafka.authority_name(name))
                || is_taken(TlsPort::Kafka.mounted_name(name))
                || is_taken(names::kafka_trust(name))
        }
        SecretChange::CreateAuthority(port)
        | SecretChange::Trust(port, _)
        | SecretChange::Issue(port, _) => {
            is_taken(port.authority_name(name)) || is_taken(port.mounted_name(name))
        }
        _ => !observed.conflicts.is_empty(),
    }
}

fn account_changes(accounts: &AccountSecrets) -> Vec<SecretChange> {
    let is_outdated = accounts.wanted.is_some() && accounts.wanted != accounts.mounted;
    if accounts.missing_tokens.is_empty() && is_outdated {
        return vec![SecretChange::WriteAccounts];
    }
    let missing = accounts.missing_tokens.iter().copied();
    missing.map(SecretChange::CreateToken).collect()
}

/// Notifies pods that have stale files. The kubelet can take a minute to refresh them unless the
/// pod is updated.
fn notify_pods(view: &View<'_>, plan: &mut PlanBuilder) {
    let observed = view.observed;
    let mut pods = Vec::new();
    for (ordinal, pod) in observed.pods.iter().filter(|(_, pod)| !pod.terminating) {
        if has_earlier_files(observed, *ordinal) || (pod.ready && is_locked_out(observed, *ordinal))
        {
            plan.requeue_by(Requeue::Soon);
            let notified_at = observed.security.notified_at.get(ordinal);
            pods.extend(
                notified_at
                    .is_none_or(|at| view.since(*at).abs() >= RENOTIFY_AFTER)
                    .then(|| pod.name.clone()),
            );
        }
    }
    if !pods.is_empty() {
        plan.act(Action::RefreshSecrets { pods });
    }
}

/// Whether the node may be unreachable because it still has an old certificate or admin token.
fn is_locked_out(observed: &Observed, ordinal: i32) -> bool {
    let pod = observed.security.pods.get(&ordinal);
    !observed.members.contains_key(&ordinal)
        && pod.is_some_and(|pod| pod.accounts || pod.clients != TlsMode::Disabled)
}

fn has_earlier_files(observed: &Observed, ordinal: i32) -> bool {
    let security = &observed.security;
    let has_earlier_certificates = security.ports.iter().any(|(port, secrets)| {
        let both = loaded(observed, ordinal, *port).zip(secrets.mounted.as_ref());
        both.is_some_and(|(loaded, mounted)| !is_current(loaded, mounted))
    });
    let member = observed.members.get(&ordinal);
    let accounts = member.and_then(|member| member.quorum.security.accounts.as_ref());
    let mounted = security
        .accounts
        .as_ref()
        .and_then(|accounts| accounts.mounted.as_ref());
    has_earlier_certificates
        || kafka::may_have_earlier_files(observed, ordinal)
        || accounts
            .zip(mounted)
            .is_some_and(|(loaded, mounted)| loaded != mounted)
}
