//! The `kubectl dmq` plugin. It shells out to `kubectl`, so it supports the same authentication
//! methods.

mod export;
mod forward;
mod kubectl;
mod problems;
mod rebuild;
mod report;
mod requests;
mod status;
mod ui;
mod wait;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Parser, Subcommand};
use dmq_api::rest::quorum::TransferRequest;
use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation};
use jiff::Timestamp;

use self::forward::Forwarder;
use self::kubectl::{KIND, Kubectl};
use crate::args::Metadata;
use crate::commands::kafka;
use crate::options::Options;
use crate::output::{line, with_notice};
use crate::signals::until_signal;
use crate::units;

/// Inspect and manage a DMQ metadata quorum on Kubernetes.
#[derive(Parser)]
#[command(name = "kubectl-dmq", bin_name = "kubectl dmq", version)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
    /// Quorum name. Optional if the namespace has only one quorum.
    #[arg(
        short,
        long,
        value_name = "NAME",
        global = true,
        help_heading = "Connection options"
    )]
    quorum: Option<String>,
    #[command(flatten)]
    kubectl: Kubectl,
    #[command(flatten)]
    options: Options,
}

#[derive(Subcommand)]
enum Command {
    /// Show the controller, members, current problems and recent events.
    Status(QuorumName),
    /// Open the web UI in a browser, signed in.
    Ui(ui::Command),
    #[command(flatten)]
    Metadata(Metadata),
    /// Inspect the listener for Apache Kafka brokers, rebuild the quorum from them, or confirm a
    /// recovery.
    #[command(subcommand)]
    Kafka(KafkaCommand),
    /// Print a DmqTopic or DmqUser for each topic and user that has none. Applying them changes
    /// nothing in Kafka.
    #[allow(clippy::doc_markdown, reason = "this is help text")]
    Export(QuorumName),
    /// Print the logs of the nodes.
    Logs(Logs),
    /// Request a rolling restart. The controller is restarted last.
    Restart(QuorumName),
    /// Wait until the quorum and its Kafka brokers are up to date and ready. Fails if an updated
    /// broker keeps crashing.
    Wait {
        #[command(flatten)]
        named: QuorumName,
        /// Fail after this long. The update continues.
        #[arg(long, value_name = "DURATION", value_parser = units::duration, default_value = "30m")]
        max_wait: Duration,
    },
    /// Transfer leadership to a pod.
    Promote {
        /// Pod ordinal (the number at the end of its name).
        ordinal: u8,
    },
    /// Collect a diagnostic archive for a bug report. Secrets are excluded.
    Report {
        #[command(flatten)]
        named: QuorumName,
        /// Output file. Defaults to NAME-report-TIME.tar.gz.
        #[arg(long)]
        file: Option<PathBuf>,
    },
}

#[derive(Subcommand)]
enum KafkaCommand {
    #[command(flatten)]
    Shared(kafka::Command),
    /// Rebuild a quorum that has lost its data from the metadata in the brokers' pods.
    Rebuild(rebuild::Command),
}

#[derive(clap::Args)]
struct QuorumName {
    /// Quorum name. Optional if the namespace has only one quorum.
    name: Option<String>,
}

#[derive(clap::Args)]
struct Logs {
    #[command(flatten)]
    named: QuorumName,
    /// Show only the pod with this ordinal.
    #[arg(long)]
    ordinal: Option<u8>,
    /// Stream new log lines.
    #[arg(short, long)]
    follow: bool,
    /// Show the logs of the previous container instances.
    #[arg(short, long)]
    previous: bool,
    /// Number of recent lines to show per pod, or -1 for all.
    #[arg(long, default_value_t = 100, allow_negative_numbers = true)]
    tail: i32,
}

impl Args {
    /// Runs the command. Handles SIGTERM and SIGINT so that the port-forwards are killed on exit.
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        until_signal(Box::pin(self.dispatch())).await
    }

    async fn dispatch(self) -> anyhow::Result<()> {
        let (kubectl, options) = (&self.kubectl, self.options);
        let cluster = &kubectl
            .cluster(self.command.name().or(self.quorum.as_deref()))
            .await?;
        let forwarder = Forwarder {
            kubectl,
            cluster,
            options,
        };
        match self.command {
            Command::Status(_) => with_notice(options.timeout, status::run(&forwarder)).await,
            Command::Ui(command) => Box::pin(command.run(&forwarder)).await,
            Command::Metadata(command) => {
                let run = async {
                    let as_admin = command.needs_admin();
                    let (connection, forward) = forwarder.to_controller(as_admin).await?;
                    tokio::select! {
                        outcome = Box::pin(command.run(connection, options.output)) => outcome,
                        never = Box::pin(forwarder.keep_open(forward)) => match never {},
                    }
                };
                with_notice(options.timeout, Box::pin(run)).await
            }
            Command::Kafka(KafkaCommand::Shared(command)) => {
                let run = async {
                    let as_admin = !matches!(command, kafka::Command::Status);
                    let (connection, _forward) = forwarder.to_controller(as_admin).await?;
                    command.run(&connection, options.output).await
                };
                with_notice(options.timeout, Box::pin(run)).await
            }
            Command::Kafka(KafkaCommand::Rebuild(command)) => {
                Box::pin(command.run(&forwarder)).await
            }
            Command::Export(_) => {
                with_notice(options.timeout, Box::pin(export::run(&forwarder))).await
            }
            Command::Logs(args) => logs(kubectl, cluster, &args).await,
            Command::Restart(_) => restart(kubectl, cluster).await,
            Command::Wait { max_wait, .. } => {
                wait::run(kubectl, cluster.instance(), max_wait).await
            }
            Command::Promote { ordinal } => promote(&forwarder, ordinal.into()).await,
            Command::Report { file, .. } => report::run(&forwarder, file).await,
        }
    }
}

impl Command {
    fn name(&self) -> Option<&str> {
        match self {
            Self::Status(named)
            | Self::Ui(ui::Command { named, .. })
            | Self::Export(named)
            | Self::Restart(named)
            | Self::Logs(Logs { named, .. })
            | Self::Wait { named, .. }
            | Self::Report { named, .. } => named.name.as_deref(),
            Self::Metadata(_) | Self::Kafka(_) | Self::Promote { .. } => None,
        }
    }
}

async fn logs(kubectl: &Kubectl, cluster: &DmqMetadataCluster, args: &Logs) -> anyhow::Result<()> {
    let pods = match args.ordinal {
        Some(ordinal) => names::pod(cluster.instance(), ordinal.into()),
        None => format!("--selector={}", names::selector(cluster.instance())),
    };
    let mut command = kubectl.command(&[
        "logs",
        &pods,
        "--prefix",
        "--ignore-errors",
        "--max-log-requests=16",
    ]);
    command.args([
        format!("--tail={}", args.tail),
        format!("--follow={}", args.follow),
        format!("--previous={}", args.previous),
    ]);
    // No exit code means that a signal killed `kubectl`, for example because the pipe was closed.
    ensure!(
        command.status().await?.code().is_none_or(|code| code == 0),
        "`kubectl logs` failed"
    );
    Ok(())
}

async fn restart(kubectl: &Kubectl, cluster: &DmqMetadataCluster) -> anyhow::Result<()> {
    let (name, asked) = (
        cluster.instance(),
        format!("{}={}", annotation::RESTARTED_AT, Timestamp::now()),
    );
    kubectl
        .text(&["annotate", "--overwrite", KIND, name, &asked])
        .await?;
    line(&format!(
        "restart of {name} requested; follow its progress with `kubectl dmq status {name}`"
    ))
}

async fn promote(forwarder: &Forwarder<'_>, ordinal: i32) -> anyhow::Result<()> {
    let (connection, _forward) = forwarder.to_controller(true).await?;
    let pod = |node| names::pod(forwarder.cluster.instance(), names::ordinal(node));
    let node = names::node_id(ordinal);
    ensure!(
        connection.first.voters.iter().any(|voter| voter.id == node),
        "{} is not a voter; run `kubectl dmq status` to see the members",
        pod(node)
    );
    let request = TransferRequest {
        target: Some(node),
        expected_term: None,
    };
    let done = connection
        .client
        .transfer(&request)
        .await
        .with_context(|| format!("failed to promote {} (node {node})", pod(node)))?
        .body;
    let leader = pod(done.leader_id);
    forwarder.options.output.one(&done, &leader, || {
        line(&format!("{leader} is the controller in term {}", done.term))
    })
}
