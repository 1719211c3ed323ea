//! Validity period of each port's TLS certificate.

use std::ops::Range;
use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type ByPort = Family<[(&'static str, &'static str); 1], Gauge<u64, AtomicU64>>;

/// Certificate gauges, labelled by port. Ports without TLS are omitted.
#[derive(Debug, Default)]
pub(super) struct CertificateGauges {
    start: ByPort,
    expiry: ByPort,
}

impl CertificateGauges {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let gauges = Self::default();
        registry.register(
            "start_timestamp_seconds",
            "Time at which the port's current TLS certificate became valid, in Unix seconds",
            gauges.start.clone(),
        );
        registry.register(
            "expiry_timestamp_seconds",
            "Time at which the port's current TLS certificate expires, in Unix seconds",
            gauges.expiry.clone(),
        );
        gauges
    }

    pub(super) fn observe(&self, port: &'static str, valid: &Range<u64>) {
        self.start.get_or_create(&[("port", port)]).set(valid.start);
        self.expiry.get_or_create(&[("port", port)]).set(valid.end);
    }
}
