//! The settings that users may set in the custom resource's `spec.config`, besides those of
//! [`crate::broker_connection`]. The operator owns all others.

use crate::{Setting, table};

/// The settings whose values the CRD validates, in the order in which messages list them.
pub const CHECKED_BY_CRD: &[Setting] = &[
    table::LOG_LEVEL,
    table::LOG_FORMAT,
    table::BROKER_SESSION_TIMEOUT_MS,
    table::SNAPSHOT_INTERVAL_MS,
    table::KEPT_ENTRIES,
    table::MAX_IDLE_INTERVAL_MS,
    table::STATE_BUDGET_BYTES,
    table::SERVER_PAGE,
    table::KAFKA_INITIAL_REPLICATION_FACTOR,
    table::KAFKA_BROKER_THREAD_POOLS,
    table::KAFKA_ACKNOWLEDGE_AUTHORIZER_OFF,
    table::KAFKA_QUARANTINE,
];

/// Rules for these would make the CRD too large.
const CHECKED_BY_OPERATOR: &[Setting] = &[
    table::IDLE_TIMEOUT_MS,
    table::KEPT_CHANGES,
    table::WRONG_TOKENS_PER_SECOND,
    table::KAFKA_LISTENER_NAME,
    table::KAFKA_KEPT_RECORDS,
    table::KAFKA_QUOTA_BURST_SECONDS,
    table::KAFKA_FENCE_CRASHED_BROKERS,
    table::KAFKA_SASL_PLAIN_USERS_FILE,
    table::KAFKA_SSL_PRINCIPAL_MAPPING_RULES,
    table::KAFKA_TOKENS_SECRET_KEY_FILE,
    table::KAFKA_TOKENS_EXPIRY_TIME_MS,
    table::KAFKA_TOKENS_MAX_LIFETIME_MS,
    table::KAFKA_TOKENS_EXPIRY_CHECK_INTERVAL_MS,
];

pub fn all() -> impl Iterator<Item = &'static Setting> {
    CHECKED_BY_CRD.iter().chain(CHECKED_BY_OPERATOR)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker_connection;

    #[test]
    fn every_setting_can_be_set_or_is_documented_as_owned_by_the_operator() {
        let page = std::fs::read_to_string("../../docs/reference/configuration.md").unwrap();
        let (_, section) = page.split_once("## On Kubernetes\n").unwrap();
        let rows = section.lines().take_while(|it| !it.starts_with("## "));
        let cells = rows.filter_map(|row| row.split('|').nth(1));
        let owned: Vec<&str> = cells
            .flat_map(|cell| cell.split('`').skip(1).step_by(2))
            .collect();
        for Setting { path, .. } in table::SETTINGS {
            let is_free =
                all().any(|it| it.path == *path) || path.starts_with(broker_connection::PREFIX);
            let is_owned = owned.iter().any(|key| match key.strip_suffix('*') {
                Some(prefix) => path.starts_with(prefix),
                None => key == path,
            });
            assert_ne!(is_free, is_owned, "{path}");
        }
    }
}
