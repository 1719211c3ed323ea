//! Backups of the quorums. The schedule of a quorum makes objects of the kind `DmqMetadataBackup`, and each object, also one
//! that a user made, becomes a file in an object store or on a claim.
//!
//! These passes are apart from those that run the quorums: a quorum in trouble can still be backed up, and a slow store delays
//! nothing else. One backup is one pass, however long it takes. So a backup that its operator did not finish begins again with the
//! next operator.
//!
//! Reading order: [`plan`] (pure: what is due, what goes, how the backups of a quorum are), `scheduled` (carries that out), `single`
//! (one backup), `source` (the member that is asked), [`copy`] (from the member into the store), [`store`] (the destinations),
//! `transport` (their HTTP), `claim` and [`volume`] (pods that write to a claim), [`fetch`] (the way back).

pub(crate) mod claim;
pub mod copy;
pub mod fetch;
pub mod plan;
mod scheduled;
mod single;
mod source;
pub mod store;
mod transport;
pub mod volume;

use std::sync::Arc;
use std::time::Duration;

use dmq_crd::names::label;
use dmq_crd::{DmqMetadataBackup, DmqMetadataCluster};
use futures::StreamExt as _;
use futures::future::{join, join_all};
use kube::core::{NamespaceResourceScope, PartialObjectMeta};
use kube::runtime::controller::Action as Next;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher;
use kube::{Api, Client, Resource, ResourceExt};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::error::Error;
use crate::key::Key;
use crate::resources::{api, controller, is_served};
use crate::settings::Settings;
use crate::stop::Stop;

/// Backups that are written at the same time, in all namespaces together. Each holds a few parts of its file in memory.
const BACKUPS_MAX: usize = 2;
/// Pause after an error of Kubernetes, and while another operator acts on the quorum.
const PAUSE: Duration = Duration::from_secs(30);
/// Time for running passes to end when the process stops.
const END: Duration = Duration::from_secs(5);

/// What all passes share.
pub(crate) struct Backups {
    client: Client,
    settings: Arc<Settings>,
    /// The name of this operator in `status.operator`.
    release: String,
    stop: Stop,
    /// The places of [`BACKUPS_MAX`].
    places: Semaphore,
}

/// Backs quorums up until `stop`. No namespaces: all.
pub(crate) async fn run(
    client: Client,
    settings: Arc<Settings>,
    namespaces: Vec<String>,
    release: String,
    stop: Stop,
) {
    let backups = Arc::new(Backups::new(client, settings, release, stop.clone()));
    let scopes: Vec<Option<&str>> = match namespaces.as_slice() {
        [] => vec![None],
        names => names.iter().map(|name| Some(name.as_str())).collect(),
    };
    let working = async {
        backups.wait_for_kind().await;
        let scoped = scopes.into_iter().map(|namespace| {
            let (singles, schedules) = (backups.singles(namespace), backups.schedules(namespace));
            join(singles, schedules)
        });
        join_all(scoped).await;
    };
    let ended = async {
        stop.await;
        sleep(END).await;
    };
    tokio::select! { () = working => {} () = ended => {} }
}

impl Backups {
    fn new(client: Client, settings: Arc<Settings>, release: String, stop: Stop) -> Self {
        Self {
            client,
            settings,
            release,
            stop,
            places: Semaphore::new(BACKUPS_MAX),
        }
    }

    /// The definition may be installed later than the operator, or never. The quorums run without it.
    async fn wait_for_kind(&self) {
        let mut is_told = false;
        while !matches!(is_served::<DmqMetadataBackup>(&self.client).await, Ok(true)) {
            if !is_told {
                tracing::warn!(
                    "there are no backups: install the CustomResourceDefinition of DmqMetadataBackup"
                );
                is_told = true;
            }
            sleep(PAUSE).await;
        }
    }

    /// Carries out each backup.
    async fn singles(self: &Arc<Self>, namespace: Option<&str>) {
        controller::<DmqMetadataBackup>(&self.client, namespace)
            .graceful_shutdown_on(self.stop.clone())
            .run(single::reconcile, on_error, Arc::clone(self))
            .for_each(async |_| {})
            .await;
    }

    /// Follows the schedule of each quorum, and looks again when one of its backups has changed.
    async fn schedules(self: &Arc<Self>, namespace: Option<&str>) {
        let made: Api<PartialObjectMeta<DmqMetadataBackup>> = api(&self.client, namespace);
        let labelled = watcher::Config::default().labels(label::CLUSTER);
        controller::<DmqMetadataCluster>(&self.client, namespace)
            .watches(made, labelled, |backup| {
                let name = backup.labels().get(label::CLUSTER)?.clone();
                Some(ObjectRef::new(&name).within(&backup.namespace()?))
            })
            .graceful_shutdown_on(self.stop.clone())
            .run(scheduled::reconcile, on_error, Arc::clone(self))
            .for_each(async |_| {})
            .await;
    }

    /// Another operator acts on this quorum, and so on its backups.
    fn is_of_another(&self, cluster: &DmqMetadataCluster) -> bool {
        let status = cluster.status.as_ref();
        let operator = status.and_then(|status| status.operator.as_ref());
        operator.is_some_and(|operator| *operator != self.release)
    }

    fn namespaced<K>(&self, key: &Key) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        api(&self.client, Some(&key.namespace))
    }
}

#[allow(
    clippy::needless_pass_by_value,
    reason = "the controller calls it like this"
)]
fn on_error<K: ResourceExt>(object: Arc<K>, error: &Error, _: Arc<Backups>) -> Next {
    let key = Key::of(object.as_ref());
    let (namespace, name) = (key.namespace.as_str(), key.name.as_str());
    tracing::warn!(namespace, name, %error, "a pass of the backups failed");
    Next::requeue(PAUSE)
}
