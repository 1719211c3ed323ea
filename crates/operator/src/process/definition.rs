//! Waits for the CRD, which may be installed later than the operator.

use std::time::Duration;

use dmq_crd::DmqMetadataCluster;
use kube::{Client, Resource};
use tokio::time::{sleep, timeout};

use super::health::Readiness;
use crate::error::kubernetes;

/// Pause between two checks.
const PAUSE: Duration = Duration::from_secs(2);
/// Limit for one check.
const CHECK: Duration = Duration::from_secs(10);

/// Waits until the CRD is installed, and logs what is missing.
pub(super) async fn wait(client: &Client, readiness: &Readiness) {
    let mut logged = String::new();
    loop {
        let missing = match timeout(CHECK, is_served::<DmqMetadataCluster>(client)).await {
            Ok(Ok(true)) => return,
            Ok(Ok(false)) => {
                "the CustomResourceDefinition of DmqMetadataCluster, dmq.io/v1alpha1: install it"
                    .to_owned()
            }
            Ok(Err(error)) => format!("the Kubernetes API: {}", kubernetes(&error)),
            Err(_) => "the Kubernetes API, which does not answer".to_owned(),
        };
        readiness.wait_for(&missing);
        if logged != missing {
            tracing::warn!(waits_for = missing, "waiting");
            logged = missing;
        }
        sleep(PAUSE).await;
    }
}

/// Whether Kubernetes serves a kind of ours.
pub(crate) async fn is_served<K>(client: &Client) -> Result<bool, kube::Error>
where
    K: Resource<DynamicType = ()>,
{
    let version = K::api_version(&());
    let plural = K::plural(&());
    match client.list_api_group_resources(&version).await {
        Ok(found) => Ok(found
            .resources
            .iter()
            .any(|resource| resource.name == plural)),
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
        Err(error) => Err(error),
    }
}
