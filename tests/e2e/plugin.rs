//! Tests `kubectl dmq` and `spec.monitoring` on a real cluster. Only the Prometheus Operator's CRDs
//! are installed, not the operator itself.

use std::os::unix::process::CommandExt as _;

use anyhow::Context as _;
use dmq_harness::kube::{Load, Namespace, Operator, Quorum, apply, get, until};
use dmq_harness::local::Process;
use dmq_harness::terminal::{Shell, save_picture, svg};
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 0}";
const SECRET: &str = "t0p-secret";

struct User<'a> {
    shell: Shell,
    ns: &'a str,
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn plugin_inspects_and_manages_quorum() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("shop")?;
    let user = User {
        shell: Shell::new("")?,
        ns: namespace.name(),
    };
    user.rejected("status", "no DmqMetadataCluster")?;
    let quorum = Quorum::apply(user.ns, "meta", SPEC)?;
    quorum.wait_settled()?;
    user.changes_topics(&quorum)?;

    let closed =
        format!("{SPEC}\n  replicas: 1\n  pod: {{env: [{{name: MINE, value: {SECRET}}}]}}");
    let closed = Quorum::apply(user.ns, "closed", &closed)?;
    user.rejected("topics list", "closed,meta")?;
    user.restarts_and_promotes(&quorum)?;
    closed.wait_settled()?;
    assert_eq!(user.dmq("topics list -q closed -o json")?, "[]\n");
    user.uses_tls_inside_pod()?;
    user.gets_report_without_secrets()?;
    user.switches_monitoring_on_and_off(&quorum)?;
    namespace.passed();
    Ok(())
}

impl User<'_> {
    fn changes_topics(&self, quorum: &Quorum) -> anyhow::Result<()> {
        // The load generator provides the fake brokers.
        let load = Load::start(self.ns, "load", "meta-controller")?;
        load.wait_more(1)?;
        assert_eq!(
            self.dmq("topics create orders -r 1")?,
            "topic orders created\n"
        );
        // Fake brokers copy nothing, so this move lasts until its topic is deleted.
        let alter = "exec kubectl-dmq topics alter orders -r 2 --throttle 1MB --timeout 60";
        let mut command = self.shell.command(&format!("{alter} -n {}", self.ns));
        let watcher = Process::start(command.process_group(0), self.shell.dir().join("move"))?;
        prints(&watcher, "1 in progress")?;
        let forwarded = until("a pod is the controller", || Ok(quorum.labelled()?.pop()))?;
        load.stop()?;
        self.keeps_watching_and_pauses(quorum, &forwarded, watcher)?;
        self.opens_web_ui_signed_in()?;
        assert_eq!(self.dmq("topics delete orders")?, "topic orders deleted\n");
        self.rejected("topics get orders", "UNKNOWN_TOPIC")
    }

    /// Follows the link as a browser would, and reads what the page reads.
    fn opens_web_ui_signed_in(&self) -> anyhow::Result<()> {
        let line = format!("exec kubectl-dmq ui --no-browser -n {}", self.ns);
        let mut command = self.shell.command(&line);
        let ui = Process::start(command.process_group(0), self.shell.dir().join("ui"))?;
        prints(&ui, "/sign-in/")?;
        let output = ui.output();
        let link = output.lines().find(|line| line.starts_with("http"));
        let link = link.context("no link")?;
        let (base, _) = link.split_once("/sign-in/").context("no ticket")?;
        let curl = |arguments: &str| self.shell.out(&format!("curl -s {arguments}"));
        let page = curl(link)?;
        let key = page.split('"').nth(1).context("no key")?;
        assert!(curl(base)?.contains("page/main.js"));
        let topics = format!("{base}/api/v1/metadata/topics");
        assert!(curl(&format!("--oauth2-bearer {key} {topics}"))?.contains("orders"));
        assert!(!curl(&topics)?.contains("orders"));
        self.shell.out(&format!("kill -INT -- -{}", ui.id()))?;
        Ok(())
    }

    fn keeps_watching_and_pauses(
        &self,
        quorum: &Quorum,
        pod: &str,
        mut watcher: Process,
    ) -> anyhow::Result<()> {
        let id: u64 = self.dmq("jobs list -o name")?.trim().parse()?;
        self.shell
            .out(&format!("kubectl delete pod {pod} -n {}", self.ns))?;
        until("the pod is back", || {
            Ok(quorum.read_pod(pod, "/quorum").ok())
        })?;
        quorum.wait_settled()?;
        let throttle = format!("jobs throttle {id} 2MB");
        until("the throttle is changed", || Ok(self.dmq(&throttle).ok()))?;
        prints(&watcher, "from 1.00 MB/s to 2.00 MB/s")?;

        // Like Ctrl-C, this also ends `kubectl port-forward`.
        self.shell.out(&format!("kill -INT -- -{}", watcher.id()))?;
        let status = until("the command exits", || watcher.exit_status())?;
        let job: Value = serde_json::from_str(&self.dmq(&format!("jobs get {id} -o json"))?)?;
        let is_paused = status.code() == Some(1) && job["state"] == "PAUSED";
        assert!(is_paused, "{status}: {job}\n{}", watcher.output());
        Ok(())
    }

    fn restarts_and_promotes(&self, quorum: &Quorum) -> anyhow::Result<()> {
        let before = quorum.pod_uids()?;
        self.dmq("restart meta")?;
        until("all pods are restarted", || {
            let now = quorum.pod_uids()?;
            Ok(before
                .iter()
                .all(|(pod, old)| now.get(pod).is_some_and(|new| new != old))
                .then_some(()))
        })?;
        quorum.wait_settled()?;
        let next = if quorum.leader()?.0 == "meta-2" { 1 } else { 2 };
        assert_eq!(
            self.dmq(&format!("promote {next} -q meta -o name"))?,
            format!("meta-{next}\n")
        );
        self.rejected("promote 5 -q meta", "meta-5 is not a voter")?;
        let line = format!("kubectl dmq status meta -n {}", self.ns);
        let screen = until(
            "the status shows the new controller and three disks",
            || {
                // On a busy machine, there may have been another election since the promotion.
                if quorum.leader()?.0 != format!("meta-{next}") {
                    self.dmq(&format!("promote {next} -q meta"))?;
                }
                let screen = self.shell.on_terminal(100, &line)?;
                let parts = [
                    &*format!("Controller:   meta-{next} in term"),
                    "3 of 3 healthy",
                    "LeaderChanged",
                    concat!(env!("CARGO_PKG_VERSION"), "    0 "),
                    // The load generator's brokers have stopped.
                    "fenced; see `kubectl dmq brokers list`",
                ];
                Ok((parts.iter().all(|part| screen.contains(part))
                    && screen.matches("% ").count() == 3)
                    .then_some(screen))
            },
        )?;
        println!("{screen}");
        let logs = self.dmq("logs meta --tail 1")?;
        assert!(
            before
                .keys()
                .all(|pod| logs.contains(&format!("[pod/{pod}/"))),
            "{logs}"
        );
        save_picture(
            "status.svg",
            svg(100, &format!("$ {line}\n{screen}")).as_bytes(),
        )
    }

    /// Runs the documented command for using `dmqctl` over TLS inside a pod.
    fn uses_tls_inside_pod(&self) -> anyhow::Result<()> {
        let ns = self.ns;
        let line = format!(
            "kubectl exec -n {ns} closed-0 -- dmqctl quorum members --url closed:8080 \
             --ca-file /etc/dmq-tls-clients/ca.crt --token-file /etc/dmq-token/token"
        );
        until("the member responds", || {
            Ok(self.shell.out(&line)?.contains('%').then_some(()))
        })
    }

    fn gets_report_without_secrets(&self) -> anyhow::Result<()> {
        let file = self.dmq("report closed")?;
        let (names, all) = (
            self.shell.out(&format!("tar -tzf {file}"))?,
            self.shell.out(&format!("tar -Oxzf {file}"))?,
        );
        assert!(names.contains("/logs/closed-0-dmq-metadata.log"), "{names}");
        for part in [
            "kind: StatefulSet",
            "kind: PersistentVolumeClaim",
            "kind: Event",
            "name: MINE",
            "commitIndex",
            "quorum state changed",
        ] {
            assert!(all.contains(part), "{part}");
        }
        let stored = get(&["secret", "closed-operator-token", "-n", self.ns])?;
        let encoded = stored["data"]["token"].as_str().unwrap();
        let token = self.shell.out(&format!("base64 -d <<< {encoded}"))?;
        for part in [SECRET, encoded, token.trim(), "PRIVATE KEY", "# missing"] {
            assert!(!all.contains(part), "{part}");
        }
        Ok(())
    }

    fn switches_monitoring_on_and_off(&self, quorum: &Quorum) -> anyhow::Result<()> {
        let (ns, kinds) = (
            self.ns,
            "podmonitors.monitoring.coreos.com prometheusrules.monitoring.coreos.com",
        );
        self.shell
            .out(&format!("kubectl delete crd --ignore-not-found {kinds}"))?;
        quorum.reapply(&format!("{SPEC}\n  monitoring: {{}}"))?;
        quorum.wait_described(&["install the Prometheus Operator"])?;
        quorum.wait_settled()?;
        for kind in ["PodMonitor", "PrometheusRule"] {
            apply(ns, &definition(kind))?;
        }
        let objects = |count: usize| {
            until("the monitoring resources match the spec", || {
                let list = self.shell.out(&format!(
                    "kubectl get -n {ns} -o json {}",
                    kinds.replace(' ', ",")
                ));
                let list: Value =
                    serde_json::from_str(&list.unwrap_or_default()).unwrap_or_default();
                Ok(list["items"]
                    .as_array()
                    .filter(|items| items.len() == count)
                    .cloned())
            })
        };
        until("the CRDs are established", || {
            Ok(self
                .shell
                .out(&format!(
                    "kubectl wait --for=condition=Established crd {kinds}"
                ))
                .ok())
        })?;
        quorum.reapply(&format!(
            "{SPEC}\n  monitoring: {{labels: {{release: main}}}}"
        ))?;
        let created = objects(2)?;
        let pod = &quorum.pods()?["meta-0"];
        let selector = created[0]["spec"]["selector"]["matchLabels"]
            .as_object()
            .unwrap();
        assert!(
            selector
                .iter()
                .all(|(label, value)| pod["metadata"]["labels"][label] == *value)
        );
        let mut ports = pod["spec"]["containers"][0]["ports"]
            .as_array()
            .unwrap()
            .iter();
        assert!(
            ports.any(|port| port["name"] == created[0]["spec"]["podMetricsEndpoints"][0]["port"])
        );
        for rule in created[1]["spec"]["groups"][0]["rules"].as_array().unwrap() {
            let query = rule["expr"].as_str().unwrap();
            assert!(
                query.contains(&format!("namespace=\"{ns}\"")) && !query.contains("=~"),
                "{query}"
            );
        }
        until("both resources have the label", || {
            Ok(objects(2)?
                .iter()
                .all(|one| one["metadata"]["labels"]["release"] == "main")
                .then_some(()))
        })?;
        quorum.reapply(SPEC)?;
        objects(0).map(drop)
    }

    fn dmq(&self, words: &str) -> anyhow::Result<String> {
        self.shell
            .out(&format!("kubectl dmq {words} -n {}", self.ns))
    }

    fn rejected(&self, words: &str, why: &str) -> anyhow::Result<()> {
        let output = self
            .shell
            .exits(1, &format!("kubectl dmq {words} -n {}", self.ns))?;
        anyhow::ensure!(output.contains(why), "{output}");
        Ok(())
    }
}

fn prints(process: &Process, part: &str) -> anyhow::Result<()> {
    let probe = || Ok(process.output().contains(part).then_some(()));
    until(&format!("the command prints {part:?}"), probe).with_context(|| process.output())
}

fn definition(kind: &str) -> String {
    let plural = kind.to_lowercase() + "s";
    format!("
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {{name: {plural}.monitoring.coreos.com}}
spec:
  group: monitoring.coreos.com
  names: {{kind: {kind}, plural: {plural}}}
  scope: Namespaced
  versions: [{{name: v1, served: true, storage: true, schema: {{openAPIV3Schema: {{type: object, x-kubernetes-preserve-unknown-fields: true}}}}}}]")
}
