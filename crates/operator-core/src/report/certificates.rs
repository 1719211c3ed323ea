//! The `CertificatesValid` condition, and certificate expiry and renewal times.

use dmq_crd::condition::CERTIFICATES_VALID;
use dmq_crd::{CertificateSource, Reason, TlsPort, names};
use jiff::{SignedDuration, Timestamp};

use super::condition_rules::Verdict;
use crate::observed::{Observed, PortSecrets};
use crate::plan::{Rotation, broker_restart_deadline, reissue_time, renewal_time, rotation};

/// How far ahead to warn about an expiring certificate that the operator cannot renew.
const WARNING: SignedDuration = SignedDuration::from_hours(30 * 24);

/// How long cert-manager may take to issue a certificate before that counts as a failure.
const ISSUANCE: SignedDuration = SignedDuration::from_secs(20);

/// The expiry and renewal times of a port's current certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dates {
    /// When the certificate or its CA expires, whichever comes first.
    pub expires: Timestamp,
    /// When the certificate will be renewed, or `None` if only the user can renew it.
    pub renews: Option<Timestamp>,
}

impl Dates {
    /// Computes the times for a port. Returns `None` until the pods have a certificate.
    pub fn of(port: TlsPort, secrets: &PortSecrets) -> Option<Self> {
        let (mounted, spec) = (secrets.mounted.as_ref()?, &secrets.spec);
        let (leaf, signer) = (&mounted.leaf, &mounted.signer);
        let renews = match spec.mode {
            // The Kafka listener keeps its old CA long after a new one has been created.
            CertificateSource::SelfManaged if port == TlsPort::Kafka => {
                Some(renewal_time(leaf, spec.certificate_days))
            }
            CertificateSource::SelfManaged => Some(
                renewal_time(leaf, spec.certificate_days)
                    .min(renewal_time(signer, spec.authority_days)),
            ),
            // The issuer may grant a different lifetime than requested.
            CertificateSource::CertManager => Some(mounted.limiting_ca.as_ref().map_or_else(
                || leaf.not_after - leaf.not_before.duration_until(leaf.not_after) / 3,
                reissue_time,
            )),
            _ => None,
        };
        Some(Self {
            expires: leaf.not_after.min(signer.not_after),
            renews,
        })
    }

    /// Whether expiry is near and either no renewal is scheduled or a quarter of the renewal window
    /// has already passed.
    fn need_attention(self, now: Timestamp) -> bool {
        let left = now.duration_until(self.expires);
        left <= WARNING
            && self
                .renews
                .is_none_or(|renews| left < renews.duration_until(self.expires) / 4 * 3)
    }
}

/// The state of a port's certificate, ordered from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PortState {
    Expired,
    Unusable,
    Expiring,
    Missing,
    Rotating,
    Valid,
}

/// Evaluates `CertificatesValid`, taking the reason from the port in the worst state. Returns
/// `None` if TLS is disabled.
pub(super) fn verdict(observed: &Observed) -> Option<Verdict> {
    let ports = observed.security.ports.iter();
    let (states, sentences): (Vec<_>, Vec<_>) = ports
        .map(|(port, secrets)| port_state(observed, *port, secrets))
        .chain(broker_state(observed))
        .unzip();
    let (status, reason) = match states.into_iter().min()? {
        PortState::Expired => ("False", Reason::CertificateExpired),
        PortState::Unusable => ("False", Reason::CertificateUnusable),
        PortState::Expiring => ("True", Reason::CertificateExpiring),
        PortState::Missing => ("Unknown", Reason::ChangingProtection),
        PortState::Rotating => ("True", Reason::RotatingAuthority),
        PortState::Valid => ("True", Reason::AsExpected),
    };
    Some(Verdict::new(
        CERTIFICATES_VALID,
        status,
        reason,
        &sentences.join(" "),
    ))
}

fn port_state(observed: &Observed, port: TlsPort, secrets: &PortSecrets) -> (PortState, String) {
    let (of_source, more) = source(observed, port, secrets);
    let Some(dates) = Dates::of(port, secrets) else {
        return (
            of_source.min(PortState::Missing),
            format!("There is no certificate for {port} yet.{more}"),
        );
    };
    let expires = dates.expires;
    let needs_new_ca = (secrets.mounted.as_ref()).is_some_and(|it| it.limiting_ca.is_some())
        && secrets.spec.mode == CertificateSource::CertManager;
    let (of_dates, text) = match dates.renews {
        _ if expires <= observed.now => (PortState::Expired, format!("expired at {expires}")),
        Some(_) if dates.need_attention(observed.now) && !needs_new_ca => (
            PortState::Expiring,
            format!("expires at {expires}, and its renewal is overdue"),
        ),
        _ if dates.need_attention(observed.now) => (
            PortState::Expiring,
            format!(
                "or its CA expires at {expires}; renew it at the source configured in {}",
                port.field()
            ),
        ),
        Some(renews) if observed.now < renews || !needs_new_ca => (
            PortState::Valid,
            format!("is valid until {expires} and will be renewed at {renews:.0}"),
        ),
        _ => (PortState::Valid, format!("is valid until {expires}")),
    };
    (
        of_source.min(of_dates),
        format!("The certificate for {port} {text}.{more}"),
    )
}

/// Returns the state of the Kafka brokers' certificate, and says when brokers must be restarted.
fn broker_state(observed: &Observed) -> Option<(PortState, String)> {
    let secrets = observed.security.ports.get(&TlsPort::Kafka)?;
    let published = observed.security.kafka.published.as_ref()?;
    let expires = published.leaf.not_after.min(published.signer.not_after);
    let name = names::kafka(observed.cluster.instance());
    let deadline = broker_restart_deadline(observed, secrets);
    let restart = deadline.map_or_else(String::new, |deadline| {
        format!(
            " Brokers that started before it got its new CA must be restarted by {deadline:.0}."
        )
    });
    let unrenewed = (secrets.spec.mode == CertificateSource::Secrets).then_some(expires);
    let is_near = |end: Timestamp| observed.now.duration_until(end) <= WARNING;
    let state = if deadline.into_iter().chain(unrenewed).any(is_near) {
        PortState::Expiring
    } else {
        PortState::Valid
    };
    let text = format!("The certificate in Secret {name} is valid until {expires}.{restart}");
    Some((state, text))
}

/// Returns the state of the certificate source, and a sentence on what the next certificate is
/// waiting for.
fn source(observed: &Observed, port: TlsPort, secrets: &PortSecrets) -> (PortState, String) {
    let name = observed.cluster.instance();
    // The Secret may still hold a usable certificate that was issued for an earlier spec.
    if let Some(unissued) = &secrets.unissued {
        if unissued.since.duration_until(observed.now) < ISSUANCE {
            return (PortState::Missing, " Waiting for cert-manager.".to_owned());
        }
        return (PortState::Unusable, format!(" {}.", unissued.why));
    }
    match rotation(observed, port, secrets) {
        Rotation::Unusable(why) => (PortState::Unusable, format!(" {why}.")),
        Rotation::WaitForPod(pod) => (
            PortState::Rotating,
            format!(" Its CA is being rotated; waiting for pod {pod} to load the latest change."),
        ),
        Rotation::WaitForClients(end) => (
            PortState::Rotating,
            format!(
                " Clients must trust the new CA in Secret {} before {end:.0}.",
                names::client_ca(name)
            ),
        ),
        Rotation::Done => (PortState::Valid, String::new()),
        Rotation::Change(change) => (PortState::Rotating, format!(" Next step: {change}.")),
    }
}
