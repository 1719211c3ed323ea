//! Tests volume expansion under load, with an operator crash and no pod restarts. The test stands
//! in for a CSI resizer by writing the new capacity to the PV and PVC.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, apply, get, kubectl, now_ms, until};
use serde_json::{Value, json};

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn volumes_expand_under_load_without_pod_restarts() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-volumes")?;
    let class = Class::expandable(namespace.name())?;
    let quorum = Quorum::apply(namespace.name(), "meta", &class.spec("1Gi"))?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    let driver = Driver::start(namespace.name());
    let (pods, leader, set) = (quorum.pod_uids()?, quorum.leader()?, set(&quorum)?);
    let (started, started_ms) = (Instant::now(), now_ms());
    hold(&quorum, true)?;
    quorum.reapply(&class.spec("2Gi"))?;
    crash_while_statefulset_is_deleted(&operator, &quorum, &load)?;
    quorum.wait_settled()?;
    let took = started.elapsed().as_secs_f64();
    load.wait_more(50)?;
    println!(
        "FIGURE 6 volumes from 1Gi to 2Gi, with an operator crash: {took:.1} s, max write gap: \
         {} ms",
        load.gap_since(started_ms)?.as_millis()
    );
    assert_eq!(sizes(&quorum)?, ["2Gi"; 6]);
    let renewed = self::set(&quorum)?;
    assert_ne!(renewed["metadata"]["uid"], set["metadata"]["uid"]);
    for template in renewed["spec"]["volumeClaimTemplates"].as_array().unwrap() {
        assert_eq!(template["spec"]["resources"]["requests"]["storage"], "2Gi");
    }
    assert_eq!(driver.stop(), 1, "volumes must expand one at a time");
    unexpandable_class_rejects_resize(&quorum, &class)?;
    assert_eq!(quorum.pod_uids()?, pods, "pods must not be recreated");
    assert_eq!(quorum.leader()?, leader, "the leader must not change");
    quorum.same_state_everywhere()?;
    let report = load.report()?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    load.stop()?;
    namespace.passed();
    Ok(())
}

/// Kills the operator after it has deleted the StatefulSet. Writes must continue, and the next
/// operator must recreate the StatefulSet.
fn crash_while_statefulset_is_deleted(
    operator: &Operator,
    quorum: &Quorum,
    load: &Load,
) -> anyhow::Result<()> {
    until("the StatefulSet is being deleted", || {
        let is_leaving = !set(quorum)?["metadata"]["deletionTimestamp"].is_null();
        Ok(is_leaving.then_some(()))
    })?;
    operator.kill()?;
    until("Kubernetes has orphaned the pods", || {
        let held = set(quorum)?["metadata"]["finalizers"] == json!(["dmq.io/test"]);
        Ok(held.then_some(()))
    })?;
    let old = set(quorum)?["metadata"]["uid"].clone();
    hold(quorum, false)?;
    let gone = Instant::now();
    until("the StatefulSet is gone", || {
        // The next operator may already have recreated it.
        let is_there = set(quorum).is_ok_and(|set| set["metadata"]["uid"] == old);
        Ok((!is_there).then_some(()))
    })?;
    load.wait_more(50)?;
    until("the StatefulSet is recreated", || set(quorum).map(Some))?;
    println!(
        "FIGURE without StatefulSet and operator: {:.1} s",
        gone.elapsed().as_secs_f64()
    );
    operator.wait_available()
}

fn unexpandable_class_rejects_resize(quorum: &Quorum, class: &Class) -> anyhow::Result<()> {
    let fixed = json!({"allowVolumeExpansion": false}).to_string();
    kubectl(&["patch", "storageclass", &class.0, "-p", &fixed])?;
    quorum.reapply(&class.spec("3Gi"))?;
    quorum.wait_described(&["ResizeRejected", "set spec.storage.size back to 2Gi"])?;
    assert_eq!(sizes(quorum)?, ["2Gi"; 6]);
    quorum.reapply(&class.spec("2Gi"))?;
    quorum.wait_settled().map(drop)
}

/// A copy of the default StorageClass that allows volume expansion. It is deleted on drop.
pub(crate) struct Class(String);

impl Class {
    pub(crate) fn expandable(name: &str) -> anyhow::Result<Self> {
        let all = get(&["storageclass"])?;
        let mut classes = all["items"].as_array().into_iter().flatten();
        let is_default = |class: &&Value| {
            class["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"]
                == "true"
        };
        let mut class = classes.find(is_default).unwrap().clone();
        class["metadata"] = json!({"name": name});
        class["allowVolumeExpansion"] = json!(true);
        apply("default", &class.to_string())?;
        Ok(Self(name.to_owned()))
    }

    fn spec(&self, size: &str) -> String {
        let (volume, policy) = (
            format!("size: {size}, storageClassName: {}", self.0),
            "retentionPolicy: {whenDeleted: Delete}",
        );
        format!("  store: {{sqlite: {{storage: {{{volume}}}}}}}\n  storage: {{{volume}, {policy}}}")
    }
}

impl Drop for Class {
    fn drop(&mut self) {
        // Ignore errors, since the cluster may already be gone.
        let _ = kubectl(&["delete", "storageclass", &self.0]);
    }
}

/// A fake storage driver that expands volumes.
struct Driver {
    stop: Arc<AtomicBool>,
    /// Returns the maximum number of PVCs that were waiting for expansion at once.
    running: JoinHandle<usize>,
}

impl Driver {
    fn start(namespace: &str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (seen, namespace) = (Arc::clone(&stop), namespace.to_owned());
        let running = std::thread::spawn(move || {
            let mut most = 0;
            while !seen.load(Ordering::Relaxed) {
                // Failures are retried on the next iteration.
                most = most.max(grow(&namespace).unwrap_or_default());
                sleep(Duration::from_millis(100));
            }
            most
        });
        Self { stop, running }
    }

    fn stop(self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        self.running.join().unwrap()
    }
}

/// Expands each PVC to its requested size and returns how many needed it.
fn grow(namespace: &str) -> anyhow::Result<usize> {
    let claims = get(&["pvc", "-n", namespace])?;
    let claims = claims["items"].as_array().into_iter().flatten();
    let mut grown = 0;
    for claim in claims {
        let size = &claim["spec"]["resources"]["requests"]["storage"];
        if *size == claim["status"]["capacity"]["storage"] || claim["status"]["phase"] != "Bound" {
            continue;
        }
        grown += 1;
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (name, volume) = (
            text(&claim["metadata"]["name"]),
            text(&claim["spec"]["volumeName"]),
        );
        let spec = json!({"spec": {"capacity": {"storage": size}}}).to_string();
        kubectl(&["patch", "pv", &volume, "-p", &spec])?;
        let status = json!({"status": {"capacity": {"storage": size}}}).to_string();
        let patch = ["patch", "pvc", &name, "--subresource=status", "-p", &status];
        kubectl(&[&patch[..], &["-n", namespace]].concat())?;
    }
    Ok(grown)
}

/// Adds or removes a finalizer that blocks deletion of the StatefulSet.
fn hold(quorum: &Quorum, is_held: bool) -> anyhow::Result<()> {
    let finalizers = if is_held {
        json!(["dmq.io/test"])
    } else {
        Value::Null
    };
    let patch = json!({"metadata": {"finalizers": finalizers}}).to_string();
    let (name, ns) = (quorum.name(), quorum.namespace());
    kubectl(&["patch", "sts", name, "--type=merge", "-p", &patch, "-n", ns]).map(drop)
}

fn set(quorum: &Quorum) -> anyhow::Result<Value> {
    get(&["sts", quorum.name(), "-n", quorum.namespace()])
}

/// Returns the capacities of all PVCs.
fn sizes(quorum: &Quorum) -> anyhow::Result<Vec<String>> {
    let claims = get(&["pvc", "-n", quorum.namespace()])?;
    let claims = claims["items"].as_array().into_iter().flatten();
    let capacity = |claim: &Value| {
        claim["status"]["capacity"]["storage"]
            .as_str()
            .map(str::to_owned)
    };
    Ok(claims.filter_map(capacity).collect())
}
