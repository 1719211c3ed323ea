//! Waits for the CRD, which may be installed after the operator.

use std::time::Duration;

use dmq_crd::DmqMetadataCluster;
use kube::Client;
use tokio::time::{sleep, timeout};

use super::health::Readiness;
use crate::error::kubernetes;
use crate::resources::is_served;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until the CRD is installed, logging the reason whenever it changes.
pub(super) async fn wait(client: &Client, readiness: &Readiness) {
    let mut logged = String::new();
    loop {
        let missing = match timeout(CHECK_TIMEOUT, is_served::<DmqMetadataCluster>(client)).await {
            Ok(Ok(true)) => return,
            Ok(Ok(false)) => {
                "the DmqMetadataCluster CRD (dmq.io/v1alpha1) to be installed".to_owned()
            }
            Ok(Err(error)) => format!("the Kubernetes API: {}", kubernetes(&error)),
            Err(_) => "the Kubernetes API: request timed out".to_owned(),
        };
        readiness.wait_for(&missing);
        if logged != missing {
            tracing::warn!(waits_for = missing, "waiting to start");
            logged = missing;
        }
        sleep(POLL_INTERVAL).await;
    }
}
