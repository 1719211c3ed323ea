//! The `quotas` subcommand, for the quotas of Kafka clients.

use std::collections::BTreeMap;

use anyhow::ensure;
use clap::Subcommand;
use dmq_api::rest::kafka::{AlterQuotasRequest, KafkaQuota, KafkaQuotaList};
use dmq_api::rest::topics::ConfigValue;

use crate::commands::configs::{changed, setting};
use crate::connect::{Connection, Freshness};
use crate::output::{Format, line, print_stderr};
use crate::table::Table;
use crate::units::values::{Unit, stored};

/// Kafka's names for the parts of an entity, in the order of the table's columns.
const PARTS: [&str; 3] = ["user", "client-id", "ip"];

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the quotas of Kafka clients, optionally only those that involve the given entity.
    #[command(alias = "describe")]
    List(Entity),
    /// Set quotas of a user, a client ID, both of these, or an IP address.
    #[command(
        after_long_help = "Users and client IDs have producer_byte_rate, consumer_byte_rate and \
                           request_percentage. IP addresses have connection_creation_rate."
    )]
    Set {
        #[command(flatten)]
        entity: Entity,
        /// A quota and its limit, such as `producer_byte_rate=10MB`.
        #[arg(value_name = "QUOTA=VALUE", value_parser = limit, value_delimiter = ',', required = true)]
        limits: Vec<(String, String)>,
        /// Validate the change without making it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Remove quotas of a user, a client ID, both of these, or an IP address.
    Unset {
        #[command(flatten)]
        entity: Entity,
        /// The quotas to remove, such as `producer_byte_rate`.
        #[arg(value_name = "QUOTA", value_delimiter = ',', required = true)]
        names: Vec<String>,
        /// Validate the change without making it.
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(clap::Args)]
pub(crate) struct Entity {
    /// A Kafka user, without the `User:` prefix.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Every user that has no quota of its own.
    #[arg(long, conflicts_with = "user")]
    user_defaults: bool,
    /// A client ID.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Every client ID that has no quota of its own.
    #[arg(long, conflicts_with = "client_id")]
    client_defaults: bool,
    /// An IP address.
    #[arg(long, value_name = "ADDRESS")]
    #[arg(conflicts_with_all = ["user", "user_defaults", "client_id", "client_defaults"])]
    ip: Option<String>,
    /// Every IP address that has no quota of its own.
    #[arg(long)]
    #[arg(conflicts_with_all = ["ip", "user", "user_defaults", "client_id", "client_defaults"])]
    ip_defaults: bool,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let mut request = AlterQuotasRequest::default();
        let (entity, dry_run) = match self {
            Self::List(entity) => return list(connection, entity, format).await,
            Self::Set {
                entity,
                limits,
                dry_run,
            } => {
                request.set = Some(distinct(limits)?);
                (entity, dry_run)
            }
            Self::Unset {
                entity,
                names,
                dry_run,
            } => {
                request.delete = Some(names);
                (entity, dry_run)
            }
        };
        request.entity = entity.parts();
        ensure!(
            !request.entity.is_empty(),
            "no entity was given; add --user, --client-id or --ip, or --user-defaults, \
             --client-defaults or --ip-defaults"
        );
        for warning in warnings(&request) {
            print_stderr(warning);
        }
        let sent = connection.client.alter_kafka_quotas(&request, dry_run);
        let response = sent.await?.body;
        let entity = describe(&request.entity);
        let summary = changed(response.changed, "quota", dry_run);
        format.one(&response, &entity, || line(&format!("{entity}: {summary}")))
    }
}

impl Entity {
    /// Returns the entity as the REST API writes it.
    fn parts(self) -> BTreeMap<String, Option<String>> {
        let given = [
            (self.user, self.user_defaults),
            (self.client_id, self.client_defaults),
            (self.ip, self.ip_defaults),
        ];
        PARTS
            .into_iter()
            .zip(given)
            .filter(|(_, (name, is_default))| name.is_some() || *is_default)
            .map(|(kind, (name, _))| (kind.to_owned(), name))
            .collect()
    }
}

async fn list(connection: &Connection, entity: Entity, format: Format) -> anyhow::Result<()> {
    let wanted = entity.parts();
    let is_wanted = |quota: &KafkaQuota| {
        let mut parts = wanted.iter();
        parts.all(|(kind, name)| quota.entity.get(kind) == Some(name))
    };
    let mut quotas = Vec::new();
    let take = |page: KafkaQuotaList| {
        quotas.extend(page.quotas.into_iter().filter(is_wanted));
        page.next
    };
    connection
        .read_pages("/kafka/quotas?limit=1000", Freshness::AsRequested, take)
        .await?;
    let rows = quotas.iter().map(|quota| {
        let part = |kind: &str| match quota.entity.get(kind) {
            None => "-".to_owned(),
            Some(None) => "<default>".to_owned(),
            Some(Some(name)) => name.clone(),
        };
        let mut row = PARTS.map(part).to_vec();
        row.extend([quota.name.clone(), quota.value.to_string()]);
        row
    });
    let table = Table::new("USER CLIENT-ID IP QUOTA VALUE", "", rows).named_by(4);
    format.list(&quotas, &table, "quotas")
}

fn limit(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) =
        setting(text).map_err(|_| "expected QUOTA=VALUE, such as producer_byte_rate=1048576")?;
    Ok((name.to_ascii_lowercase(), value))
}

fn distinct(limits: Vec<(String, String)>) -> anyhow::Result<BTreeMap<String, ConfigValue>> {
    let mut all = BTreeMap::new();
    for (name, value) in limits {
        ensure!(
            !all.contains_key(&name),
            "quota {name} is given more than once"
        );
        let value = stored(&name, Unit::of_builtin(&name), value)?;
        all.insert(name, ConfigValue::Text(value));
    }
    Ok(all)
}

/// Points out quotas that are valid, but probably do not limit what the user has in mind.
fn warnings(request: &AlterQuotasRequest) -> Vec<&'static str> {
    if request.set.is_none() {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    let mut names = request.entity.values().flatten();
    if names.any(|name| ["default", "<default>", "*"].contains(&name.as_str())) {
        warnings.push(
            "warning: names are taken literally. For a default quota, use --user-defaults, \
             --client-defaults or --ip-defaults.",
        );
    }
    let user = request.entity.get("user").and_then(Option::as_deref);
    if user.is_some_and(|name| name.starts_with("User:")) {
        warnings.push("warning: unlike an ACL, a quota names its user without the User: prefix.");
    }
    warnings
}

fn describe(entity: &BTreeMap<String, Option<String>>) -> String {
    let part = |kind: &str| {
        Some(match entity.get(kind)? {
            Some(name) => format!("{kind} {name}"),
            None => format!("the default {kind}"),
        })
    };
    let parts: Vec<String> = PARTS.into_iter().filter_map(part).collect();
    parts.join(" and ")
}
