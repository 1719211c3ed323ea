//! Keeps the Secrets that the pods mount current: certificates ([`super::rotation`]) and accounts. No step here restarts a pod, so
//! all of them go on during every operation.

use dmq_api::rest::security::TlsMode;
use dmq_crd::{CertificateSource, Port, Reason, names};
use jiff::SignedDuration;

use super::builder::PlanBuilder;
use super::protection::{pod_without_tls, protection, wanted};
use super::rotation::{Rotation, is_current, is_prepared, loaded, rotation};
use super::types::{Action, Requeue, SecretChange};
use super::view::View;
use crate::observed::{AccountSecrets, CreateOnce, Observed, Problem, Security, Source};

/// A pod is told again after this time if its node still has an earlier file.
const AGAIN: SignedDuration = SignedDuration::from_secs(5);

/// Changes the Secrets that need it. Certificates expire also while the quorum hibernates or its spec is refused.
pub(super) fn advance(view: &View<'_>, plan: &mut PlanBuilder) {
    let (observed, security) = (view.observed, &view.observed.security);
    if !is_cluster_id_certain(observed) {
        return;
    }
    let mut changes = security
        .accounts
        .as_ref()
        .map(account_changes)
        .unwrap_or_default();
    for (port, secrets) in &security.ports {
        if let Rotation::Change(change) = rotation(observed, *port, secrets) {
            changes.push(change);
        }
    }
    changes.retain(|change| !is_taken(observed, change));
    if changes.is_empty() {
        return tell_pods(view, plan);
    }
    for change in changes {
        plan.act(Action::ChangeSecret(change));
    }
    plan.look_again(Requeue::Now);
}

/// The template mounts a Secret that is gone or broken, so a pod that stops would not come back.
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

/// Why pods cannot start with the protection that the spec asks for.
pub(super) fn lacking(observed: &Observed) -> Option<Problem> {
    let (security, wanted) = (&observed.security, wanted(observed));
    let writing = || {
        Problem::new(
            Reason::ChangingProtection,
            "the Secrets of the pods are being written",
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

/// Tells the user what is not in place yet. It comes after all other steps, so it holds up none of them.
pub(super) fn report(view: &View<'_>, plan: &mut PlanBuilder) {
    let (observed, security) = (view.observed, &view.observed.security);
    let accounts = security
        .accounts
        .as_ref()
        .filter(|accounts| accounts.mounted.is_some());
    if let Some(why) = accounts.and_then(|accounts| accounts.problem.as_ref()) {
        let message = format!("{why}. The nodes keep the earlier accounts");
        plan.reject(Problem::new(Reason::AccountsUnusable, message));
    }
    if let Some(problem) = unsupported(view) {
        plan.reject(problem);
    }
    let mut ports = security.ports.values();
    if let Some(problem) = lacking(observed) {
        plan.wait_then_stall(view, problem);
    } else if protection(observed) != wanted(observed) {
        let message =
            "TLS is being switched on or off: first every pod has to take both TLS and plain text";
        plan.wait(Reason::ChangingProtection, message);
    } else if !ports.any(|secrets| matches!(secrets.source, Source::Given(Err(_)))) {
        return;
    }
    // The operator does not watch Secrets.
    plan.look_again(Requeue::Soon);
}

/// The spec asks for TLS, the nodes' release has none, and no upgrade is under way.
fn unsupported(view: &View<'_>) -> Option<Problem> {
    let is_asked = |port: &Port| {
        view.spec()
            .certificates(*port)
            .is_some_and(|spec| spec.mode != CertificateSource::Disabled)
    };
    let port = Port::ALL.into_iter().find(is_asked)?;
    let ordinal =
        pod_without_tls(view.observed).filter(|_| view.updated_pods() == view.size.pods)?;
    let message = format!(
        "the release of pod {} has no TLS. Upgrade the quorum, or set spec.tls.{port}.mode to Disabled",
        view.pod_name(ordinal)
    );
    Some(Problem::new(Reason::CertificateUnusable, message))
}

/// Certificates name the cluster. No node would start with one that names another cluster.
fn is_cluster_id_certain(observed: &Observed) -> bool {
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

/// The change would write or use an object of another owner.
fn is_taken(observed: &Observed, change: &SecretChange) -> bool {
    let name = observed.cluster.instance();
    let is_taken = |child: String| {
        observed
            .conflicts
            .iter()
            .any(|taken| taken.object.ends_with(&format!("/{child}")))
    };
    match change {
        SecretChange::CreateAuthority(port)
        | SecretChange::Trust(port, _)
        | SecretChange::Issue(port, _) => {
            is_taken(names::authority(name, *port))
                || is_taken(names::mounted_certificate(name, *port))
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

/// Kubernetes may renew the files of a pod only after a minute, unless the pod changes.
fn tell_pods(view: &View<'_>, plan: &mut PlanBuilder) {
    let observed = view.observed;
    let mut pods = Vec::new();
    for (ordinal, pod) in observed.pods.iter().filter(|(_, pod)| !pod.terminating) {
        if has_earlier_files(observed, *ordinal) || (pod.ready && is_locked_out(observed, *ordinal))
        {
            plan.look_again(Requeue::Soon);
            let told = observed.security.told.get(ordinal);
            pods.extend(
                told.is_none_or(|at| view.since(*at).abs() >= AGAIN)
                    .then(|| pod.name.clone()),
            );
        }
    }
    if !pods.is_empty() {
        plan.act(Action::TellSecrets { pods });
    }
}

/// A node with an earlier certificate or admin token may not be able to tell the operator so.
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
    let accounts = member.and_then(|member| member.quorum.security.as_ref()?.accounts.as_ref());
    let mounted = security
        .accounts
        .as_ref()
        .and_then(|accounts| accounts.mounted.as_ref());
    has_earlier_certificates
        || accounts
            .zip(mounted)
            .is_some_and(|(loaded, mounted)| loaded != mounted)
}
