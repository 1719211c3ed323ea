//! `kubectl dmq`. The plugin reaches Kubernetes through `kubectl`, so every login that works there works here.

mod forward;
mod kubectl;
mod report;
mod status;

use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use clap::{Parser, Subcommand};
use dmq_api::rest::quorum::TransferRequest;
use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation};
use jiff::Timestamp;
use tokio::signal::unix::{SignalKind, signal};

use self::forward::Forwarder;
use self::kubectl::{KIND, Kubectl};
use crate::args::Metadata;
use crate::options::Options;
use crate::output::{line, with_notice};

/// Shows and steers a metadata quorum of DMQ on Kubernetes.
#[derive(Parser)]
#[command(name = "kubectl-dmq", bin_name = "kubectl dmq", version)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
    /// Name of the quorum. Default: the only quorum of the namespace.
    #[arg(
        short,
        long,
        value_name = "NAME",
        global = true,
        help_heading = "Which quorum"
    )]
    quorum: Option<String>,
    #[command(flatten)]
    kubectl: Kubectl,
    #[command(flatten)]
    options: Options,
}

#[derive(Subcommand)]
enum Command {
    /// Shows the controller, the members, what needs a human, and the last events.
    Status(Named),
    #[command(flatten)]
    Metadata(Metadata),
    /// Prints the logs of the nodes.
    Logs(Logs),
    /// Lets the operator restart the pods one by one, the controller last.
    Restart(Named),
    /// Makes a pod the controller.
    Promote {
        /// Number at the end of the pod's name.
        ordinal: u8,
    },
    /// Writes an archive for a bug report, without secrets.
    Report {
        #[command(flatten)]
        named: Named,
        /// The archive. Default: NAME-report-TIME.tar.gz.
        #[arg(long)]
        file: Option<PathBuf>,
    },
}

#[derive(clap::Args)]
struct Named {
    /// Name of the quorum. Default: the only quorum of the namespace.
    name: Option<String>,
}

#[derive(clap::Args)]
struct Logs {
    #[command(flatten)]
    named: Named,
    /// Only the pod with this number.
    #[arg(long)]
    ordinal: Option<u8>,
    /// Go on printing new lines.
    #[arg(short, long)]
    follow: bool,
    /// The logs before the last restart of the containers.
    #[arg(short, long)]
    previous: bool,
    /// Lines of each pod; -1 for all.
    #[arg(long, default_value_t = 100, allow_negative_numbers = true)]
    tail: i32,
}

impl Args {
    /// A signal ends the port-forwards too.
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let (mut ended, mut interrupted) = (
            signal(SignalKind::terminate())?,
            signal(SignalKind::interrupt())?,
        );
        tokio::select! {
            result = Box::pin(self.dispatch()) => result,
            _ = ended.recv() => bail!("terminated"),
            _ = interrupted.recv() => bail!("interrupted"),
        }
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
            Command::Metadata(command) => {
                let run = async {
                    let (connection, _forward) = forwarder.to_controller(false).await?;
                    command.run(connection, options.output).await
                };
                with_notice(options.timeout, Box::pin(run)).await
            }
            Command::Logs(wish) => logs(kubectl, cluster, &wish).await,
            Command::Restart(_) => restart(kubectl, cluster).await,
            Command::Promote { ordinal } => promote(&forwarder, ordinal.into()).await,
            Command::Report { file, .. } => report::run(&forwarder, file).await,
        }
    }
}

impl Command {
    fn name(&self) -> Option<&str> {
        match self {
            Self::Status(named)
            | Self::Restart(named)
            | Self::Logs(Logs { named, .. })
            | Self::Report { named, .. } => named.name.as_deref(),
            Self::Metadata(_) | Self::Promote { .. } => None,
        }
    }
}

async fn logs(kubectl: &Kubectl, cluster: &DmqMetadataCluster, wish: &Logs) -> anyhow::Result<()> {
    let pods = match wish.ordinal {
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
        format!("--tail={}", wish.tail),
        format!("--follow={}", wish.follow),
        format!("--previous={}", wish.previous),
    ]);
    // Without an exit code a signal has ended `kubectl`, as a closed pipe does.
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
        "restart of {name} requested; `kubectl dmq status {name}` shows how far it is"
    ))
}

async fn promote(forwarder: &Forwarder<'_>, ordinal: i32) -> anyhow::Result<()> {
    let (connection, _forward) = forwarder.to_controller(true).await?;
    let pod = |node| names::pod(forwarder.cluster.instance(), names::ordinal(node));
    let node = names::node_id(ordinal);
    ensure!(
        connection.first.voters.iter().any(|voter| voter.id == node),
        "{} is no voter: `kubectl dmq status` shows the members",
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
        .with_context(|| format!("promoting {} (node {node})", pod(node)))?
        .body;
    let leader = pod(done.leader_id);
    forwarder.options.output.one(&done, &leader, || {
        line(&format!("{leader} is the controller in term {}", done.term))
    })
}
