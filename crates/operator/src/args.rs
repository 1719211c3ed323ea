//! The command line. Every flag has an environment variable.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgAction, Parser, Subcommand, ValueEnum};

use crate::settings::Settings;

/// Runs metadata quorums of DMQ on Kubernetes, one for each `DmqMetadataCluster`.
#[derive(Clone, Debug, Parser)]
#[command(name = "dmq-operator", version)]
pub struct Args {
    /// Without a command the operator runs.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Namespaces to watch, separated by commas. Default: all namespaces.
    #[arg(
        long,
        env = "DMQ_OPERATOR_NAMESPACES",
        value_delimiter = ',',
        global = true
    )]
    pub namespaces: Vec<String>,
    /// Repository of the nodes' image, without a tag. Objects may name another one.
    #[arg(
        long,
        env = "DMQ_OPERATOR_IMAGE_REPOSITORY",
        default_value = "ghcr.io/dmq-io/dmq-metadata"
    )]
    pub image_repository: String,
    /// Image of the PostgreSQL sidecar, with a tag. Objects may name another one.
    #[arg(
        long,
        env = "DMQ_OPERATOR_POSTGRES_IMAGE",
        default_value = "docker.io/library/postgres:15"
    )]
    pub postgres_image: String,
    /// The operator's own image, with a tag. It restores backups, and writes backups to claims.
    #[arg(
        long,
        env = "DMQ_OPERATOR_IMAGE",
        default_value = concat!("ghcr.io/dmq-io/dmq-operator:", env!("CARGO_PKG_VERSION"))
    )]
    pub operator_image: String,
    /// DNS domain of the Kubernetes cluster. Default: the one in /etc/resolv.conf.
    #[arg(long, env = "DMQ_OPERATOR_CLUSTER_DOMAIN")]
    pub cluster_domain: Option<String>,
    /// Only the replica that holds the Lease acts. Without a Lease, operators of other Helm releases act on the same objects.
    #[arg(long, env = "DMQ_OPERATOR_LEADER_ELECT", default_value_t = true, action = ArgAction::Set)]
    pub leader_elect: bool,
    /// Name of the Lease.
    #[arg(
        long,
        env = "DMQ_OPERATOR_LEASE_NAME",
        default_value = "dmq-operator",
        global = true
    )]
    pub lease_name: String,
    /// Namespace of the Lease. Default: the operator's own.
    #[arg(long, env = "DMQ_OPERATOR_LEASE_NAMESPACE", global = true)]
    pub lease_namespace: Option<String>,
    /// Seconds without a renewal of the Lease after which another replica takes over, 5 to 300.
    #[arg(long, env = "DMQ_OPERATOR_LEASE_SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(5..=300))]
    pub lease_seconds: u64,
    /// Port of /livez, /readyz and /metrics.
    #[arg(long, env = "DMQ_OPERATOR_HEALTH_PORT", default_value_t = 8081)]
    pub health_port: u16,
    /// Number of objects that the operator works on at the same time, 1 to 64.
    #[arg(long, env = "DMQ_OPERATOR_CONCURRENCY", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub concurrency: u16,
    /// Log level, or a filter such as `info,kube=debug`.
    #[arg(long, env = "DMQ_OPERATOR_LOG_LEVEL", default_value = "info", value_parser = log_filter)]
    pub log_level: String,
    /// Format of the log.
    #[arg(
        long,
        env = "DMQ_OPERATOR_LOG_FORMAT",
        value_enum,
        default_value = "json"
    )]
    pub log_format: LogFormat,
    /// Name of the operator's pod.
    #[arg(
        long,
        env = "POD_NAME",
        default_value = "dmq-operator",
        hide_default_value = true
    )]
    pub pod_name: String,
    /// Namespace of the operator's pod.
    #[arg(
        long,
        env = "POD_NAMESPACE",
        default_value = "default",
        hide_default_value = true,
        global = true
    )]
    pub pod_namespace: String,
}

/// Modules that the log filter may name without a level: the operator's own, and libraries that log.
const MODULES: [&str; 15] = [
    "dmq_api",
    "dmq_crd",
    "dmq_operator",
    "h2",
    "hyper",
    "hyper_util",
    "kube",
    "kube_client",
    "kube_lease_manager",
    "kube_runtime",
    "object_store",
    "reqwest",
    "rustls",
    "tokio",
    "tower",
];

fn log_filter(text: &str) -> Result<String, &'static str> {
    dmq_settings::log_filter::parse(text, &MODULES).ok_or(dmq_settings::log_filter::RULE)
}

/// Commands.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum Command {
    /// Checks that the CRD is installed and that a replica holds the Lease.
    Check,
    /// The commands of the operator's own pods.
    #[command(flatten)]
    Task(Task),
}

/// Commands that the operator runs in pods beside a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum Task {
    /// Fetches the file of a backup for a restore.
    #[command(hide = true)]
    Fetch(FetchArgs),
    /// Writes a backup to a mounted claim.
    #[command(hide = true)]
    Save(SaveArgs),
    /// Deletes a backup from a mounted claim.
    #[command(hide = true)]
    Discard {
        /// The file.
        #[arg(long)]
        file: PathBuf,
    },
}

/// `save`.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub struct SaveArgs {
    /// REST address of the quorum.
    #[arg(long)]
    pub url: String,
    /// File with an admin token.
    #[arg(long)]
    pub token_file: PathBuf,
    /// The authorities of the REST port.
    #[arg(long)]
    pub ca_file: Option<PathBuf>,
    /// Where the backup goes.
    #[arg(long)]
    pub file: PathBuf,
    /// Where index, term and checksum go, as JSON.
    #[arg(long)]
    pub result_file: PathBuf,
}

/// `fetch`.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub struct FetchArgs {
    /// The destination of the backup as JSON.
    #[arg(long)]
    pub destination: String,
    /// The file in it, as `status.location` names it.
    #[arg(long)]
    pub location: String,
    /// SHA-256 that the file must have.
    #[arg(long)]
    pub checksum: Option<String>,
    /// Where the Secret or the claim of the destination is mounted.
    #[arg(long)]
    pub mount: PathBuf,
    /// Where the file goes.
    #[arg(long)]
    pub file: PathBuf,
}

/// Format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// One JSON document per line.
    Json,
    /// Plain text.
    Text,
}

impl Args {
    /// The namespaces. An empty list means all.
    pub fn namespaces(&self) -> Vec<String> {
        let mut names: Vec<String> = self
            .namespaces
            .iter()
            .map(|name| name.trim().to_owned())
            .filter(|name| !name.is_empty())
            .collect();
        names.sort();
        names.dedup();
        names
    }

    /// Namespace of the Lease.
    pub fn lease_namespace(&self) -> &str {
        self.lease_namespace
            .as_deref()
            .filter(|name| !name.is_empty())
            .unwrap_or(&self.pod_namespace)
    }

    /// Name of this Helm release in `status.operator`: namespace and name of the Lease.
    pub fn release(&self) -> String {
        format!("{}/{}", self.lease_namespace(), self.lease_name)
    }

    /// Time after which the Lease expires without a renewal.
    pub fn lease_duration(&self) -> Duration {
        Duration::from_secs(self.lease_seconds)
    }

    /// The defaults for specs. `resolv_conf` is the text of `/etc/resolv.conf`.
    pub fn settings(&self, resolv_conf: &str) -> Settings {
        Settings {
            image_repository: self.image_repository.clone(),
            postgres_image: self.postgres_image.clone(),
            operator_image: self.operator_image.clone(),
            cluster_domain: self
                .cluster_domain
                .clone()
                .filter(|domain| !domain.is_empty())
                .or_else(|| cluster_domain(resolv_conf))
                .unwrap_or_else(|| "cluster.local".to_owned()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            operator_namespace: self.pod_namespace.clone(),
        }
    }
}

/// The domain of the Kubernetes cluster in a pod's resolv.conf. Its search list has `svc.<domain>`.
fn cluster_domain(resolv_conf: &str) -> Option<String> {
    resolv_conf
        .lines()
        .filter_map(|line| line.trim().strip_prefix("search"))
        .flat_map(str::split_whitespace)
        .find_map(|name| name.strip_prefix("svc."))
        .map(|domain| domain.trim_end_matches('.').to_owned())
        .filter(|domain| !domain.is_empty())
}

#[cfg(test)]
mod tests;
