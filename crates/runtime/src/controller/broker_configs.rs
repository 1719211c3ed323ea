//! Stores the initial default replication factor, and raises an alarm for dynamic configs that a
//! new Kafka broker would reject.
//!
//! A broker validates a dynamic config against the value that it is running with, which for a new
//! broker is the one in its file. If that fails, it ignores all of them, including the
//! `min.insync.replicas` on which elections rely.

use std::time::Duration;

use dmq_metadata::kafka::property_value;
use dmq_metadata::{
    AlterConfigs, Command, ConfigAction, ConfigEdit, ConfigResource, DEFAULT_REPLICATION_FACTOR,
    Image, Scope,
};
use dmq_replica::{AlarmKind, DriverInput};
use dmq_settings::table::KAFKA_BROKER_THREAD_POOLS;

use super::Tenure;
use crate::config::KafkaConfig;
use crate::handle::{Handle, HandleError};
use crate::queue::Sender;

const INTERVAL: Duration = Duration::from_millis(250);
/// Keeps a lasting rejection from filling the log.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The most configs that the alarm names.
const NAMED_MAX: usize = 5;

const CLEANER_THREADS: &str = "log.cleaner.threads";
const CLEANER_BUFFER: &str = "log.cleaner.dedupe.buffer.size";
/// Each cleaner thread needs more than this share of the buffer.
const CLEANER_BYTES_PER_THREAD: u64 = 1 << 20;
/// The thread pools that one change can at most halve or double, with Kafka's default sizes.
const POOLS: [(&str, u64); 10] = [
    ("background.threads", 10),
    (CLEANER_THREADS, 1),
    ("num.io.threads", 8),
    ("num.network.threads", 3),
    ("num.recovery.threads.per.data.dir", 2),
    ("num.replica.fetchers", 1),
    ("remote.log.manager.copier.thread.pool.size", 10),
    ("remote.log.manager.expiration.thread.pool.size", 10),
    ("remote.log.manager.follower.thread.pool.size", 2),
    ("remote.log.reader.threads", 10),
];
/// The limits that a running broker rejects unless they are positive.
const LIMITS: [&str; 5] = [
    "max.connection.creation.rate",
    "max.connections",
    "remote.log.index.file.cache.total.size.bytes",
    "remote.log.manager.copy.max.bytes.per.second",
    "remote.log.manager.fetch.max.bytes.per.second",
];

/// Runs forever, on every node that has a Kafka listener.
pub async fn run(handle: Handle, config: KafkaConfig, driver: Sender<DriverInput>) {
    for (pool, _) in &config.broker_thread_pools {
        if default_size(without_listener(pool)).is_none() {
            tracing::warn!(
                pool,
                "`{KAFKA_BROKER_THREAD_POOLS}` names an unknown thread pool"
            );
        }
    }
    let mut raised = None;
    loop {
        // An image that is still catching up may be older than a change that has fixed the problem.
        if handle.status().ready {
            let detail = alarm(&handle.view().image, &config.broker_thread_pools);
            if detail != raised {
                let kind = AlarmKind::KafkaBrokerConfigs;
                driver.push_always(DriverInput::Alarm(kind, detail.clone()));
                raised = detail;
            }
        }
        if let Some(factor) = config.initial_replication_factor
            && let Err(error) = store_replication_factor(&handle, factor).await
        {
            tracing::warn!(
                %error,
                "failed to set {DEFAULT_REPLICATION_FACTOR}; retrying"
            );
            tokio::time::sleep(RETRY_DELAY).await;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Sets the cluster's default replication factor if this node leads and the cluster has none.
pub async fn store_replication_factor(handle: &Handle, factor: u32) -> Result<(), HandleError> {
    let scope = Scope::Broker(None);
    let is_missing = |image: &Image| {
        let mut names = image.configs_in(&scope).map(|row| &row.name);
        image.serves_kafka() && !names.any(|name| name == DEFAULT_REPLICATION_FACTOR)
    };
    let Some(tenure) = Tenure::current(handle).filter(|_| is_missing(&handle.view().image)) else {
        return Ok(());
    };
    let command = Command::AlterConfigs(AlterConfigs {
        resource: ConfigResource::Scope(scope),
        edits: vec![ConfigEdit {
            name: DEFAULT_REPLICATION_FACTOR.to_owned(),
            action: ConfigAction::Set,
            value: factor.to_string(),
        }],
    });
    tenure.commit(command).await?;
    tracing::info!(factor, "set the cluster's {DEFAULT_REPLICATION_FACTOR}");
    Ok(())
}

/// Names the configs that a broker would reject on its first start. `in_files` has the sizes in
/// the brokers' files that differ from Kafka's defaults.
pub fn alarm(image: &Image, in_files: &[(String, u64)]) -> Option<String> {
    if !image.serves_kafka() {
        return None;
    }
    let rejected = image.broker_configs().filter_map(|row| {
        if matches!(row.scope, Scope::Broker(Some(id)) if image.broker(id).is_none()) {
            return None;
        }
        let is_checked = is_validated(without_listener(&row.name));
        let value = is_checked.then(|| property_value(row))??;
        let value: u64 = value.trim().parse().ok()?;
        let rule = broken_rule(image, &row.scope, (&row.name, value), in_files)?;
        Some(format!("{}={value} on {} ({rule})", row.name, row.scope))
    });
    let rejected: Vec<String> = rejected.take(NAMED_MAX).collect();
    (!rejected.is_empty()).then(|| {
        format!(
            "a new or wiped Kafka broker would reject {}, and then ignore all dynamic configs, \
             including min.insync.replicas, which can lose acknowledged records. Change each back \
             with kafka-configs.sh, at most halving or doubling it per step, or put the size in \
             every broker's file, list it in `{KAFKA_BROKER_THREAD_POOLS}` and restart the nodes",
            rejected.join(" and ")
        )
    })
}

fn is_validated(name: &str) -> bool {
    name == CLEANER_BUFFER || LIMITS.contains(&name) || default_size(name).is_some()
}

fn default_size(name: &str) -> Option<u64> {
    let pool = POOLS.iter().find(|(known, _)| *known == name);
    pool.map(|(_, size)| *size)
}

fn without_listener(name: &str) -> &str {
    let rest = name.strip_prefix("listener.name.");
    let parts = rest.and_then(|rest| rest.split_once('.'));
    parts.map_or(name, |(_, base)| base)
}

fn broken_rule(
    image: &Image,
    scope: &Scope,
    (name, value): (&str, u64),
    in_files: &[(String, u64)],
) -> Option<String> {
    let base = without_listener(name);
    if LIMITS.contains(&base) {
        return (value == 0).then(|| "it must be at least 1".to_owned());
    }
    let listed = |name: &str| -> Vec<u64> {
        let all = in_files.iter().filter(|(known, _)| known == name);
        all.map(|(_, size)| *size).collect()
    };
    if base == CLEANER_BUFFER {
        let dynamic: u64 = image.setting(scope, CLEANER_THREADS)?.parse().ok()?;
        let threads = listed(CLEANER_THREADS).into_iter().fold(dynamic, u64::max);
        return (value / threads.max(1) <= CLEANER_BYTES_PER_THREAD)
            .then(|| format!("each of {threads} cleaner threads needs more than 1 MiB"));
    }
    let candidates = [
        listed(name),
        listed(base),
        Vec::from_iter(default_size(base)),
    ];
    let sizes = candidates.into_iter().find(|sizes| !sizes.is_empty())?;
    let rejects = |size: &u64| !((size / 2).max(1)..=size.saturating_mul(2)).contains(&value);
    // If the files differ, a cluster-wide value must suit them all. One broker has only one file.
    let is_rejected = match scope {
        Scope::Broker(None) => sizes.iter().any(rejects),
        _ => sizes.iter().all(rejects),
    };
    let size = sizes.into_iter().find(rejects).filter(|_| is_rejected)?;
    Some(format!(
        "a pool that starts with {size} threads can at most be halved or doubled"
    ))
}
