//! Controller tests on real nodes: fake brokers, the change stream, generated requests, leader
//! balancing and `dmqctl`.
//!
//! Set `DMQ_TEST_SEED` to vary the broker failures and the generated requests.

mod balancing;
mod brokers;
mod budget;
mod commands;
mod data_loss;
mod generator;
mod members;
mod mirror;
mod requests;
mod schema;
mod stream;

use std::sync::atomic::{AtomicU64, Ordering};

use dmq_api::rest::PREFIX;
use dmq_harness::local::{HttpResponse, Quorum, QuorumOptions, retry_until};
use reqwest::Method;
use serde_json::Value;

fn seed() -> u64 {
    dmq_testkit::number("DMQ_TEST_SEED").unwrap_or(16)
}

fn one_node() -> QuorumOptions {
    QuorumOptions::of(1)
}

fn url(quorum: &mut Quorum, node: u32) -> anyhow::Result<String> {
    Ok(format!("http://127.0.0.1:{}", quorum.node(node)?.rest_port))
}

/// Sends a write to the current controller, retrying with one idempotency key. A null `body` is
/// omitted.
async fn write(
    quorum: &mut Quorum,
    method: Method,
    path: &str,
    body: &Value,
) -> anyhow::Result<HttpResponse> {
    static KEYS: AtomicU64 = AtomicU64::new(0);
    let key = format!("write-{}", KEYS.fetch_add(1, Ordering::Relaxed));
    let (path, headers) = (format!("{PREFIX}{path}"), [("idempotency-key", &*key)]);
    let ask = async || {
        let controller = quorum.controller().await?;
        let rest = quorum.rest(controller)?;
        let body = (!body.is_null()).then(|| body.to_string());
        Ok(rest.send(method.clone(), &path, body, &headers).await.ok())
    };
    let what = format!("{method} {path} gets a final response");
    let response = retry_until(&what, ask, |response| !response.may_retry()).await?;
    response.success()
}
