//! Command-line arguments. Each operator flag can also be set through an environment variable.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgAction, Parser, Subcommand, ValueEnum};

use crate::settings::{Egress, Settings};

/// Kubernetes operator that runs a DMQ Metadata quorum for each `DmqMetadataCluster`.
#[derive(Clone, Debug, Parser)]
#[command(name = "dmq-operator", version)]
pub struct Args {
    /// Runs the operator if no subcommand is given.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Comma-separated namespaces to watch. Defaults to all namespaces.
    #[arg(
        long,
        env = "DMQ_OPERATOR_NAMESPACES",
        value_delimiter = ',',
        global = true
    )]
    pub namespaces: Vec<String>,
    /// Default node image repository, without a tag. A custom resource can override it.
    #[arg(
        long,
        env = "DMQ_OPERATOR_IMAGE_REPOSITORY",
        default_value = "ghcr.io/dmq-io/dmq-metadata"
    )]
    pub image_repository: String,
    /// Leave the default user and group IDs out of the quorums' pods, for platforms that
    /// assign their own.
    #[arg(long, env = "DMQ_OPERATOR_OMIT_USER_IDS", default_value_t = false, action = ArgAction::Set)]
    pub omit_user_ids: bool,
    /// Default PostgreSQL sidecar image, with a tag. A custom resource can override it.
    #[arg(
        long,
        env = "DMQ_OPERATOR_POSTGRES_IMAGE",
        default_value = "docker.io/library/postgres:15"
    )]
    pub postgres_image: String,
    /// The operator's own image, with a tag. Used by the pods that restore backups or write them to
    /// a PVC.
    #[arg(
        long,
        env = "DMQ_OPERATOR_IMAGE",
        default_value = concat!("ghcr.io/dmq-io/dmq-operator:", env!("CARGO_PKG_VERSION"))
    )]
    pub operator_image: String,
    /// DNS domain of the Kubernetes cluster. Detected from /etc/resolv.conf by default.
    #[arg(long, env = "DMQ_OPERATOR_CLUSTER_DOMAIN")]
    pub cluster_domain: Option<String>,
    /// Enable leader election, so that only the Lease holder reconciles. If disabled, operators
    /// from other Helm releases may reconcile the same resources.
    #[arg(long, env = "DMQ_OPERATOR_LEADER_ELECT", default_value_t = true, action = ArgAction::Set)]
    pub leader_elect: bool,
    /// Name of the leader election Lease.
    #[arg(
        long,
        env = "DMQ_OPERATOR_LEASE_NAME",
        default_value = "dmq-operator",
        global = true
    )]
    pub lease_name: String,
    /// Namespace of the Lease. Defaults to the operator's namespace.
    #[arg(long, env = "DMQ_OPERATOR_LEASE_NAMESPACE", global = true)]
    pub lease_namespace: Option<String>,
    /// Time without a Lease renewal before another replica takes over (5s to 5m).
    #[arg(long, env = "DMQ_OPERATOR_LEASE_SECONDS", default_value_t = 10, value_parser = lease_seconds)]
    pub lease_seconds: u64,
    /// Port that serves /livez, /readyz and /metrics.
    #[arg(long, env = "DMQ_OPERATOR_HEALTH_PORT", default_value_t = 8081)]
    pub health_port: u16,
    /// Maximum number of concurrent reconciles (1 to 64).
    #[arg(long, env = "DMQ_OPERATOR_CONCURRENCY", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub concurrency: u16,
    /// Log level, or a filter such as `info,kube=debug`.
    #[arg(long, env = "DMQ_OPERATOR_LOG_LEVEL", default_value = "info", value_parser = log_filter)]
    pub log_level: String,
    /// Log format.
    #[arg(
        long,
        env = "DMQ_OPERATOR_LOG_FORMAT",
        value_enum,
        default_value = "json"
    )]
    pub log_format: LogFormat,
    #[command(flatten)]
    pub egress: EgressArgs,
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

/// Log targets that a filter may name without a level: our crates and the dependencies that log.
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

fn lease_seconds(text: &str) -> Result<u64, &'static str> {
    let seconds = dmq_settings::units::duration_in(text, 1_000).ok();
    let seconds = seconds.filter(|seconds| (5..=300).contains(seconds));
    seconds.ok_or("expected whole seconds from 5s to 5m")
}

fn log_filter(text: &str) -> Result<String, &'static str> {
    dmq_settings::log_filter::parse(text, &MODULES).ok_or(dmq_settings::log_filter::RULE)
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum Command {
    /// Checks that the CRD is installed and that a replica holds the Lease.
    Check,
    /// Internal commands for task pods.
    #[command(flatten)]
    Task(Task),
}

/// Commands that the operator runs in task pods in a quorum's namespace.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub enum Task {
    /// Downloads a backup for a restore.
    #[command(hide = true)]
    Fetch(FetchArgs),
    /// Writes a backup to a mounted PVC.
    #[command(hide = true)]
    Save(SaveArgs),
    /// Deletes a backup from a mounted PVC.
    #[command(hide = true)]
    Discard {
        /// Path of the backup file.
        #[arg(long)]
        file: PathBuf,
    },
}

/// Arguments for `save`.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub struct SaveArgs {
    /// REST URL of the quorum.
    #[arg(long)]
    pub url: String,
    /// File containing an admin token.
    #[arg(long)]
    pub token_file: PathBuf,
    /// CA bundle for verifying the REST certificate.
    #[arg(long)]
    pub ca_file: Option<PathBuf>,
    /// Path to write the backup to.
    #[arg(long)]
    pub file: PathBuf,
    /// Path to write the backup's index, term and checksum to, as JSON.
    #[arg(long)]
    pub result_file: PathBuf,
}

/// Arguments for `fetch`.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub struct FetchArgs {
    /// Backup destination, as JSON.
    #[arg(long)]
    pub destination: String,
    /// Location of the backup, as shown in `status.location`.
    #[arg(long)]
    pub location: String,
    /// Expected SHA-256 checksum.
    #[arg(long)]
    pub checksum: Option<String>,
    /// Mount path of the destination's Secret or PVC, or of the ServiceAccount token.
    #[arg(long)]
    pub mount: PathBuf,
    /// Path to download the backup to.
    #[arg(long)]
    pub file: PathBuf,
    #[command(flatten)]
    pub egress: EgressArgs,
}

/// Arguments that control how object stores are reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct EgressArgs {
    /// Proxy for object stores with an HTTPS endpoint. It is never used for the Kubernetes API or
    /// for nodes.
    #[arg(long, env = Egress::HTTPS_PROXY, hide_env_values = true)]
    pub https_proxy: Option<String>,
    /// Comma-separated domains, IP addresses and CIDR ranges that bypass the proxy.
    #[arg(long, env = Egress::NO_PROXY)]
    pub no_proxy: Option<String>,
    /// STS endpoint for S3 web identities. Defaults to Amazon's endpoint in the bucket's region.
    #[arg(long, env = Egress::STS_ENDPOINT)]
    pub sts_endpoint: Option<String>,
}

impl EgressArgs {
    /// Treats empty values as unset.
    pub fn settings(&self) -> Egress {
        let is_set = |value: &String| !value.trim().is_empty();
        Egress {
            https_proxy: self.https_proxy.clone().filter(is_set),
            no_proxy: self.no_proxy.clone().filter(is_set),
            sts_endpoint: self.sts_endpoint.clone().filter(is_set),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// One JSON document per line.
    Json,
    /// Plain text.
    Text,
}

impl Args {
    /// Returns the namespaces to watch, sorted and deduplicated. An empty list means all.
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

    pub fn lease_namespace(&self) -> &str {
        self.lease_namespace
            .as_deref()
            .filter(|name| !name.is_empty())
            .unwrap_or(&self.pod_namespace)
    }

    /// Returns the value that identifies this release in `status.operator`: the Lease's namespace
    /// and name.
    pub fn release(&self) -> String {
        format!("{}/{}", self.lease_namespace(), self.lease_name)
    }

    pub fn lease_duration(&self) -> Duration {
        Duration::from_secs(self.lease_seconds)
    }

    /// Returns the defaults for custom resources. `resolv_conf` is the content of
    /// `/etc/resolv.conf`.
    pub fn settings(&self, resolv_conf: &str) -> Settings {
        Settings {
            image_repository: self.image_repository.clone(),
            omit_user_ids: self.omit_user_ids,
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
            egress: self.egress.settings(),
        }
    }
}

/// Extracts the cluster domain from the `svc.<domain>` entry in a pod's DNS search list.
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
