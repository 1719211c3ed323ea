//! Kills the operator after each step of a scale-out, a member replacement and a scale-in. Every
//! change must complete without a failed write.

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, get, until};
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete, whenScaled: Delete}}
  updateStrategy: {minReadySeconds: 1}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn membership_changes_survive_operator_crash_at_every_step() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-killed")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;

    let five = format!("{SPEC}\n  replicas: 5");
    killed_at_every_step(&operator, &quorum, "3 to 5 voters", || {
        quorum.reapply(&five).map(drop)
    })?;
    let old = directory(&quorum.status()?, "meta-0");
    killed_at_every_step(&operator, &quorum, "meta-0 replaced", || {
        quorum.annotate("dmq.io/replace=0")
    })?;
    assert_ne!(directory(&quorum.status()?, "meta-0"), old);
    killed_at_every_step(&operator, &quorum, "5 to 3 voters", || {
        quorum.reapply(SPEC).map(drop)
    })?;

    quorum.same_state_everywhere()?;
    let report = load.wait_more(50)?;
    load.stop()?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    namespace.passed();
    Ok(())
}

/// Applies a change and kills the operator after each observed step until the quorum settles.
fn killed_at_every_step(
    operator: &Operator,
    quorum: &Quorum,
    what: &str,
    change: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut steps = vec![step(quorum)?];
    change()?;
    until(what, || {
        let now = step(quorum)?;
        if steps.last() == Some(&now) {
            return Ok((steps.len() > 1 && is_settled(quorum)?).then_some(()));
        }
        steps.push(now);
        operator.kill()?;
        operator.wait_available()?;
        Ok(None)
    })?;
    let kills = steps.len() - 1;
    println!("FIGURE {what}: operator killed {kills} times");
    // The operator may complete two steps between polls.
    assert!(kills >= 2, "{steps:#?}");
    Ok(())
}

/// Captures the state that the operator modifies: the replica count, the PVCs, the members and the
/// current operation.
fn step(quorum: &Quorum) -> anyhow::Result<Value> {
    let (name, ns) = (quorum.name(), quorum.namespace());
    let set = get(&["statefulset", name, "-n", ns])?;
    let claims = get(&["pvc", "-n", ns])?;
    let uids = claims["items"].as_array().into_iter().flatten();
    let uids: Vec<&Value> = uids.map(|claim| &claim["metadata"]["uid"]).collect();
    let status = quorum.status()?;
    let members = status["members"].as_array().into_iter().flatten();
    let members: Vec<Value> = members
        .map(|member| {
            let votes = member["role"] == "Leader" || member["role"] == "Follower";
            serde_json::json!([member["podName"], member["directoryId"], votes])
        })
        .collect();
    let operation = &status["operation"]["type"];
    Ok(serde_json::json!([
        set["spec"]["replicas"],
        uids,
        members,
        operation
    ]))
}

fn is_settled(quorum: &Quorum) -> anyhow::Result<bool> {
    let (object, status) = (quorum.object()?, quorum.status()?);
    let is_ready = Quorum::condition(&status, "Ready").is_some_and(|ready| ready.0 == "True");
    let is_read = status["observedGeneration"] == object["metadata"]["generation"];
    Ok(is_ready && is_read && status["operation"].is_null())
}

fn directory(status: &Value, pod: &str) -> String {
    let members = status["members"].as_array().unwrap();
    let member = members.iter().find(|member| member["podName"] == pod);
    member.unwrap()["directoryId"].to_string()
}
