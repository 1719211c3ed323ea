//! The `topics` subcommand.

mod alter;

use clap::Subcommand;
use dmq_api::client::ClientError;
use dmq_api::rest::topics::{ConfigValue, CreateTopicRequest, TopicList};
use http::HeaderValue;
use serde_json::json;

use self::alter::Alter;
use crate::commands::configs::setting;
use crate::commands::partitions;
use crate::commands::topic_lookup::{get, name};
use crate::connect::{Connection, Freshness};
use crate::output::{Format, key_values, line, time};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List topics, sorted by name.
    List {
        /// Show only topics whose names start with this prefix.
        #[arg(long, value_parser = name)]
        prefix: Option<String>,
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
    /// Delete a topic.
    Delete {
        #[command(flatten)]
        write: Write,
        /// Do not fail if the topic does not exist.
        #[arg(long)]
        if_exists: bool,
    },
}

#[derive(clap::Args)]
pub(crate) struct Create {
    #[command(flatten)]
    write: Write,
    /// Number of partitions.
    #[arg(short, long, value_name = "N", default_value_t = 1)]
    partitions: u32,
    /// Number of replicas per partition.
    #[arg(short, long, value_name = "N", default_value_t = 3)]
    replication_factor: u32,
    /// Topic config, such as retention.ms=86400000. May be repeated.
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
    let header = HeaderValue::from_str(text).ok().filter(|_| text.is_ascii());
    header.ok_or("only visible ASCII characters are allowed")
}

impl Command {
    pub(crate) async fn run(self, connection: Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List { prefix } => list(&connection, &prefix.unwrap_or_default(), format).await,
            Self::Get { name } => show(&connection, &name, format).await,
            Self::Create(args) => create(connection, args, format).await,
            Self::Alter(alter) => alter.run(&connection, format).await,
            Self::Delete { write, if_exists } => delete(connection, write, if_exists, format).await,
        }
    }
}

async fn list(connection: &Connection, prefix: &str, format: Format) -> anyhow::Result<()> {
    let path = format!("/topics?limit=1000&prefix={prefix}");
    let mut topics = Vec::new();
    let take = |page: TopicList| {
        topics.extend(page.topics);
        page.next
    };
    connection
        .read_pages(&path, Freshness::AsRequested, take)
        .await?;
    let rows = topics.iter().map(|topic| {
        vec![
            topic.topic_name.clone(),
            topic.num_partitions.to_string(),
            topic.replication_factor.to_string(),
            topic.topic_id.to_string(),
        ]
    });
    format.list(
        &topics,
        &Table::new("NAME PARTITIONS REPLICAS", "ID", rows),
        "topics",
    )
}

async fn show(connection: &Connection, name: &str, format: Format) -> anyhow::Result<()> {
    let topic = get(connection, name).await?;
    let statuses = match format {
        Format::Table | Format::Wide => partitions::of_topic(connection, &topic).await?,
        Format::Json | Format::Yaml | Format::Name => Vec::new(),
    };
    format.one(&topic, &topic.topic_name, || {
        let mut known = vec![
            ("Name", topic.topic_name.clone()),
            ("Id", topic.topic_id.to_string()),
            ("Created", time(topic.created_at)),
        ];
        known.extend(
            topic
                .configs
                .iter()
                .map(|(key, value)| ("Config", format!("{key}={value}"))),
        );
        key_values(&known)?;
        line("")?;
        format.table(&partitions::table(&statuses, format))
    })
}

async fn create(mut connection: Connection, args: Create, format: Format) -> anyhow::Result<()> {
    let name = args.write.name;
    let configs = args.config.into_iter();
    let configs = configs.map(|(key, value)| (key, ConfigValue::Text(value)));
    let request = CreateTopicRequest {
        topic_name: Some(name.clone()),
        num_partitions: Some(args.partitions),
        replication_factor: Some(args.replication_factor),
        configs: Some(configs.collect()),
        ..CreateTopicRequest::default()
    };
    connection.client = connection.client.with_key(args.write.idempotency_key);
    let (topic, done) = match connection.client.create_topic(&request).await {
        Ok(response) => (response.body, "created"),
        Err(error) if args.if_not_exists && is(&error, "TOPIC_ALREADY_EXISTS") => {
            (get(&connection, &name).await?, "exists already")
        }
        Err(error) => return Err(failed_write(error, &name)),
    };
    format.one(&topic, &name, || line(&format!("topic {name} {done}")))
}

async fn delete(
    connection: Connection,
    write: Write,
    if_exists: bool,
    format: Format,
) -> anyhow::Result<()> {
    let name = write.name;
    let (deleted, done) = match connection
        .client
        .with_key(write.idempotency_key)
        .delete_topic(&name)
        .await
    {
        Ok(_) => (true, "deleted"),
        Err(error)
            if if_exists
                && (is(&error, "UNKNOWN_TOPIC_OR_PARTITION") || is(&error, "UNKNOWN_TOPIC_ID")) =>
        {
            (false, "does not exist")
        }
        Err(error) => return Err(failed_write(error, &name)),
    };
    format.one(
        &json!({"topicName": name, "deleted": deleted}),
        &name,
        || line(&format!("topic {name} {done}")),
    )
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
