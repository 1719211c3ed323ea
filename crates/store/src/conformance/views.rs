//! Conformance cases for the views. They apply only to SQL databases.

use super::controller::{
    MIN_ISR_EXPECTATIONS, VIEW_EXPECTATIONS, controller_history, min_isr_history,
};
use super::deletion::deletion_history;
use super::history::History;
use super::kafka::{KAFKA_VIEW_EXPECTATIONS, kafka_history};
use super::{SqlBackend, bring_to};
use crate::StoreError;

/// The overviews' totals equal the image's.
pub async fn overview_views_match_the_image(backend: &dyn SqlBackend) -> Result<(), StoreError> {
    let history = History::new(88, 300);
    let (image, counts) = (history.image(), history.image().counts());
    // Partitions keep their replicas on unregistered brokers, but the view only lists registered
    // ones.
    let replicas = image.partitions().flat_map(|row| &row.replicas);
    let replicas = replicas.filter(|id| image.broker(**id).is_some()).count();
    let expectations = [
        ("SELECT count(*) FROM topic_overview", counts.topics),
        (
            "SELECT count(*) FROM topic_overview WHERE date(created_at) = '2023-11-14'",
            counts.topics,
        ),
        (
            "SELECT CAST(sum(partition_count) AS bigint) FROM topic_overview",
            counts.partitions,
        ),
        (
            "SELECT CAST(sum(offline_partitions) AS bigint) FROM topic_overview",
            counts.offline_partitions,
        ),
        (
            "SELECT count(*) FROM partition_overview WHERE offline",
            counts.offline_partitions,
        ),
        (
            "SELECT CAST(sum(replicas) AS bigint) FROM broker_overview",
            replicas,
        ),
    ];
    let expectations = expectations
        .map(|(query, count)| (query, i64::try_from(count).expect("count fits in i64")));
    assert_queries(backend, &history, &expectations).await
}

/// Also checks that passwords are not stored.
pub async fn views_show_reassignments_leaders_and_under_replication(
    backend: &dyn SqlBackend,
) -> Result<(), StoreError> {
    assert_queries(backend, &controller_history(), &VIEW_EXPECTATIONS).await
}

/// The minimum is capped at the number of replicas.
pub async fn under_min_isr_view_caps_the_minimum_and_includes_offline_partitions(
    backend: &dyn SqlBackend,
) -> Result<(), StoreError> {
    assert_queries(backend, &min_isr_history(), &MIN_ISR_EXPECTATIONS).await
}

/// A deleted topic has no leaders, but is no outage.
pub async fn views_leave_out_deleted_topics(backend: &dyn SqlBackend) -> Result<(), StoreError> {
    let expectations = [
        ("SELECT count(*) FROM topics WHERE deleted", 1),
        ("SELECT count(*) FROM topic_overview", 10),
        ("SELECT count(*) FROM offline_partitions", 10),
        ("SELECT count(*) FROM under_min_isr_partitions", 10),
    ];
    assert_queries(backend, &deletion_history(), &expectations).await
}

/// The views decode names that contain delimiters.
pub async fn views_show_acls_and_quotas_but_no_credentials(
    backend: &dyn SqlBackend,
) -> Result<(), StoreError> {
    assert_queries(backend, &kafka_history(), &KAFKA_VIEW_EXPECTATIONS).await
}

async fn assert_queries(
    backend: &dyn SqlBackend,
    history: &History,
    expectations: &[(&'static str, i64)],
) -> Result<(), StoreError> {
    bring_to(&mut *backend.open(), history, history.last().0).await?;
    for (query, expected) in expectations {
        assert_eq!(backend.query_number(query).await, *expected, "{query}");
    }
    Ok(())
}
