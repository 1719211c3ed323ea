//! Tests that a quorum's NetworkPolicies admit its members and the configured clients, and block
//! other pods.

use dmq_harness::kube::{Namespace, Operator, Quorum, apply, get, kubectl, until};
use serde_json::{Value, json};

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi}
  insecure: true
  compat: {dmqJava: {jwtSecret: the-tokens-of-this-test-have-this-key}}
  updateStrategy: {minReadySeconds: 1}";

const REST: u16 = 8080;
const METRICS: u16 = 8090;
/// This port forwards requests to the controller.
const CONTROLLER: u16 = 8091;
const PEERS: u16 = 9093;

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn network_policies_block_unlisted_pods_from_peer_and_rest_ports() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-policies")?;
    let ns = namespace.name();
    let shop = "clients: [{podSelector: {matchLabels: {app: shop}}}]";
    let quorum = Quorum::apply(ns, "meta", &format!("{SPEC}\n  networkPolicy: {{{shop}}}"))?;
    for pod in ["shop", "stranger"] {
        apply(ns, &idle_pod(pod))?;
    }
    // The quorum can only settle if the policies admit the members and the operator.
    quorum.wait_settled()?;
    for pod in ["shop", "stranger"] {
        let ready = ["wait", "-n", ns, "--for=condition=Ready", "--timeout=300s"];
        kubectl(&[&ready[..], &[&format!("pod/{pod}")]].concat())?;
    }

    until("only the listed client is admitted", || {
        let unlisted = reached(&quorum, "stranger")?;
        let shops = reached(&quorum, "shop")?;
        Ok((unlisted == [METRICS] && shops == [REST, METRICS, CONTROLLER]).then_some(()))
    })?;

    // The peer port stands in for the port of a mesh's proxy.
    let extra = format!("networkPolicy: {{{shop}, extraPorts: [{PEERS}]}}");
    quorum.reapply(&format!("{SPEC}\n  {extra}"))?;
    until("only the listed client reaches the extra port", || {
        let unlisted = reached(&quorum, "stranger")?;
        let shops = reached(&quorum, "shop")?;
        Ok((unlisted == [METRICS] && shops.contains(&PEERS)).then_some(()))
    })?;

    // Confirm that it was the policies that blocked the other pod.
    quorum.reapply(&format!("{SPEC}\n  networkPolicy: {{enabled: false}}"))?;
    until("all ports are reachable without policies", || {
        let unlisted = reached(&quorum, "stranger")?;
        Ok((unlisted == [REST, METRICS, CONTROLLER, PEERS]).then_some(()))
    })?;
    // This check goes through the API server proxy, which the policies also blocked.
    serves_java(&quorum)?;
    namespace.passed();
    Ok(())
}

/// Checks that the `spec.compat.dmqJava` ConfigMap lists a node under its own URL, and that the
/// node responds in the Java format.
fn serves_java(quorum: &Quorum) -> anyhow::Result<()> {
    let ns = quorum.namespace();
    let map = get(&["configmap", "meta-java-services", "-n", ns])?;
    let text = map["data"]["services.json"].as_str().unwrap_or_default();
    let services = &serde_json::from_str::<Value>(text)?["services"];
    assert_eq!(services["storage-services"], json!([]));
    let path = format!("/api/v1/namespaces/{ns}/pods/meta-0:{REST}/proxy/api/v1/raft/status");
    let status: Value = serde_json::from_str(&kubectl(&["get", "--raw", &path])?)?;
    assert_eq!(status["leader"], status["state"] == "LEADER", "{status}");
    let first = &services["metadata-services"][0];
    assert_eq!(status["nodeId"], first["id"], "{status}");
    let nodes = &quorum.read_pod("meta-0", "/cluster")?["activeMetadataNodes"];
    assert_eq!(nodes[0]["url"], first["url"], "{nodes}");
    Ok(())
}

/// Returns the manifest of an idle pod with a shell.
fn idle_pod(name: &str) -> String {
    format!(
        "apiVersion: v1
kind: Pod
metadata: {{name: {name}, labels: {{app: {name}}}}}
spec:
  terminationGracePeriodSeconds: 1
  enableServiceLinks: false
  containers:
  - name: shell
    image: docker.io/library/postgres:15
    imagePullPolicy: IfNotPresent
    command: [sh, -c, 'trap exit TERM; while :; do sleep 1; done']
"
    )
}

/// Returns the ports that the pod `from` can connect to on every member.
fn reached(quorum: &Quorum, from: &str) -> anyhow::Result<Vec<u16>> {
    let pods = quorum.pods()?;
    let addresses: Vec<&str> = pods
        .values()
        .filter_map(|pod| pod["status"]["podIP"].as_str())
        .collect();
    anyhow::ensure!(addresses.len() == 3, "{addresses:?}");
    // No port speaks the PostgreSQL protocol, but the `psql` error shows whether it connected.
    // Depending on the policy engine, blocked connections are refused or time out.
    let script = format!(
        r#"for port in {REST} {METRICS} {CONTROLLER} {PEERS}; do
             for address in {}; do
               told=$(psql "host=$address port=$port connect_timeout=3 sslmode=disable" 2>&1)
               case $told in *refused*|*timeout*|*unreachable*) ;; *) echo $port ;; esac
             done
           done"#,
        addresses.join(" ")
    );
    let ns = quorum.namespace();
    let output = kubectl(&["exec", "-n", ns, from, "--", "sh", "-c", &script])?;
    let lines: Vec<u16> = output.lines().map(str::parse).collect::<Result<_, _>>()?;
    let mut ports = lines.clone();
    ports.dedup();
    // Each port must be open on all members or on none.
    let open = |port: &u16| lines.iter().filter(|line| *line == port).count() == addresses.len();
    anyhow::ensure!(
        ports.iter().all(open),
        "port is open on only some members: {lines:?}"
    );
    Ok(ports)
}
