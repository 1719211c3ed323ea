//! The `acls` subcommand, for Kafka's ACLs.

mod entries;
mod lists;
mod resources;

use anyhow::ensure;
use clap::Subcommand;
use dmq_api::rest::kafka::{AlterAclsRequest, KafkaAcl, KafkaAclList};

use self::entries::Entries;
use self::lists::Names;
use self::resources::Resources;
use crate::connect::{Connection, Freshness};
use crate::output::{Format, counted, print_stderr};
use crate::table::Table;

const EXACT_MATCH: &str = "The operation, host and pattern type must match too, and default to \
                           ALL, * and literal; see `acls list`. To remove all ACLs of a principal, \
                           use --principal.";
const EXACT_PRINCIPAL: &str = "A principal is case-sensitive and has a type, as in User:alice; see \
                               `acls list`.";

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List Kafka ACLs, optionally only those of some resources or principals.
    #[command(alias = "describe")]
    List {
        #[command(flatten)]
        resources: Resources,
        /// Show only the ACLs of this principal, such as User:alice. May be repeated.
        #[arg(long, value_parser = lists::principals)]
        principal: Vec<Names>,
    },
    /// Add Kafka ACLs. The first one requires kafka.super-users on the nodes.
    Add(Change),
    /// Remove Kafka ACLs. Use the flags with which they were added, or --principal.
    Remove {
        #[command(flatten)]
        change: Change,
        /// Remove all ACLs of this principal, on the given resources or on any. May be repeated.
        #[arg(long, value_parser = lists::principals, conflicts_with_all = entries::FLAGS)]
        principal: Vec<Names>,
        /// Allow removing all ACLs of a resource, or the last ACL if that turns the authorizer off.
        #[arg(long)]
        force: bool,
    },
}

#[derive(clap::Args)]
pub(crate) struct Change {
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    entries: Entries,
    /// Show the affected ACLs without changing anything.
    #[arg(long)]
    dry_run: bool,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List {
                resources,
                principal,
            } => {
                let is_selected = filter(&resources, &principal);
                let acls = read(connection, Freshness::AsRequested, is_selected);
                show(&acls.await?, format)
            }
            Self::Add(change) => change.add(connection, format).await,
            Self::Remove {
                change,
                principal,
                force,
            } => change.remove(connection, &principal, force, format).await,
        }
    }
}

impl Change {
    async fn add(&self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let acls = self.entries.to_add(&self.resources)?;
        let request = AlterAclsRequest {
            create: Some(acls.clone()),
            delete: None,
        };
        let sent = connection.client.alter_kafka_acls(&request, self.dry_run);
        let report = sent.await?.body;
        let added = report.changed;
        let existing = acls.len().saturating_sub(usize::try_from(added)?);
        show(&acls, format)?;
        let verb = if self.dry_run { "Would add" } else { "Added" };
        print_stderr(&format!(
            "{verb} {}; {existing} already existed.",
            counted(added, "ACL")
        ));
        for warning in report.warnings {
            print_stderr(&format!("warning: {warning}."));
        }
        Ok(())
    }

    async fn remove(
        &self,
        connection: &Connection,
        principals: &[Names],
        force: bool,
        format: Format,
    ) -> anyhow::Result<()> {
        let (acls, hint) = if principals.is_empty() {
            let is_selected = self.entries.to_remove(&self.resources)?;
            (
                read(connection, Freshness::Latest, is_selected).await?,
                EXACT_MATCH,
            )
        } else {
            let is_selected = filter(&self.resources, principals);
            (
                read(connection, Freshness::Latest, is_selected).await?,
                EXACT_PRINCIPAL,
            )
        };
        if acls.is_empty() {
            show(&acls, format)?;
            print_stderr(&format!(
                "Nothing was removed, because no ACL matched. {hint}"
            ));
            return Ok(());
        }
        let is_checked = !force && !self.dry_run;
        ensure!(
            !is_checked || self.entries.has_principal() || !principals.is_empty(),
            "nothing was changed: without a principal, this removes every ACL of the \
             resources ({} in total). Add --dry-run to list them, or --force to remove them",
            acls.len()
        );
        let request = AlterAclsRequest {
            create: None,
            delete: Some(acls.clone()),
        };
        let client = &connection.client;
        if is_checked {
            let preview = client.alter_kafka_acls(&request, true).await?.body;
            ensure!(
                preview.authorizer_enabled,
                "nothing was changed: removing the last ACL turns the authorizer off, so that \
                 every Kafka client may do everything. Set kafka.super-users on every node first, \
                 or add --force"
            );
        }
        let response = client.alter_kafka_acls(&request, self.dry_run).await?.body;
        show(&acls, format)?;
        let verb = if self.dry_run {
            "Would remove"
        } else {
            "Removed"
        };
        print_stderr(&format!("{verb} {}.", counted(response.changed, "ACL")));
        if !principals.is_empty() && acls.iter().any(|acl| acl.permission == "DENY") {
            print_stderr("warning: without its DENY ACLs, a principal has the rights of User:*.");
        }
        if !response.authorizer_enabled {
            print_stderr("warning: without ACLs, the authorizer is off and allows everything.");
        }
        Ok(())
    }
}

/// Selects ACLs by resource and principal. Giving none of either selects all.
fn filter(resources: &Resources, principals: &[Names]) -> impl Fn(&KafkaAcl) -> bool {
    let is_selected = resources.filter();
    move |acl: &KafkaAcl| {
        let is_theirs = |name: &str| name == acl.principal;
        is_selected(acl) && (principals.is_empty() || lists::all(principals).any(is_theirs))
    }
}

/// Reads the ACLs that `is_wanted` selects.
async fn read(
    connection: &Connection,
    freshness: Freshness,
    is_wanted: impl Fn(&KafkaAcl) -> bool,
) -> anyhow::Result<Vec<KafkaAcl>> {
    let mut acls = Vec::new();
    let take = |page: KafkaAclList| {
        acls.extend(page.acls.into_iter().filter(&is_wanted));
        page.next
    };
    connection
        .read_pages("/kafka/acls?limit=1000", freshness, take)
        .await?;
    Ok(acls)
}

fn show(acls: &[KafkaAcl], format: Format) -> anyhow::Result<()> {
    let rows = acls.iter().cloned().map(|acl| {
        vec![
            acl.resource_type,
            acl.pattern_type,
            acl.resource_name,
            acl.principal,
            acl.host,
            acl.operation,
            acl.permission,
        ]
    });
    let headings = "TYPE PATTERN RESOURCE PRINCIPAL HOST OPERATION PERMISSION";
    format.list(&acls, &Table::new(headings, "", rows).named_by(7), "ACLs")
}
