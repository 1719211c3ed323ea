//! Connects to a quorum and provides the reads that several commands share.

use std::net::Ipv4Addr;
use std::time::Duration;

use dmq_api::client::{Client, as_secure_as, http_builder, normalize_address};
use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::{MemberResponse, QuorumResponse};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use crate::address_check::{AddressCheck, is_same_quorum, node_to_watch};
use crate::options::Options;
use crate::output::print_stderr;

/// Timeout for querying a single member's status.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for the remaining addresses after the first response. An address that drops
/// packets delays every command by this much.
const GRACE: Duration = Duration::from_millis(250);

/// Addresses and credentials for connecting to a quorum.
pub(crate) struct Access {
    pub(crate) urls: Vec<String>,
    pub(crate) token: Option<String>,
    /// The trusted CAs and the client certificate, for HTTPS.
    pub(crate) tls: Option<rustls::ClientConfig>,
    /// The host name that resolves to a local port-forward. If set, no other address of the quorum
    /// is reachable.
    pub(crate) forwarded_host: Option<String>,
}

impl Access {
    /// Returns a builder for an HTTP client that can connect to these addresses.
    pub(crate) fn http(&self) -> reqwest::ClientBuilder {
        let mut http = http_builder();
        if let Some(tls) = &self.tls {
            http = http.tls_backend_preconfigured(tls.clone());
        }
        if let Some(host) = &self.forwarded_host {
            http = http.resolve(host, (Ipv4Addr::LOCALHOST, 0).into());
        }
        http
    }
}

/// How up to date a read must be.
#[derive(Clone, Copy)]
pub(crate) enum Freshness {
    /// Linearizable unless `--local` is set.
    AsRequested,
    /// Always linearizable, for a read that leads to a write.
    Latest,
}

/// A connection to a quorum in which at least one node has responded.
pub(crate) struct Connection {
    pub(crate) client: Client,
    /// URL of the first node that responded.
    pub(crate) url: String,
    /// That node's response.
    pub(crate) first: QuorumResponse,
    /// The addresses given by the user, followed by those discovered from the membership.
    known: Vec<String>,
    options: Options,
}

impl Connection {
    /// Queries all given nodes concurrently. The members listed in the first response serve as
    /// fallbacks. Fails if the nodes belong to different quorums.
    pub(crate) async fn open(access: &Access, options: Options) -> anyhow::Result<Self> {
        Self::open_within(access, options, GRACE).await
    }

    /// Like [`Self::open`], but also waits for slow nodes so that a health check covers every
    /// address.
    pub(crate) async fn open_for_check(access: &Access, options: Options) -> anyhow::Result<Self> {
        Self::open_within(access, options, PROBE_TIMEOUT).await
    }

    async fn open_within(
        access: &Access,
        options: Options,
        grace: Duration,
    ) -> anyhow::Result<Self> {
        let limit = Duration::from_secs(options.timeout);
        let client = client(access)?.with_deadline(limit);
        let survey = AddressCheck::take(&client, &access.urls, limit, grace).await;
        // Never use an address that has not responded: it may belong to another quorum.
        let mut usable: Vec<String> = survey.views.iter().map(|(url, _)| url.clone()).collect();
        let loopback = survey.loopback_urls();
        let (url, first) = survey.first_of_one_quorum()?;
        let mut known = access.urls.clone();
        let is_removed = first.alarms.iter().any(|alarm| alarm == "REMOVED");
        if is_removed {
            print_stderr(&format!(
                "Node {} at {url} was removed from the quorum. Use the address of a current \
                 member.",
                first.node_id
            ));
        }
        // `--local` asks for the state of the given node, which a removed node no longer serves.
        if access.forwarded_host.is_none() && !(is_removed && options.local) {
            known.extend(urls(&url, &first));
            let others = first
                .voters
                .iter()
                .filter(|voter| !loopback.contains_key(&voter.id));
            usable.extend(others.filter_map(|voter| advertised_url(&url, voter)));
        }
        Ok(Self {
            client: client
                .with_nodes(&url, &usable)
                .with_preferred_urls(loopback),
            url,
            first,
            known,
            options,
        })
    }

    /// Returns the URLs that the voters advertise.
    pub(crate) fn voter_urls(&self) -> impl Iterator<Item = String> {
        urls(&self.url, &self.first)
    }

    /// Switches to the node chosen by [`node_to_watch`], if any.
    pub(crate) async fn reopen(mut self) -> Self {
        let views = self.known_views().await;
        if let Some((url, first)) = node_to_watch(&self.first, views) {
            if !is_same_quorum(&first, &self.first) {
                print_stderr(&format!(
                    "The quorum was recovered or restored; now watching incarnation {} at {url}.",
                    first.incarnation
                ));
            }
            self.known.extend(urls(&url, &first));
            self.known.sort();
            self.known.dedup();
            self.client = self.client.with_nodes(&url, &self.known);
            (self.url, self.first) = (url, first);
        }
        self
    }

    /// Queries all known addresses, stopping at the first node of this quorum that knows the
    /// controller.
    async fn known_views(&self) -> Vec<(String, QuorumResponse)> {
        let ask = async |url: &String| {
            let view: QuorumResponse = self.ask(Some(url), "/quorum").await?;
            Some((url.clone(), view))
        };
        let mut responses: FuturesUnordered<_> = self.known.iter().map(ask).collect();
        let mut views = Vec::new();
        while let Some(response) = responses.next().await {
            let Some((url, view)) = response else {
                continue;
            };
            let is_led = view.leader_id.is_some() && is_same_quorum(&view, &self.first);
            views.push((url, view));
            if is_led {
                break;
            }
        }
        views
    }

    /// Reads metadata. The read is linearizable unless `--local` is set.
    pub(crate) async fn read<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        self.read_at(path, Freshness::AsRequested).await
    }

    /// Reads metadata with the given freshness.
    pub(crate) async fn read_at<T: DeserializeOwned>(
        &self,
        path: &str,
        freshness: Freshness,
    ) -> anyhow::Result<T> {
        let separator = if path.contains('?') { '&' } else { '?' };
        let consistency = match freshness {
            Freshness::AsRequested if self.options.local => "local",
            Freshness::AsRequested | Freshness::Latest => "linearizable",
        };
        Ok(self
            .client
            .read(&format!("{path}{separator}consistency={consistency}"))
            .await?
            .body)
    }

    /// Reads every page of a list. `path` must have a query. `take` consumes a page and returns its
    /// `next` field.
    pub(crate) async fn read_pages<P: DeserializeOwned>(
        &self,
        path: &str,
        freshness: Freshness,
        mut take: impl FnMut(P) -> Option<String>,
    ) -> anyhow::Result<()> {
        let mut next = Some(path.to_owned());
        while let Some(page_path) = next {
            let page: P = Box::pin(self.read_at(&page_path, freshness)).await?;
            next = take(page).map(|after| format!("{path}&after={after}"));
        }
        Ok(())
    }

    /// Fetches the controller's view of the quorum, which is the only one that includes member lag.
    pub(crate) async fn controller_view(&self, seen: &QuorumResponse) -> Option<QuorumResponse> {
        if seen.state == NodeState::Leader {
            return Some(seen.clone());
        }
        let view: QuorumResponse = self.ask(seen.leader_url.as_ref(), "/quorum").await?;
        (view.state == NodeState::Leader && is_same_quorum(&view, seen)).then_some(view)
    }

    /// Queries a member directly. Returns `None` if it is not reachable from here.
    pub(crate) async fn ask_member<T: DeserializeOwned>(
        &self,
        member: &MemberResponse,
        path: &str,
    ) -> Option<T> {
        // The given address may be a load balancer, so check which node each response came from.
        let given = (member.id == self.first.node_id).then_some(&self.url);
        for url in given.into_iter().chain(&member.url) {
            let response: Option<Value> = self.ask(Some(url), path).await;
            if let Some(own) = response.filter(|it| is_from(it, &self.first, member.id)) {
                return serde_json::from_value(own).ok();
            }
        }
        None
    }

    /// Queries one node. Returns `None` if it is not reachable from here.
    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        url: Option<&String>,
        path: &str,
    ) -> Option<T> {
        let url = as_secure_as(&self.url, url?.clone());
        Some(
            timeout(PROBE_TIMEOUT, self.client.ask(&url, path))
                .await
                .ok()?
                .ok()?
                .body,
        )
    }
}

/// Normalises a user-supplied address by adding a missing scheme and stripping the API path.
pub(crate) fn normalize_url(text: &str, is_tls: bool) -> anyhow::Result<String> {
    Ok(normalize_address(text, is_tls)?)
}

fn is_from(response: &Value, quorum: &QuorumResponse, node: u32) -> bool {
    response["clusterId"] == quorum.cluster_id
        && response["incarnation"] == quorum.incarnation
        && response["nodeId"] == node
}

fn urls(asked: &str, quorum: &QuorumResponse) -> impl Iterator<Item = String> {
    let voters = quorum.voters.iter();
    voters.filter_map(|voter| advertised_url(asked, voter))
}

fn advertised_url(asked: &str, member: &MemberResponse) -> Option<String> {
    Some(as_secure_as(asked, member.url.clone()?))
}

fn client(access: &Access) -> anyhow::Result<Client> {
    let mut client = Client::new(&access.urls)?.with_http(access.http())?;
    if access.forwarded_host.is_some() {
        client = client.without_following();
    }
    Ok(match &access.token {
        Some(token) => client.with_token(token)?,
        None => client,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_from_another_cluster_incarnation_or_node_is_rejected() {
        let quorum = crate::commands::quorum::tests::view();
        let senders = [
            ("dmq", "1", 2),
            ("dmq", "1", 1),
            ("other", "1", 2),
            ("dmq", "2", 2),
        ];
        let counts = senders.map(|(cluster, incarnation, node)| {
            let response = serde_json::json!({"clusterId": cluster, "incarnation": incarnation, "nodeId": node});
            is_from(&response, &quorum, 2)
        });
        assert_eq!(counts, [true, false, false, false]);
    }

    #[test]
    fn member_urls_are_never_downgraded_to_plaintext() {
        let view = crate::commands::quorum::tests::view();
        let found: Vec<String> = urls("https://given:1", &view).collect();
        assert_eq!(found, ["https://node:8080"]);
    }
}
