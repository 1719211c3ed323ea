//! A pass's connection to its quorum's controller.

use std::sync::Arc;

use dmq_api::client::{Client, ClientError};
use dmq_api::rest::kafka::KafkaResponse;
use dmq_crd::DmqMetadataCluster;
use dmq_operator_core::entities::{self, Entity, Verdict, reason};
use http::{HeaderValue, Method};
use kube::runtime::events::{EventType, Recorder};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::access::Token;
use crate::context::Context;
use crate::error::{Error, ErrorContext as _, chain};
use crate::events;
use crate::key::Key;

/// A quorum whose controller has confirmed that it may be changed.
pub(super) struct Quorum {
    pub(super) kubernetes: kube::Client,
    pub(super) cluster: DmqMetadataCluster,
    pub(super) client: Client,
    recorder: Recorder,
}

impl Quorum {
    pub(super) async fn connect(
        context: &Arc<Context>,
        cluster: &DmqMetadataCluster,
    ) -> Result<Self, Error> {
        let obstacle = |why: &str| Error::Unusable(why.to_owned());
        if let Some(why) = entities::pause(cluster) {
            return Err(obstacle(why));
        }
        let mut controller = None;
        (context.quorums).if_known(&Key::of(cluster), |it| {
            controller.clone_from(&it.controller);
        });
        let (members, url) = controller.ok_or_else(|| obstacle("it has no controller"))?;
        let token = Token::read(&context.client, cluster).await?;
        let quorum = Self {
            kubernetes: context.client.clone(),
            cluster: cluster.clone(),
            recorder: context.recorder.clone(),
            client: members.admin(&url, &token).doing("building a client")?,
        };
        // A broker is held before it registers, so this order overlooks none.
        let brokers: Vec<IgnoredAny> = quorum.read("/brokers").await?;
        let kafka: KafkaResponse = quorum.read("/kafka").await?;
        entities::obstacle(&kafka, brokers.len()).map_or(Ok(quorum), |why| Err(obstacle(why)))
    }

    /// Reads a path linearizably.
    pub(super) async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, Error> {
        let separator = if path.contains('?') { '&' } else { '?' };
        let path_and_query = format!("{path}{separator}consistency=linearizable");
        let response = self.client.read(&path_and_query).await;
        Ok(response.doing(format!("reading {path}"))?.body)
    }

    /// Reads every page of a list. `take` consumes a page and returns the cursor of the next.
    pub(super) async fn read_pages<P: DeserializeOwned>(
        &self,
        path: &str,
        mut take: impl FnMut(P) -> Option<String>,
    ) -> Result<(), Error> {
        let mut next = Some(path.to_owned());
        while let Some(page) = next {
            next = take(self.read(&page).await?).map(|after| format!("{path}&after={after}"));
        }
        Ok(())
    }

    /// Publishes a Kubernetes event about a change that discards records.
    pub(super) async fn report_loss(&self, resource: &impl Entity, note: &str) {
        let event = events::event(EventType::Warning, &"RecordsDiscarded".into(), note, None);
        events::send(&self.recorder, &event, &resource.object_ref(&())).await;
    }

    /// Returns a writer whose changes the event history attributes to `resource`.
    pub(super) fn writer(&self, resource: &impl Entity) -> Result<Writer<'_>, Verdict> {
        let origin = HeaderValue::try_from(resource.origin()).map_err(|it| retry(&it))?;
        Ok(Writer {
            cluster: &self.cluster,
            client: self.client.on_behalf_of(origin),
        })
    }
}

/// Makes one resource's changes. The log records even a rejected write, so [`Self::check`] must
/// come first.
pub(super) struct Writer<'a> {
    cluster: &'a DmqMetadataCluster,
    pub(super) client: Client,
}

/// A request that supports a dry run.
pub(super) struct Change<'a, B> {
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: &'a B,
}

impl Writer<'_> {
    /// Asks the controller how it would respond.
    pub(super) async fn check<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        change: &Change<'_, B>,
    ) -> Result<T, Verdict> {
        self.send(change, "validateOnly=true").await
    }

    pub(super) async fn write<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        change: &Change<'_, B>,
    ) -> Result<T, Verdict> {
        self.send(change, "ack=applied").await
    }

    async fn send<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        change: &Change<'_, B>,
        query: &str,
    ) -> Result<T, Verdict> {
        let path = format!("{}?{query}", change.path);
        let sent = self
            .client
            .write(change.method.clone(), &path, Some(change.body));
        Ok(sent.await.map_err(|error| self.verdict(&error))?.body)
    }

    pub(super) fn verdict(&self, error: &ClientError) -> Verdict {
        let problem = error.problem();
        problem.map_or_else(|| retry(error), |it| Verdict::of_problem(it, self.cluster))
    }
}

fn retry(error: &dyn std::error::Error) -> Verdict {
    Verdict::reconciling(reason::RETRYING, chain(error))
}

impl From<Error> for Verdict {
    fn from(error: Error) -> Self {
        Self::reconciling(reason::RETRYING, error.to_string())
    }
}
