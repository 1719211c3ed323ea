//! Sends the largest bodies to nodes that have a real memory limit: directly, through a follower
//! and through its controller port. The nodes must stay up, and still accept a full plan.

use std::sync::Arc;

use anyhow::ensure;
use dmq_api::rest::PREFIX;
use dmq_harness::local::{
    HttpResponse, Node, Quorum, QuorumOptions, Rest, free_port, retry_until, start_fake_brokers,
};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::{JoinSet, LocalSet};

const LIMIT_MIB: u64 = 384;
const TOPICS: usize = 25;
const PARTITIONS_PER_TOPIC: usize = 1_000;
const BODY_BYTES: usize = 1 << 20;
const PLAN_BYTES: usize = BODY_BYTES + 400 * TOPICS * PARTITIONS_PER_TOPIC;
const PLAN: &str = "/reassignments:plan";
const JOBS: &str = "/move-jobs";
const TOO_LARGE: &str = "is too large";

/// The path, a body in which `@` stands for a repeated text, and that text.
const PLAN_FLOODS: [(&str, &str, &str); 9] = [
    (PLAN, r#"{"goal":"REBALANCE","topics":[@"*"]}"#, r#""*","#),
    (PLAN, r#"{"goal":"DRAIN","brokers":[@1]}"#, "1,"),
    (PLAN, r#"{"assignments":[@["a",0,[1]]]}"#, r#"["a",0,[1]],"#),
    (PLAN, r#"{"assignments":[{"replicas":[@1]}]}"#, "1,"),
    (PLAN, r#"{"goal":"REBALANCE","brokers":"@"}"#, "\u{7f}"),
    (JOBS, r#"{"acceptedChecks":[@"a"]}"#, r#""a","#),
    (JOBS, r#"{"plan":{"excludedTopics":[@"a"]}}"#, r#""a","#),
    (JOBS, r#"{"moves":[{"to":[@1]}]}"#, "1,"),
    (JOBS, r#"{"moves":[{"unknown":{@"a":1}}]}"#, r#""a":1,"#),
];

/// A body that must get a 422 which contains `reason`.
#[derive(Clone)]
struct Case {
    method: Method,
    path: String,
    body: Arc<str>,
    reason: &'static str,
}

impl Case {
    fn flood(path: &str, template: &str, item: &str, bytes: usize) -> Self {
        let items = item.repeat((bytes - template.len()) / item.len());
        Self {
            method: Method::POST,
            path: format!("{PREFIX}{path}"),
            body: template.replace('@', &items).into(),
            reason: TOO_LARGE,
        }
    }

    async fn assert_rejected(self, rest: Rest) -> anyhow::Result<()> {
        let response = send(&rest, &self.method, &self.path, &self.body).await?;
        ensure!(
            response.status == 422 && response.text.contains(self.reason),
            "{} {:.50}: {:.500}",
            self.path,
            self.body,
            response.text
        );
        Ok(())
    }
}

/// Retries while the node is overloaded.
async fn send(
    rest: &Rest,
    method: &Method,
    path: &str,
    body: &str,
) -> anyhow::Result<HttpResponse> {
    let attempt = async || {
        let response = rest.send(method.clone(), path, Some(body.to_owned()), &[]);
        response.await.map(Some)
    };
    retry_until(path, attempt, |it| !it.may_retry()).await
}

async fn post(rest: &Rest, path: &str, body: &Value) -> anyhow::Result<Value> {
    let path = format!("{PREFIX}{path}");
    Ok(send(rest, &Method::POST, &path, &body.to_string())
        .await?
        .success()?
        .json)
}

/// Sends every case to every port, all at once.
async fn assert_rejected(ports: &[Rest], cases: &[Case]) -> anyhow::Result<()> {
    let local = LocalSet::new();
    let mut requests = JoinSet::new();
    for case in cases {
        for rest in ports {
            requests.spawn_local_on(case.clone().assert_rejected(rest.clone()), &local);
        }
    }
    local
        .run_until(requests.join_all())
        .await
        .into_iter()
        .collect()
}

/// Also returns clients of the controller, a follower and that follower's controller port.
async fn start(nodes: u32) -> anyhow::Result<(Quorum, Vec<Rest>)> {
    dmq_harness::local::raise_open_files();
    let mut quorum = Quorum::prepare(&QuorumOptions::of(nodes).with_long_sessions()).await?;
    let mut controller_ports = Vec::new();
    for node in quorum.nodes() {
        let port = free_port()?;
        node.set("server.controller-port", &port.to_string());
        node.limit_memory(LIMIT_MIB);
        controller_ports.push((node.id, port));
    }
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let mut ports = vec![quorum.rest(controller)?];
    if let Some((id, port)) = controller_ports.into_iter().find(|it| it.0 != controller) {
        ports.extend([quorum.rest(id)?, Rest::new(port)?]);
    }
    start_fake_brokers(&ports[0]).await?;
    Ok((quorum, ports))
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn plans_and_jobs_of_any_shape_fit_under_a_memory_limit() -> anyhow::Result<()> {
    let (mut quorum, ports) = start(3).await?;
    for topic in 0..TOPICS {
        let assignments = vec![[101]; PARTITIONS_PER_TOPIC];
        let topic = json!({"topicName": format!("t{topic}"), "assignments": assignments});
        post(&ports[2], "/topics", &topic).await?;
    }
    quorum.same_state_everywhere().await?;

    let floods = PLAN_FLOODS.map(|(path, body, item)| Case::flood(path, body, item, PLAN_BYTES));
    assert_rejected(&ports, &floods).await?;

    // These stay just within the limits, and so are parsed.
    let name = "\u{7f}".repeat(1_000);
    let entry = json!({"topic": name, "partition": 0, "replicas": []});
    let file = format!(r#"{{"goal":"ASSIGNMENTS","assignments":[@{entry}]}}"#);
    let file = Case {
        reason: "the plan does not fit this cluster",
        ..Case::flood(PLAN, &file, &format!("{entry},"), PLAN_BYTES)
    };
    let checks = r#"{"plan":{"goal":"REBALANCE"},"acceptedChecks":[@"a"]}"#;
    let checks = Case {
        reason: "expected one of",
        ..Case::flood(JOBS, checks, r#""a","#, 4 * 75_000)
    };
    assert_rejected(&ports, &[vec![file], vec![checks; 4]].concat()).await?;

    let drain = json!({"goal": "DRAIN", "brokers": [101]});
    let plan = post(&ports[1], PLAN, &drain).await?;
    let job = post(
        &ports[1],
        JOBS,
        &json!({"plan": drain, "moves": plan["moves"]}),
    )
    .await?;
    let moves = ["pendingMoves", "runningMoves"].map(|field| job[field].as_u64().unwrap_or(0));
    assert_eq!(
        usize::try_from(moves[0] + moves[1])?,
        TOPICS * PARTITIONS_PER_TOPIC,
        "{job}"
    );
    quorum.nodes().iter_mut().try_for_each(Node::check)
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test api"]
async fn every_route_bounds_its_body_under_a_memory_limit() -> anyhow::Result<()> {
    let (mut quorum, ports) = start(1).await?;
    let document = send(&ports[0], &Method::GET, "/openapi.json", "")
        .await?
        .json;
    let flood = Case::flood("", r#"{"operations":[@{}]}"#, "{},", BODY_BYTES);
    let mut cases = Vec::new();
    for (template, operations) in document["paths"].as_object().into_iter().flatten() {
        let steps = template.split('/').map(|step| match step.split_once('}') {
            Some((_, verb)) => format!("1{verb}"),
            None => step.to_owned(),
        });
        let path = steps.collect::<Vec<_>>().join("/");
        for (method, operation) in operations.as_object().into_iter().flatten() {
            if operation.get("requestBody").is_some() {
                cases.push(Case {
                    method: method.to_uppercase().parse()?,
                    path: path.clone(),
                    ..flood.clone()
                });
            }
        }
    }
    ensure!(cases.len() >= 25, "only {} routes have a body", cases.len());
    // Together, these bodies are larger than the node's memory.
    assert_rejected(&vec![ports[0].clone(); 16], &cases).await?;
    quorum.node(1)?.check()
}
