//! Runs `manifests/examples/kafka.yaml` with real brokers and a verifying client, while the quorum
//! fails over, scales, replaces a member, restarts and rotates its certificates. No record may be
//! lost, and no broker may log a metadata fault, or restart other than for a new CA.

mod cert_manager;
mod chart;
mod closed;
#[path = "../kafka/driver.rs"]
#[allow(dead_code, reason = "these tests choose where the driver runs")]
mod driver;
mod entities;
mod helm;
mod import;
mod metrics;
mod pods;
mod rebuild;
mod release;
mod renewal;
mod restarts;
mod settings;
mod subchart;
mod upgrade;

use anyhow::{Context as _, ensure};
use dmq_harness::checkout;
use dmq_harness::kube::{Namespace, Operator, Quorum, get, kubectl, until};
use dmq_operator::certificates::value;
use k8s_openapi::api::core::v1::Secret;
use pods::Cluster;
use serde_json::{Value, json};

type Step = fn(&mut Cluster) -> anyhow::Result<()>;

const STEPS: [(&str, Step); 9] = [
    ("following the guide", follow_guide),
    ("clients without a certificate", listener_is_protected),
    ("deleting the controller's pod", delete_controller),
    ("scaling from 3 to 5", scale_out),
    ("replacing a member", replace_member),
    ("a rolling update", update),
    ("renewing the certificate", renew_certificate),
    ("rotating the CA", rotate_ca),
    ("scaling from 5 to 3", scale_in),
];

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn example_brokers_lose_no_record_while_the_quorum_changes() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-kafka")?;
    if let Err(error) = run_steps(namespace.name()) {
        pods::print_logs(namespace.name());
        return Err(error);
    }
    namespace.passed();
    Ok(())
}

fn run_steps(namespace: &str) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(namespace)?;
    for (what, step) in STEPS {
        cluster.announce(what);
        let done = step(&mut cluster).and_then(|()| cluster.verify());
        let done = done.and_then(|()| sizes_are_known(&cluster.quorum));
        done.with_context(|| format!("step failed: {what}"))?;
    }
    cluster.finish()?;
    let example = checkout().join(pods::EXAMPLE);
    let file = format!("--filename={}", example.display());
    pods::stop_cleanly(namespace, || kubectl(&["delete", &file, "-n", namespace]))
}

fn follow_guide(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.run_guide("wait")?;
    let printed = cluster.run_guide("verify")?;
    ensure!(printed.lines().any(|line| line == "hello"), "{printed}");
    ensure!(printed.contains("ReplicationFactor: 3"), "{printed}");
    sizes_are_known(&cluster.quorum)?;
    let printed = cluster.run_guide("sizes")?;
    // Each broker has a size and its free space.
    let sizes = printed.split_whitespace().filter(|it| it.ends_with('B'));
    ensure!(sizes.count() == 6, "{printed}");
    Ok(())
}

/// Asks three nodes, so that at least two must get the sizes from the controller.
fn sizes_are_known(quorum: &Quorum) -> anyhow::Result<()> {
    for pod in ["meta-0", "meta-1", "meta-2"] {
        until(&format!("{pod} knows the size of every broker"), || {
            let sizes = quorum.read_pod(pod, "/sizes")?;
            let is_known = |id: usize| {
                let broker = &sizes["brokers"][id];
                let figures = ["bytes", "freeBytes"].map(|name| broker[name].as_u64());
                broker["error"].is_null() && figures.iter().all(|it| *it > Some(0))
            };
            ensure!((0..3).all(is_known), "{sizes}");
            Ok(Some(()))
        })?;
    }
    Ok(())
}

fn listener_is_protected(cluster: &mut Cluster) -> anyhow::Result<()> {
    let ns = cluster.quorum.namespace();
    let ports = "--output=jsonpath={.items[*].spec.ingress[*].ports[*].port}";
    let allowed = kubectl(&["get", "networkpolicies", "-n", ns, ports])?;
    ensure!(
        allowed.split(' ').any(|it| it == "kafka"),
        "the NetworkPolicies allow the ports {allowed}, but not kafka"
    );

    wait_for_client_certificate(cluster)?;
    certificate_is_accepted(cluster)?;
    let line = describe_features(&cluster.quorum, "anonymous.properties")?;
    let result = cluster.try_run(&["tool", &line])?;
    ensure!(result.is_err(), "no certificate was required: {result:?}");
    // The client may only see a closed connection, so take the reason from the nodes.
    until("a node reports the missing certificate", || {
        let mut logs = String::new();
        for pod in cluster.quorum.pods()?.keys() {
            logs += &kubectl(&["logs", pod, "-n", cluster.quorum.namespace()])?;
        }
        Ok(logs.contains("sent no certificate").then_some(()))
    })
}

/// The kubelet can take over a minute to show a new or changed Secret in a running pod.
fn wait_for_client_certificate(cluster: &Cluster) -> anyhow::Result<()> {
    let published = secret(&cluster.quorum, "meta-kafka", "keystore.pem")?;
    until("the client's pod has the published certificate", || {
        Ok((cluster.client_keystore()? == published.trim_end()).then_some(()))
    })
}

fn certificate_is_accepted(cluster: &mut Cluster) -> anyhow::Result<()> {
    let line = describe_features(&cluster.quorum, "certificate.properties")?;
    let printed = cluster.run(&["tool", &line])?;
    ensure!(printed.contains("metadata.version"), "{printed}");
    Ok(())
}

/// Returns a command line that connects to the listener with the properties in this file.
fn describe_features(quorum: &Quorum, file: &str) -> anyhow::Result<String> {
    let servers = controllers(quorum)?;
    Ok(format!(
        "FeatureCommand --bootstrap-controller {servers} --command-config /driver/{file} describe"
    ))
}

fn controllers(quorum: &Quorum) -> anyhow::Result<String> {
    let published = get(&["configmap", "meta-kafka", "-n", quorum.namespace()])?;
    let servers = published["data"]["controller.quorum.bootstrap.servers"].as_str();
    Ok(servers.context("no address is published")?.to_owned())
}

/// The recreated pod leads again, so brokers must find its new IP address and accept the
/// certificate that it now has.
fn delete_controller(cluster: &mut Cluster) -> anyhow::Result<()> {
    let quorum = cluster.quorum.clone();
    let (pod, term) = quorum.leader()?;
    kubectl(&["delete", "pod", &pod, "-n", quorum.namespace()])?;
    quorum.wait_status("a new term begins", |it| it["term"].as_i64() > Some(term))?;
    cluster.verify()?;
    promote(cluster, &pod)
}

/// The brokers started before the new controller's pod existed.
fn scale_out(cluster: &mut Cluster) -> anyhow::Result<()> {
    scale(&cluster.quorum, 5)?;
    promote(cluster, "meta-4")
}

fn replace_member(cluster: &mut Cluster) -> anyhow::Result<()> {
    let quorum = &cluster.quorum;
    let old =
        Quorum::voter_directory(&settle(quorum)?, "meta-0").context("meta-0 is not a voter")?;
    quorum.annotate("dmq.io/replace=0")?;
    quorum.wait_status("the member has a new directory ID", |status| {
        Quorum::voter_directory(status, "meta-0").is_some_and(|new| new != old)
    })?;
    promote(cluster, "meta-0")
}

fn update(cluster: &mut Cluster) -> anyhow::Result<()> {
    let quorum = &cluster.quorum;
    let before = quorum.pod_uids()?;
    let spec = json!({
        "pod": {"env": [{"name": "REVISION", "value": "2"}]},
        "updateStrategy": {"minReadySeconds": 1},
    });
    quorum.patch(&spec)?;
    for (pod, old) in &before {
        until(&format!("{pod} is recreated"), || {
            let is_new = quorum.pod_uids()?.get(pod).is_some_and(|new| new != old);
            Ok(is_new.then_some(()))
        })?;
    }
    settle(quorum).map(drop)
}

/// Shortening the lifetime makes the certificate due for renewal immediately.
fn renew_certificate(cluster: &mut Cluster) -> anyhow::Result<()> {
    let quorum = &cluster.quorum;
    let certificate = || secret(quorum, "meta-mounted-kafka", "tls.crt");
    let old = certificate()?;
    quorum.patch(&json!({"kafka": {"tls": {"certificateDays": 45}}}))?;
    until("the certificate is renewed", || {
        Ok((certificate()? != old).then_some(()))
    })?;
    settle(quorum)?;
    // Open connections would hide a certificate that brokers reject.
    delete_controller(cluster)
}

/// Brokers keep the files that they started with until the operator replaces their pods, and a new
/// client gets the new ones. The nodes must serve both.
fn rotate_ca(cluster: &mut Cluster) -> anyhow::Result<()> {
    let quorum = cluster.quorum.clone();
    let old = secret(&quorum, "meta-kafka", "keystore.pem")?;
    cluster.run_guide("rotate-ca")?;
    until("the brokers' certificate is replaced", || {
        let new = secret(&quorum, "meta-kafka", "keystore.pem")?;
        Ok((new != old).then_some(()))
    })?;
    cluster.wait_replaced()?;
    delete_controller(cluster)?;
    wait_for_client_certificate(cluster)?;
    // The kubelet may update the client's pod before those of the nodes.
    until("the nodes accept the new certificate", || {
        certificate_is_accepted(cluster).map(Some)
    })
}

/// The controller is one of the members that leave.
fn scale_in(cluster: &mut Cluster) -> anyhow::Result<()> {
    promote(cluster, "meta-3")?;
    cluster.verify()?;
    scale(&cluster.quorum, 3)
}

fn scale(quorum: &Quorum, replicas: usize) -> anyhow::Result<()> {
    quorum.patch(&json!({"replicas": replicas}))?;
    quorum.wait_status("the voters and pods match the spec", |status| {
        status["voters"] == replicas && status["replicas"] == replicas
    })?;
    settle(quorum).map(drop)
}

fn promote(cluster: &Cluster, pod: &str) -> anyhow::Result<()> {
    let quorum = &cluster.quorum;
    let (ordinal, ns) = (pod.trim_start_matches("meta-"), quorum.namespace());
    let line = format!("kubectl dmq promote {ordinal} -q meta -n {ns}");
    settle(quorum)?;
    until(&format!("{pod} is the controller"), || {
        if quorum.leader()?.0 == pod {
            return Ok(Some(()));
        }
        cluster.shell.out(&line).map(|_| None)
    })
}

/// Waits until the quorum is Ready and no operation is in progress, and returns its status.
fn settle(quorum: &Quorum) -> anyhow::Result<Value> {
    quorum.wait_settled()?;
    quorum.wait_status("the quorum is idle", |status| {
        let is_ready = Quorum::condition(status, "Ready").is_some_and(|it| it.0 == "True");
        is_ready && status["operation"].is_null()
    })
}

fn secret(quorum: &Quorum, name: &str, key: &str) -> anyhow::Result<String> {
    let secret: Secret = serde_json::from_value(get(&["secret", name, "-n", quorum.namespace()])?)?;
    let bytes = value(&secret, key).map_err(anyhow::Error::msg)?;
    Ok(String::from_utf8(bytes.to_vec())?)
}
