//! Command-line arguments and dispatch for `dmqctl`.

use clap::{CommandFactory as _, Parser, Subcommand};

use crate::commands::{
    acls, backup, brokers, check, configs, events, features, jobs, kafka, partitions, policies,
    quorum, quotas, reassignments, rebalance, topics, users, watch,
};
use crate::connect::Connection;
use crate::contexts;
use crate::options::{Options, Target};
use crate::output::{Format, with_notice, write};
use crate::provision;

/// Inspect and manage the metadata of a DMQ cluster.
#[derive(Parser)]
#[command(name = "dmqctl", version)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    options: Options,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Metadata(Metadata),
    /// Inspect the quorum, manage members, transfer leadership or take a snapshot.
    #[command(subcommand)]
    Quorum(quorum::Command),
    /// Show or change the feature level and feature flags.
    #[command(subcommand)]
    Features(features::Command),
    /// Inspect the listener for Apache Kafka brokers, or confirm a recovery.
    #[command(subcommand)]
    Kafka(kafka::Command),
    /// Save a verified backup of the metadata. Requires the admin role.
    Backup(backup::Command),
    /// Stream changes to the controller, brokers and topics.
    Watch,
    /// Check cluster health. Exits with 0 if healthy and 1 otherwise.
    Check,
    /// Generate the files of a secured cluster on hosts, add a host or renew the certificates.
    Provision(provision::Command),
    /// Manage named connection settings.
    #[command(subcommand)]
    Contexts(contexts::Command),
    /// Print a shell completion script.
    Completion {
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
}

/// Commands shared by `dmqctl` and the `kubectl` plugin.
#[derive(Subcommand)]
pub(crate) enum Metadata {
    /// List, describe, create, alter and delete topics.
    #[command(subcommand)]
    Topics(topics::Command),
    /// List partitions, elect leaders, or return a Java broker's replicas to the ISR.
    #[command(subcommand)]
    Partitions(partitions::Command),
    /// List, describe, cordon, demote, drain, quarantine and unregister brokers.
    #[command(subcommand)]
    Brokers(brokers::Command),
    /// Even out replicas, disk usage and leaders across the brokers. Run it again to resume.
    Rebalance(rebalance::Rebalance),
    /// List, wait for and cancel the moves of partitions, or execute a plan file.
    #[command(subcommand)]
    Reassignments(reassignments::Command),
    /// List, pause, resume, cancel and throttle the jobs that move replicas.
    #[command(subcommand)]
    Jobs(jobs::Command),
    /// Show what was changed, when and by whom, including what the controller did by itself.
    Events(Box<events::Command>),
    /// Show and change the configs of topics, brokers, users and groups.
    #[command(subcommand)]
    Configs(configs::Command),
    /// List, set and delete the policies that protect topics and restrict their settings.
    #[command(subcommand)]
    Policies(policies::Command),
    /// List, set and remove the quotas of Kafka clients.
    #[command(subcommand)]
    Quotas(quotas::Command),
    /// List, add and remove Kafka ACLs.
    #[command(subcommand)]
    Acls(Box<acls::Command>),
    /// List, create, change and delete Kafka's SCRAM users. Requires the admin role.
    #[command(subcommand)]
    Users(users::Command),
}

impl Args {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        match self.command {
            Command::Backup(_) | Command::Watch => Box::pin(self.dispatch()).await,
            _ => with_notice(self.options.timeout, Box::pin(self.dispatch())).await,
        }
    }

    async fn dispatch(self) -> anyhow::Result<()> {
        let format = self.options.output;
        let connect =
            async || Connection::open(&contexts::access(&self.target)?, self.options).await;
        match self.command {
            Command::Metadata(command) => command.run(connect().await?, format).await,
            Command::Quorum(command) => {
                Box::pin(command.run(&contexts::access(&self.target)?, self.options)).await
            }
            Command::Features(command) => command.run(&connect().await?, format).await,
            Command::Kafka(command) => command.run(&connect().await?, format).await,
            Command::Backup(command) => command.run(&connect().await?, format).await,
            Command::Watch => watch::run(connect().await?, format).await,
            Command::Check => {
                let connection = match contexts::access(&self.target) {
                    Ok(access) => Connection::open_for_check(&access, self.options).await,
                    Err(error) => Err(error),
                };
                check::run(connection, format).await
            }
            Command::Provision(command) => command.run(self.target.context.as_deref(), format),
            Command::Contexts(command) => command.run(&self.target, format),
            Command::Completion { shell } => {
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut Self::command(), "dmqctl", &mut script);
                write(&String::from_utf8(script)?)
            }
        }
    }
}

impl Metadata {
    /// Whether the command needs the admin token even if the quorum has no accounts.
    pub(crate) fn needs_admin(&self) -> bool {
        match self {
            Self::Users(_)
            | Self::Brokers(brokers::Command::Quarantine(_) | brokers::Command::Release { .. }) => {
                true
            }
            Self::Acls(command) => !matches!(**command, acls::Command::List { .. }),
            Self::Policies(command) => !matches!(command, policies::Command::List),
            Self::Quotas(command) => !matches!(command, quotas::Command::List(_)),
            Self::Events(command) => command.asks_for_credentials(),
            Self::Configs(command) => command.changes_an_account(),
            _ => false,
        }
    }

    pub(crate) async fn run(self, connection: Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::Topics(command) => command.run(connection, format).await,
            Self::Partitions(command) => command.run(&connection, format).await,
            Self::Configs(command) => command.run(&connection, format).await,
            Self::Policies(command) => Box::pin(command.run(&connection, format)).await,
            Self::Quotas(command) => command.run(&connection, format).await,
            Self::Acls(command) => command.run(&connection, format).await,
            Self::Users(command) => command.run(&connection, format).await,
            Self::Brokers(command) => command.run(&connection, format).await,
            Self::Jobs(command) => Box::pin(command.run(&connection, format)).await,
            Self::Events(command) => Box::pin(command.run(connection, format)).await,
            Self::Rebalance(command) => command.run(&connection, format).await,
            Self::Reassignments(command) => command.run(&connection, format).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugin_asks_for_the_admin_token_only_where_a_node_requires_it() {
        for (line, expected) in [
            ("users list", true),
            ("acls remove --principal User:a", true),
            ("quotas unset --user a producer_byte_rate", true),
            ("configs set users a controller_mutation_rate=1", true),
            ("brokers quarantine 1 --dry-run", true),
            ("brokers release 1", true),
            ("events --kind credential-set", true),
            ("policies set a --protected", true),
            ("policies delete a", true),
            ("policies list", false),
            ("events", false),
            ("brokers list", false),
            ("acls list", false),
            ("quotas list", false),
            ("configs get users a", false),
            ("configs set topics a flush.ms=1", false),
            ("topics delete a", false),
        ] {
            let args = Args::try_parse_from(format!("dmqctl {line}").split(' ')).unwrap();
            let needs_admin = matches!(args.command, Command::Metadata(it) if it.needs_admin());
            assert_eq!(needs_admin, expected, "{line}");
        }
    }

    #[test]
    fn duration_flags_accept_units_and_bare_numbers() {
        let words = ["ms", "seconds", "days", "timeout", "wait", "interval"];
        let (mut commands, mut checked) =
            (vec![Args::command(), crate::plugin::Args::command()], 0);
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            for flag in command.get_arguments() {
                let name = flag.get_long().unwrap_or_default();
                if !flag.get_action().takes_values()
                    || !name.split('-').any(|it| words.contains(&it))
                {
                    continue;
                }
                let value = clap::Arg::new("value").value_parser(flag.get_value_parser().clone());
                let parser = clap::Command::new("test").arg(value);
                for text in ["90", "90s", "1m30s", "90000ms"] {
                    let parsed = parser.clone().try_get_matches_from(["test", text]);
                    assert!(parsed.is_ok(), "{command} --{name} {text}");
                }
                checked += 1;
            }
        }
        assert!(checked > 9);
    }

    #[test]
    fn every_resource_can_be_described() {
        for cli in [Args::command(), crate::plugin::Args::command()] {
            for resource in cli.get_subcommands().filter(|it| it.has_subcommands()) {
                assert!(resource.find_subcommand("describe").is_some(), "{resource}");
            }
        }
    }

    #[test]
    fn lists_of_flags_are_up_to_date() {
        let (dmqctl, plugin) = (Args::command(), crate::plugin::Args::command());
        dmq_golden::check_commands(&dmqctl, |_| true);
        let is_own = |name: &str| name == "kafka" || dmqctl.find_subcommand(name).is_none();
        dmq_golden::check_commands(&plugin, is_own);
        dmqctl.debug_assert();
        plugin.debug_assert();
    }
}
