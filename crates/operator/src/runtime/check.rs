//! `dmq-operator check`, which `helm test` runs to verify an installation.

use std::sync::Arc;

use anyhow::{Context as _, bail};
use dmq_crd::DmqMetadataCluster;
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;

use super::{client, lease};
use crate::args::Args;
use crate::context::metrics::Metrics;
use crate::resources::is_served;

/// Succeeds if the CRD is installed and a replica holds the Lease.
pub(super) async fn check(args: &Args) -> anyhow::Result<()> {
    let client = client::connect(&Arc::new(Metrics::default())).await?;
    if !is_served::<DmqMetadataCluster>(&client).await? {
        bail!("the DmqMetadataCluster CRD is not installed");
    }
    let (namespace, name) = (args.lease_namespace(), &args.lease_name);
    let leases: Api<Lease> = Api::namespaced(client, namespace);
    let found = leases
        .get(name)
        .await
        .with_context(|| format!("failed to read Lease {namespace}/{name}"))?;
    let Some(holder) = lease::holder(&found) else {
        bail!("no operator is active: Lease {namespace}/{name} has no holder");
    };
    tracing::info!(
        holder,
        "the CRD is installed and an operator holds the lease"
    );
    Ok(())
}
