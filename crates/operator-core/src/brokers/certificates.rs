//! The certificates that brokers read only at startup: the one that they present to clients, and
//! the one with which they reach the controller.

use std::collections::BTreeSet;
use std::ops::Range;

use dmq_crd::Reason;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::conditions::{Verdict, healthy};
use super::{EarlierVersions, ObservedBrokers, pod};
use crate::observed::{Bundle, Certificate};

/// A certificate is expiring in the last fifth of its lifetime, but for no longer than this.
/// cert-manager renews it when a third is left.
const WARNING_MAX: SignedDuration = SignedDuration::from_hours(14 * 24);
const RENEWING: &str = "CertificateRenewing";

/// The operator's copy of the user's Secret with the certificate that brokers present to clients.
#[derive(Clone, Debug, Default)]
pub struct ListenerCertificate {
    /// The name of the user's Secret.
    pub source: String,
    /// Why that Secret has not been copied.
    pub rejection: Option<String>,
    /// The certificate that a broker gets if it starts now.
    pub copy: Option<Certificate>,
    pub earlier: EarlierVersions,
    /// Whether the copy is of a Secret with another name than `source`.
    pub is_from_other_source: bool,
}

/// The Secret `<name>-kafka`, with the certificate and the CAs for connections to the controller.
#[derive(Clone, Debug)]
pub struct ClientCertificate {
    pub secret: String,
    /// What a broker gets if it starts now.
    pub bundle: Bundle,
    pub earlier: EarlierVersions,
}

/// One of those certificates, together with the pods that load it.
struct Loaded<'a> {
    subject: &'static str,
    /// The lifetime of the current certificate, or that of its CA if that ends first.
    lifetime: Range<Timestamp>,
    earlier: &'a EarlierVersions,
    pods: Vec<&'a Pod>,
    /// Why the next certificate cannot be used.
    rejection: Option<String>,
    how_to_renew: String,
}

impl<'a> Loaded<'a> {
    /// Returns the pods that may have an earlier version.
    fn behind(&self) -> impl Iterator<Item = &'a Pod> {
        (self.pods.iter().copied()).filter(|it| self.earlier.loaded_by(it).is_some())
    }

    /// Returns when the first of the versions that brokers may have loaded stops working.
    fn deadline(&self) -> Timestamp {
        let earlier = (self.pods.iter()).filter_map(|it| self.earlier.loaded_by(it)?.deadline);
        earlier.fold(self.lifetime.end, Timestamp::min)
    }

    fn verdict(&self, now: Timestamp) -> Verdict {
        let (subject, deadline) = (self.subject, self.deadline());
        let is_renewing = self.behind().any(pod::has_opted_in);
        let advice = match (&self.rejection, self.behind().next()) {
            (Some(rejection), _) => rejection.clone(),
            _ if is_renewing => {
                "They get the new one as the operator replaces their pods.".to_owned()
            }
            (None, Some(pod)) => format!(
                "To load the new one, recreate the older pods one at a time, starting with {}.",
                pod.name_any()
            ),
            (None, None) => self.how_to_renew.clone(),
        };
        let is_unknown =
            |pod| (self.earlier.loaded_by(pod)).is_some_and(|it| it.deadline.is_none());
        let has_unknown = self.behind().any(is_unknown);
        let expires = if has_unknown {
            format!("{subject} has changed, and the earlier one may expire at any time.")
        } else {
            format!("{subject} expires at {deadline:.0}.")
        };
        let warning = WARNING_MAX.min(self.lifetime.start.duration_until(self.lifetime.end) / 5);
        let reason = if deadline <= now {
            let message = format!("{subject} expired at {deadline:.0}. {advice}");
            return ("False", Reason::CertificateExpired, message);
        } else if self.rejection.is_some() {
            let message = format!("{advice} {expires}");
            return ("False", Reason::CertificateUnusable, message);
        } else if is_renewing {
            Reason::from(RENEWING)
        } else if has_unknown || now.duration_until(deadline) < warning {
            Reason::CertificateExpiring
        } else if self.behind().next().is_some() {
            return healthy(&format!("{expires} {advice}"));
        } else {
            return healthy(&expires);
        };
        ("False", reason, format!("{expires} {advice}"))
    }
}

impl ListenerCertificate {
    fn loaded<'a>(&'a self, observed: &'a ObservedBrokers) -> Option<Loaded<'a>> {
        let copy = self.copy.as_ref()?;
        Some(Loaded {
            subject: "The brokers' certificate",
            lifetime: copy.not_before..copy.not_after,
            earlier: &self.earlier,
            pods: observed.pods.iter().map(AsRef::as_ref).collect(),
            rejection: self.rejection_message(),
            how_to_renew: format!("Renew it, or its CA, in Secret {}.", self.source),
        })
    }

    fn rejection_message(&self) -> Option<String> {
        let why = self.rejection.as_ref()?;
        Some(format!("Secret {} cannot be used: {why}.", self.source))
    }
}

impl ClientCertificate {
    fn loaded<'a>(&'a self, observed: &'a ObservedBrokers) -> Option<Loaded<'a>> {
        let pods = observed.pods.iter().map(AsRef::as_ref);
        let pods: Vec<&Pod> = pods.filter(|it| pod::mounts(it, &self.secret)).collect();
        (!pods.is_empty()).then(|| Loaded {
            subject: "The brokers' client certificate for the controller",
            lifetime: self.bundle.lifetime(),
            earlier: &self.earlier,
            pods,
            rejection: None,
            how_to_renew: "Renew it, or its CA, at the source in spec.kafka.tls.".to_owned(),
        })
    }

    /// Whether the pod's broker is running with an earlier version that has expired. A container
    /// reads the Secret again when it restarts.
    fn has_expired_in(&self, pod: &Pod, now: Timestamp) -> bool {
        let started = pod::started_at(pod).filter(|_| pod::mounts(pod, &self.secret));
        let deadline = started.and_then(|it| self.earlier.loaded_at(it.0)?.deadline);
        deadline.is_some_and(|it| it <= now)
    }
}

impl ObservedBrokers {
    fn loaded(&self) -> impl Iterator<Item = Loaded<'_>> {
        let listener = self
            .secrets
            .listener
            .as_ref()
            .and_then(|it| it.loaded(self));
        let client = self.secrets.client.as_ref().and_then(|it| it.loaded(self));
        listener.into_iter().chain(client)
    }

    /// Returns the pods that a renewal has outdated. So that a renewal interrupts no recovery, a pod
    /// counts only once it is Ready, unless the old certificate keeps it from becoming Ready.
    pub(super) fn renewed_pods(&self, now: Timestamp) -> Vec<String> {
        let is_locked_out = |pod| {
            let client = self.secrets.client.as_ref();
            client.is_some_and(|it| it.has_expired_in(pod, now))
        };
        let behind = self.loaded().flat_map(|it| it.behind().collect::<Vec<_>>());
        let behind = behind.filter(|it| pod::has_opted_in(it));
        let due = behind.filter(|it| pod::is_true(it, "Ready") || is_locked_out(it));
        due.map(Pod::name_any).collect()
    }

    /// Returns when the first certificate that a broker may have loaded stops working.
    pub fn certificate_deadline(&self) -> Option<Timestamp> {
        self.loaded().map(|it| it.deadline()).min()
    }

    /// Returns when the first earlier version that this pod has loaded stops working. An unknown
    /// time counts as the earliest.
    pub(super) fn deadline_of(&self, pod: &Pod) -> Timestamp {
        let versions = self.loaded().filter_map(|it| it.earlier.loaded_by(pod));
        let deadlines = versions.map(|it| it.deadline.unwrap_or(Timestamp::MIN));
        deadlines.min().unwrap_or(Timestamp::MAX)
    }

    /// Returns why a broker that starts now would lack a certificate that works.
    pub(super) fn missing_certificate(&self, now: Timestamp) -> Option<&'static str> {
        if (self.secrets.listener.as_ref()).is_some_and(|it| it.copy.is_none()) {
            return Some("a new pod would have no certificate");
        }
        let client = self.secrets.client.as_ref()?;
        (client.bundle.leaf.not_after <= now && client.loaded(self).is_some())
            .then_some("a new pod would have an expired certificate for the controller")
    }

    /// Whether a new pod would start with the certificates that its template is meant for.
    pub fn have_certificates_for_new_pods(&self, now: Timestamp) -> bool {
        self.missing_certificate(now).is_none()
            && (self.secrets.listener.as_ref()).is_none_or(|it| !it.is_from_other_source)
            && self.loaded().all(|it| it.earlier.have_propagated(now))
    }

    /// Returns the CAs that every registered broker is known to have loaded.
    pub fn authorities_of_all(&self) -> Option<&BTreeSet<String>> {
        let client = self.secrets.client.as_ref()?;
        let loaded = client.loaded(self)?;
        let has_pod = |id| (loaded.pods.iter()).any(|it| pod::broker_id(it) == Some(id));
        let mut brokers = self.controller.as_ref()?.load.iter();
        let is_known = brokers.all(|it| has_pod(it.id)) && loaded.behind().next().is_none();
        is_known.then_some(&client.bundle.authorities)
    }

    /// Describes all certificates, with the reason of the one that is worst off.
    pub(super) fn certificate_verdict(&self, now: Timestamp) -> Option<Verdict> {
        let missing = self
            .secrets
            .listener
            .as_ref()
            .filter(|it| it.copy.is_none());
        let missing = missing.map(|it| {
            let why = it.rejection_message().unwrap_or_default();
            let message = format!("No broker can start without a certificate. {why}");
            ("False", Reason::CertificateUnusable, message)
        });
        let loaded = self.loaded().map(|it| it.verdict(now));
        let mut verdicts: Vec<Verdict> = missing.into_iter().chain(loaded).collect();
        let worst_first = [
            Reason::CertificateExpired,
            Reason::CertificateUnusable,
            Reason::from(RENEWING),
            Reason::CertificateExpiring,
            Reason::AsExpected,
        ];
        verdicts.sort_by_key(|verdict| worst_first.iter().position(|it| *it == verdict.1));
        let messages: Vec<&str> = verdicts.iter().map(|it| it.2.as_str()).collect();
        let (status, reason, _) = verdicts.first()?;
        Some((*status, reason.clone(), messages.join(" ")))
    }
}
