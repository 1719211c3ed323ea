//! The certificate that brokers present to clients. They read it only at startup, from the
//! operator's copy of the user's Secret.

use dmq_crd::Reason;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::conditions::{Verdict, healthy};
use super::{ObservedBrokers, pod};
use crate::observed::Certificate;

/// A pod that is created this soon after a renewal may still get the old copy from its kubelet.
const PROPAGATION: SignedDuration = SignedDuration::from_secs(10);
/// A certificate is expiring in the last fifth of its lifetime, but for no longer than this.
/// cert-manager renews it when a third is left.
const WARNING_MAX: SignedDuration = SignedDuration::from_hours(14 * 24);

#[derive(Clone, Debug, Default)]
pub struct ListenerCertificate {
    /// The name of the user's Secret.
    pub source: String,
    /// Why that Secret has not been copied.
    pub rejection: Option<String>,
    /// The certificate that a broker gets if it starts now.
    pub copy: Option<Certificate>,
    /// When the copy last changed, unless no broker can have started with another certificate.
    pub renewed_at: Option<Timestamp>,
    /// The earliest expiry of the certificates that pods from before then may serve.
    pub previous_expiry: Option<Timestamp>,
    /// Whether the copy is of a Secret with another name than `source`.
    pub is_from_other_source: bool,
}

impl ListenerCertificate {
    fn is_newer_than(&self, pod: &Pod) -> bool {
        let times = pod.creation_timestamp().zip(self.renewed_at);
        times.is_some_and(|(created, renewed)| created.0.duration_since(renewed) < PROPAGATION)
    }

    fn is_renewing(&self, observed: &ObservedBrokers) -> bool {
        observed.pods.iter().any(|it| self.is_newer_than(it))
    }

    /// Returns when the first of the certificates that brokers may be serving expires.
    pub fn expiry(&self, observed: &ObservedBrokers) -> Option<Timestamp> {
        let previous = self.previous_expiry.filter(|_| self.is_renewing(observed));
        previous
            .into_iter()
            .chain([self.copy.as_ref()?.not_after])
            .min()
    }

    /// Whether a new pod would start with the certificate that its template is meant for.
    pub fn is_ready_for_pods(&self, now: Timestamp) -> bool {
        let has_propagated = |renewed| now.duration_since(renewed) > PROPAGATION;
        self.copy.is_some()
            && !self.is_from_other_source
            && self.renewed_at.is_none_or(has_propagated)
    }

    pub(super) fn verdict(&self, observed: &ObservedBrokers, now: Timestamp) -> Verdict {
        let source = &self.source;
        let advice = match &self.rejection {
            Some(why) => format!("Secret {source} cannot be used: {why}."),
            None if self.is_renewing(observed) => {
                "They get the new one as the operator replaces their pods.".to_owned()
            }
            None => format!("Renew it in Secret {source}."),
        };
        let Some((copy, expiry)) = self.copy.as_ref().zip(self.expiry(observed)) else {
            let message = format!("No broker can start without a certificate. {advice}");
            return ("False", Reason::CertificateUnusable, message);
        };
        let warning = WARNING_MAX.min(copy.not_before.duration_until(copy.not_after) / 5);
        let expires = format!("The brokers' certificate expires at {expiry}.");
        if expiry <= now {
            let message = format!("The brokers' certificate expired at {expiry}. {advice}");
            ("False", Reason::CertificateExpired, message)
        } else if self.rejection.is_some() {
            (
                "False",
                Reason::CertificateUnusable,
                format!("{advice} {expires}"),
            )
        } else if self.is_renewing(observed) {
            (
                "False",
                Reason::from("CertificateRenewing"),
                format!("{expires} {advice}"),
            )
        } else if now.duration_until(expiry) < warning {
            (
                "False",
                Reason::CertificateExpiring,
                format!("{expires} {advice}"),
            )
        } else {
            healthy(&expires)
        }
    }
}

impl ObservedBrokers {
    /// A pod counts as outdated only once it is Ready, so that a renewal never interrupts a recovery.
    pub fn set_certificate(&mut self, certificate: ListenerCertificate) {
        let ready = self.managed().filter(|it| pod::is_true(it, "Ready"));
        let old = ready.filter(|it| certificate.is_newer_than(it));
        let names: Vec<String> = old.map(Pod::name_any).collect();
        self.outdated.extend(names);
        self.certificate = Some(certificate);
    }
}
