//! Generates requests from the OpenAPI document and checks that every response conforms to it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use dmq_harness::local::{Quorum, Rest, WAIT_TIMEOUT};
use dmq_ids::SeededRng;
use reqwest::Method;
use serde_json::{Value, json};

use super::generator::Generator;
use super::schema::{Document, fields, items};
use super::{one_node, seed, url};

/// The number of requests per operation.
const PASSES: usize = 100;

#[derive(Debug)]
struct Request {
    method: Method,
    path: String,
    query: BTreeMap<String, String>,
    headers: Vec<(String, String)>,
    body: Option<String>,
}

/// A response. `body` is `None` for `follow=true` streams, which never end.
struct Reply {
    status: u16,
    media_type: String,
    body: Option<String>,
}

fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

fn escaped(text: &str) -> String {
    let escape = |byte: u8| match byte {
        b'0'..=b'9' | b'a'..=b'z' | b'-' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}

impl Request {
    fn new(from: &mut Generator<'_>, method: Method, template: &str, operation: &Value) -> Self {
        let body = operation.pointer("/requestBody/content/application~1json/schema");
        let is_faulty = from.rng.once_in(2);
        from.is_plain = from.rng.once_in(3);
        // An invalid parameter would mask errors in the body, so it is rarer if there is a body.
        from.is_faulty = is_faulty && (body.is_none() || from.rng.once_in(4));
        let mut request = Self {
            method,
            path: template.to_owned(),
            query: BTreeMap::new(),
            headers: Vec::new(),
            body: None,
        };
        for parameter in items(&operation["parameters"]) {
            request.add(from, template, parameter);
        }
        // The requested index may never be reached, so use a short timeout.
        let waits = ["minIndex", "index"].map(|name| request.query.contains_key(name));
        let mut parameters = items(&operation["parameters"]).iter();
        if waits.contains(&true) && parameters.any(|one| one["name"] == "timeoutMs") {
            request.query.insert("timeoutMs".to_owned(), "1".to_owned());
        }
        // Nor may the condition of a probe ever be met.
        let is_long = |wait: &&mut String| wait.parse().is_ok_and(|ms: u16| ms <= 60_000);
        if let Some(wait) = request.query.get_mut("waitMs").filter(is_long) {
            "1".clone_into(wait);
        }
        from.is_faulty = is_faulty;
        request.body = body.map(|schema| from.value("", schema).to_string());
        if let Some(body) = &mut request.body
            && is_faulty
            && from.rng.once_in(20)
        {
            body.pop();
        }
        request
    }

    fn add(&mut self, from: &mut Generator<'_>, template: &str, parameter: &Value) {
        let (name, schema) = (plain(&parameter["name"]), &parameter["schema"]);
        if parameter["in"] == "path" {
            // The preceding path segment determines what the parameter refers to.
            let placeholder = format!("{{{name}}}");
            let segments = template
                .split('/')
                .take_while(|segment| *segment != placeholder);
            let text = plain(&from.value(segments.last().unwrap_or_default(), schema));
            // An empty segment would match a different route.
            let text = if text.is_empty() { " " } else { &text };
            self.path = self.path.replace(&placeholder, &escaped(text));
        } else if parameter["in"] == "query" && from.rng.once_in(3) {
            let text = plain(&from.value(&name, schema));
            self.query.insert(name, escaped(&text));
        } else if parameter["in"] == "header" && from.rng.once_in(8) {
            let text = plain(&from.value(&name, schema));
            self.headers.push((name, text.replace('\0', "")));
        }
    }

    fn has(&self, name: &str, value: &str) -> bool {
        self.query.get(name).is_some_and(|given| given == value)
    }

    async fn send(&self, http: &reqwest::Client, base: &str) -> anyhow::Result<Reply> {
        let pairs = self.query.iter();
        let pairs: Vec<String> = pairs.map(|(name, text)| format!("{name}={text}")).collect();
        let target = format!("{base}{}?{}", self.path, pairs.join("&"));
        let mut request = http.request(self.method.clone(), target);
        for (name, value) in &self.headers {
            // The client accepts a value that is not ASCII only as bytes.
            request = request.header(name, value.as_bytes());
        }
        if let Some(body) = self.body.clone() {
            request = request
                .header("content-type", "application/json")
                .body(body);
        }
        let response = request.send().await?;
        let (status, media_type) = (response.status(), response.headers().get("content-type"));
        let media_type = media_type
            .map_or(Ok(""), |value| value.to_str())?
            .to_owned();
        let follows = status.is_success() && self.has("follow", "true");
        Ok(Reply {
            status: status.as_u16(),
            media_type,
            body: if follows {
                None
            } else {
                Some(response.text().await?)
            },
        })
    }
}

fn check(
    document: &Document,
    operation: &Value,
    request: &Request,
    reply: &Reply,
) -> anyhow::Result<()> {
    let (status, media_type) = (reply.status, &reply.media_type);
    let is_late = status == 504 && request.has("timeoutMs", "1");
    ensure!(status < 500 || is_late, "a healthy node returned {status}");
    let described = operation["responses"].get(status.to_string());
    let content = &described.with_context(|| format!("{status} is undocumented"))?["content"];
    if content.is_null() {
        ensure!(reply.body.as_deref() == Some(""), "{status} has a body");
        return Ok(());
    }
    let described = content.get(media_type);
    let schema = &described.with_context(|| format!("{media_type} is undocumented"))?["schema"];
    let body = reply
        .body
        .as_deref()
        .filter(|_| media_type.contains("json"));
    for value in serde_json::Deserializer::from_str(body.unwrap_or_default()).into_iter() {
        document.check(schema, &value?)?;
    }
    Ok(())
}

/// Recreates the brokers and topics that earlier requests removed, and returns the broker epochs.
/// Ignores error responses.
async fn restore_fixtures(rest: &Rest) -> anyhow::Result<Vec<u64>> {
    let mut epochs = Vec::new();
    for id in [101, 102, 103] {
        let broker = json!({"id": id, "host": "127.0.0.1", "port": 9092});
        epochs.extend(rest.post("/brokers", &broker).await?.number("brokerEpoch"));
        rest.post(&format!("/heartbeat/{id}"), &json!({})).await?;
    }
    rest.delete("/topics/new").await?;
    for name in ["orders", "audit"] {
        rest.delete(&format!("/topics/{name}")).await?;
        let topic = json!({"topicName": name, "assignments": [[101, 102], [102, 103], [101, 103]]});
        rest.post("/topics", &topic).await?;
    }
    Ok(epochs)
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn generated_requests_get_only_documented_responses() -> anyhow::Result<()> {
    // The address book contains only this node, so a membership change cannot reach another host.
    let mut quorum = Quorum::with_sample_data(one_node()).await?;
    let (rest, base) = (quorum.rest(1)?, url(&mut quorum, 1)?);
    // The node closes a connection if it did not read the request body, so disable pooling.
    let http = dmq_api::client::http_builder().pool_max_idle_per_host(0);
    let http = http.timeout(WAIT_TIMEOUT).build()?;
    let served = rest.send(Method::GET, "/openapi.json", None, &[]).await?;
    let document = Document(served.success()?.json);
    let paths = fields(&document.0["paths"]);
    let operations: Vec<_> = paths
        .flat_map(|(path, item)| fields(item).map(move |(method, one)| (method, path, one)))
        .collect();
    let mut generator = Generator {
        document: &document,
        rng: SeededRng::new(seed()),
        epochs: Vec::new(),
        is_faulty: false,
        is_plain: false,
    };
    let id = |operation: &Value| plain(&operation["operationId"]);
    let mut never_succeeded: BTreeSet<String> =
        operations.iter().map(|(.., one)| id(one)).collect();
    let mut faults = BTreeMap::new();
    for _ in 0..PASSES {
        generator.epochs = restore_fixtures(&rest).await?;
        let first = generator.rng.below(operations.len());
        for (method, path, operation) in operations[first..].iter().chain(&operations[..first]) {
            let method = method.to_uppercase().parse()?;
            let request = Request::new(&mut generator, method, path, operation);
            let reply = request.send(&http, &base).await;
            let reply = reply.with_context(|| format!("{request:?}\n{}", quorum.logs()))?;
            if reply.status < 300 {
                never_succeeded.remove(&id(operation));
            }
            if let Err(fault) = check(&document, operation, &request, &reply) {
                let example = format!("{request:?}\n    {:.400}", reply.body.unwrap_or_default());
                let fault = format!("{}: {fault:#}", id(operation));
                faults.entry(fault).or_insert(example);
            }
        }
    }
    println!(
        "{} operations; never succeeded: {never_succeeded:?}",
        operations.len()
    );
    let faults = faults
        .iter()
        .map(|(fault, example)| format!("{fault}\n    {example}"));
    let faults = faults.collect::<Vec<_>>().join("\n");
    ensure!(faults.is_empty(), "DMQ_TEST_SEED={}\n{faults}", seed());
    ensure!(
        never_succeeded.len() * 5 <= operations.len(),
        "{never_succeeded:?}"
    );
    quorum.node(1)?.wait_until_ready().await
}
