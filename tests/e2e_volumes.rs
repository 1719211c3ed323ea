//! Volumes grow under continuous writes, while no pod restarts and the operator dies. The test plays the storage driver: it writes
//! the new capacity into volume and claim, as the resizer of a driver does.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test; its figures are printed"
)]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant, SystemTime};

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, apply, get, kubectl, until};
use serde_json::{Value, json};

#[test]
#[ignore = "needs a Kubernetes: cargo xtask test e2e"]
fn volumes_grow_under_writes_and_no_pod_restarts() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-volumes")?;
    let class = Class::that_grows(namespace.name())?;
    let quorum = Quorum::apply(namespace.name(), "meta", &class.spec("1Gi"))?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    let driver = Driver::start(namespace.name());
    let (pods, leader, set) = (quorum.pod_uids()?, quorum.leader()?, set(&quorum)?);
    let (began, began_ms) = (Instant::now(), now_ms());
    hold(&quorum, true)?;
    quorum.reapply(&class.spec("2Gi"))?;
    dies_without_stateful_set(&operator, &quorum, &load)?;
    quorum.wait_settled()?;
    let took = began.elapsed().as_secs_f64();
    load.wait_more(50)?;
    println!(
        "FIGURE 6 volumes from 1Gi to 2Gi, the operator killed on the way: {took:.1} s, largest gap between two writes: {} ms",
        load.gap_since(began_ms)?.as_millis()
    );
    assert_eq!(sizes(&quorum)?, ["2Gi"; 6]);
    let renewed = self::set(&quorum)?;
    assert_ne!(renewed["metadata"]["uid"], set["metadata"]["uid"]);
    for template in renewed["spec"]["volumeClaimTemplates"].as_array().unwrap() {
        assert_eq!(template["spec"]["resources"]["requests"]["storage"], "2Gi");
    }
    assert_eq!(driver.stop(), 1, "volumes grow one at a time");
    a_class_that_cannot_grow_changes_nothing(&quorum, &class)?;
    assert_eq!(quorum.pod_uids()?, pods, "no pod was made again");
    assert_eq!(quorum.leader()?, leader, "no election");
    quorum.same_state_everywhere()?;
    let report = load.report()?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    load.stop()?;
    namespace.passed();
    Ok(())
}

/// The operator dies when it has deleted the StatefulSet. Writes go on, and the next operator makes the StatefulSet again.
fn dies_without_stateful_set(
    operator: &Operator,
    quorum: &Quorum,
    load: &Load,
) -> anyhow::Result<()> {
    until("the StatefulSet is being deleted", || {
        let is_leaving = !set(quorum)?["metadata"]["deletionTimestamp"].is_null();
        Ok(is_leaving.then_some(()))
    })?;
    operator.kill()?;
    until("Kubernetes has released the pods", || {
        let held = set(quorum)?["metadata"]["finalizers"] == json!(["dmq.io/test"]);
        Ok(held.then_some(()))
    })?;
    let old = set(quorum)?["metadata"]["uid"].clone();
    hold(quorum, false)?;
    let gone = Instant::now();
    until("the StatefulSet is gone", || {
        // The next operator may have made a new one already.
        let is_there = set(quorum).is_ok_and(|set| set["metadata"]["uid"] == old);
        Ok((!is_there).then_some(()))
    })?;
    load.wait_more(50)?;
    until("the StatefulSet is there again", || set(quorum).map(Some))?;
    println!(
        "FIGURE without StatefulSet and operator: {:.1} s",
        gone.elapsed().as_secs_f64()
    );
    operator.wait_available()
}

fn a_class_that_cannot_grow_changes_nothing(quorum: &Quorum, class: &Class) -> anyhow::Result<()> {
    let fixed = json!({"allowVolumeExpansion": false}).to_string();
    kubectl(&["patch", "storageclass", &class.0, "-p", &fixed])?;
    quorum.reapply(&class.spec("3Gi"))?;
    quorum.wait_described(&["ResizeRejected", "set spec.storage.size back to 2Gi"])?;
    assert_eq!(sizes(quorum)?, ["2Gi"; 6]);
    quorum.reapply(&class.spec("2Gi"))?;
    quorum.wait_settled().map(drop)
}

/// A StorageClass like the default one that lets volumes grow. It is deleted when dropped.
struct Class(String);

impl Class {
    fn that_grows(name: &str) -> anyhow::Result<Self> {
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
        // A cluster that is gone needs no clean-up.
        let _ = kubectl(&["delete", "storageclass", &self.0]);
    }
}

/// Grows volumes as a storage driver does.
struct Driver {
    stop: Arc<AtomicBool>,
    /// The highest number of claims that waited at the same time.
    running: JoinHandle<usize>,
}

impl Driver {
    fn start(namespace: &str) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (seen, namespace) = (Arc::clone(&stop), namespace.to_owned());
        let running = std::thread::spawn(move || {
            let mut most = 0;
            while !seen.load(Ordering::Relaxed) {
                // A call that fails is made again.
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

/// Gives every claim what it asks for. Returns how many asked for more.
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

/// Keeps a deleted StatefulSet until the test lets it go.
fn hold(quorum: &Quorum, is_held: bool) -> anyhow::Result<()> {
    let finalizers = if is_held {
        json!(["dmq.io/test"])
    } else {
        Value::Null
    };
    let patch = json!({"metadata": {"finalizers": finalizers}}).to_string();
    let (name, space) = (quorum.name(), quorum.namespace());
    kubectl(&[
        "patch",
        "sts",
        name,
        "--type=merge",
        "-p",
        &patch,
        "-n",
        space,
    ])
    .map(drop)
}

fn set(quorum: &Quorum) -> anyhow::Result<Value> {
    get(&["sts", quorum.name(), "-n", quorum.namespace()])
}

/// The capacities of all claims.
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

fn now_ms() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
