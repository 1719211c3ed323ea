//! Waits for the CRD, which may be installed later than the operator.

use std::time::Duration;

use dmq_crd::DmqMetadataCluster;
use kube::Client;
use tokio::time::{sleep, timeout};

use super::health::Readiness;
use crate::error::kubernetes;
use crate::resources::is_served;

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
