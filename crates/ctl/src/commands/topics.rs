//! The `topics` subcommand.

mod alter;
mod assignment;
mod delete;
mod deleted;
mod show;

use anyhow::Context as _;
use clap::Subcommand;
use dmq_api::client::ClientError;
use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::configs::ConfigsResponse;
use dmq_api::rest::topics::{ConfigValue, CreateTopicRequest};
use http::HeaderValue;

use self::alter::Alter;
use self::assignment::ReplicaLists;
use self::delete::Delete;
use self::deleted::Purge;
use crate::commands::configs::setting;
use crate::commands::topic_lookup::{get, name};
use crate::connect::{Connection, Freshness};
use crate::output::{Format, line};
use crate::units::values::{Unit, stored};

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List topics, sorted by name.
    List {
        /// Show only topics whose names start with this prefix.
        #[arg(long, value_parser = name)]
        prefix: Option<String>,
        /// List the deleted topics that can still be undeleted, with the time left.
        #[arg(long)]
        deleted: bool,
    },
    /// Describe a topic and its partitions.
    #[command(alias = "describe")]
    Get {
        /// Topic name, or `id:` followed by the topic's UUID.
        #[arg(value_parser = name)]
        name: String,
    },
    /// Create a topic.
    Create(Create),
    /// Add partitions to a topic, or change its replication factor.
    Alter(Alter),
    /// Delete a topic and all its records.
    Delete(Delete),
    /// Bring back a topic whose deletion is delayed, with its records and consumer offsets.
    Undelete(Write),
    /// End the delay of a deleted topic, which frees its name and disk space. Requires the admin role.
    Purge(Purge),
}

#[derive(clap::Args)]
pub(crate) struct Create {
    #[command(flatten)]
    write: Write,
    /// Number of partitions. Defaults to 1.
    #[arg(short, long, value_name = "N")]
    partitions: Option<u32>,
    /// Number of replicas per partition. Defaults to 3.
    #[arg(short, long, value_name = "N")]
    replication_factor: Option<u32>,
    /// Default to the cluster's num.partitions and default.replication.factor, as Kafka's tools do.
    #[arg(long)]
    cluster_defaults: bool,
    /// The brokers of each partition, preferred leader first: 1:2:3,2:3:1 makes two partitions.
    #[arg(long, value_name = "LISTS", value_parser = assignment::parse)]
    #[arg(conflicts_with_all = ["partitions", "replication_factor", "cluster_defaults"])]
    replica_assignment: Option<ReplicaLists>,
    /// Topic config, such as retention.ms=7d. May be repeated.
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = setting)]
    config: Vec<(String, String)>,
    /// Do not fail if the topic already exists.
    #[arg(long)]
    if_not_exists: bool,
}

#[derive(clap::Args)]
pub(crate) struct Write {
    /// Topic name.
    #[arg(value_parser = name)]
    name: String,
    /// Retrying with the same key returns the original response. Defaults to a random key.
    #[arg(long, value_name = "KEY", value_parser = key)]
    idempotency_key: Option<HeaderValue>,
}

/// Checks that an idempotency key is a valid ASCII header value. The node validates the rest.
fn key(text: &str) -> Result<HeaderValue, &'static str> {
    HeaderValue::from_str(text).map_err(|_| "only visible ASCII characters are allowed")
}

impl Command {
    pub(crate) async fn run(self, connection: Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List {
                prefix,
                deleted: true,
            } => deleted::list(&connection, &prefix.unwrap_or_default(), format).await,
            Self::List { prefix, .. } => {
                show::list(&connection, &prefix.unwrap_or_default(), format).await
            }
            Self::Get { name } => show::get(&connection, &name, format).await,
            Self::Create(args) => create(connection, args, format).await,
            Self::Alter(alter) => Box::pin(alter.run(&connection, format)).await,
            Self::Delete(delete) => delete.run(connection, format).await,
            Self::Undelete(write) => deleted::undelete(connection, write, format).await,
            Self::Purge(purge) => purge.run(connection, format).await,
        }
    }
}

async fn create(mut connection: Connection, args: Create, format: Format) -> anyhow::Result<()> {
    let name = args.write.name;
    let configs = args.config.into_iter().map(|(key, value)| {
        let value = stored(&key, Unit::of_topic_config(&key), value)?;
        anyhow::Ok((key, ConfigValue::Text(value)))
    });
    let assignments = args.replica_assignment.map(|lists| lists.0);
    let (partitions, factor) = if args.cluster_defaults {
        cluster_defaults(&connection).await?
    } else {
        (1, 3)
    };
    let is_built_in =
        !args.cluster_defaults && args.replication_factor.is_none() && assignments.is_none();
    let request = CreateTopicRequest {
        topic_name: Some(name.clone()),
        num_partitions: assignments
            .is_none()
            .then_some(args.partitions.unwrap_or(partitions)),
        replication_factor: assignments
            .is_none()
            .then_some(args.replication_factor.unwrap_or(factor)),
        assignments,
        configs: Some(configs.collect::<Result<_, _>>()?),
        ..CreateTopicRequest::default()
    };
    connection.client = connection.client.with_key(args.write.idempotency_key);
    let (topic, done) = match connection.client.create_topic(&request).await {
        Ok(response) => (response.body, "created"),
        Err(error) if args.if_not_exists && is(&error, "TOPIC_ALREADY_EXISTS") => {
            (get(&connection, &name).await?, "exists already")
        }
        // No lower replication factor would help.
        Err(error)
            if is(&error, "INVALID_REPLICATION_FACTOR")
                && no_broker_is_online(&connection).await =>
        {
            anyhow::bail!("{error}");
        }
        Err(error) if is_built_in && is(&error, "INVALID_REPLICATION_FACTOR") => {
            let fix = match cluster_defaults(&connection).await {
                Ok((_, own)) if own < factor => {
                    format!(" (add --cluster-defaults for the cluster's default of {own})")
                }
                _ => String::new(),
            };
            let cause = format!("the built-in default of {factor} replicas cannot work{fix}");
            return Err(error).context(cause);
        }
        Err(error) => return Err(failed_write(error, &name)),
    };
    format.one(&topic, &name, || line(&format!("topic {name} {done}")))
}

async fn no_broker_is_online(connection: &Connection) -> bool {
    let read = connection.read_at::<Vec<BrokerResponse>>("/brokers", Freshness::Latest);
    Box::pin(read)
        .await
        .is_ok_and(|brokers| brokers.iter().all(|it| it.fenced))
}

/// Returns the number of partitions and the replication factor that Kafka's clients get by default.
async fn cluster_defaults(connection: &Connection) -> anyhow::Result<(u32, u32)> {
    let read = connection.read_at("/configs/brokers/default", Freshness::Latest);
    let response: ConfigsResponse = Box::pin(read).await?;
    let count = |name: &str| {
        let config = response.configs.iter().find(|it| it.name == name)?;
        config.value.as_ref()?.parse::<u32>().ok()
    };
    let counts = count("num.partitions").zip(count("default.replication.factor"));
    counts.context("only a Kafka cluster has defaults; pass --partitions and --replication-factor")
}

fn is(error: &ClientError, code: &str) -> bool {
    error.problem().is_some_and(|problem| problem.code == code)
}

/// Wraps a write error. Only an explicit rejection proves that the write was not applied.
fn failed_write(error: ClientError, name: &str) -> anyhow::Error {
    match error {
        ClientError::Refused(_) => error.into(),
        _ => anyhow::Error::new(error).context(format!(
            "the write may or may not have been applied (check with `topics get {name}`)"
        )),
    }
}
