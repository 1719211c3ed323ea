//! Gauges for files that failed to reload.

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// One gauge per setting whose files are watched for changes.
#[derive(Debug, Default)]
pub struct ReloadGauges(Family<[(&'static str, &'static str); 1], Gauge>);

impl ReloadGauges {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let gauges = Self::default();
        let help = "1 if the files named by a setting failed to reload, otherwise 0";
        registry.register("config_reload_failed", help, gauges.0.clone());
        gauges
    }

    pub fn observe(&self, setting: &'static str, has_failed: bool) {
        self.0
            .get_or_create(&[("setting", setting)])
            .set(i64::from(has_failed));
    }
}
