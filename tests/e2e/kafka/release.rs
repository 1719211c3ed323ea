//! An installed `dmq-kafka` chart with TLS and SCRAM, whose resources are called `kafka`.

use std::process::Command;

use anyhow::{Context as _, anyhow, ensure};
use dmq_harness::checkout;
use dmq_harness::kafka::Distribution;
use dmq_harness::kube::{Quorum, chart, get, helm, kstatus, kubectl, until};
use dmq_harness::local::page_blocks;
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::driver::Driver;
use super::pods::wait_ready;
use super::secret;

/// Built by `cargo xtask images --with-kafka`.
pub(super) const OLDEST_IMAGE: &str = "localhost/kafka:oldest";
pub(super) const BROKERS: &str = "--selector=app.kubernetes.io/name=kafka";

/// An installed chart with a client that keeps writing.
pub(super) struct Release {
    pub(super) quorum: Quorum,
    pub(super) shell: Shell,
    driver: Driver,
    runtime: Runtime,
}

/// Moves a command to the nodes' network, where neither Services nor their names work.
pub(super) fn outside(inner: Command) -> Command {
    let Ok(network) = std::env::var("DMQ_TEST_CLUSTER_NETWORK") else {
        return inner;
    };
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={network}"));
    command.arg(inner.get_program()).args(inner.get_args());
    command
}

pub(super) fn node_addresses() -> anyhow::Result<Vec<String>> {
    let internal =
        "--output=jsonpath={.items[*].status.addresses[?(@.type=='InternalIP')].address}";
    Ok(kubectl(&["get", "nodes", internal])?
        .split(' ')
        .map(str::to_owned)
        .collect())
}

/// Writes `tls.crt` and `tls.key`, and `ca.crt` the first time. rustls cannot load the key's type.
pub(super) fn issue_certificate(shell: &Shell, ns: &str, days: u32) -> anyhow::Result<()> {
    let request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve";
    let line = format!(
        "[ -e ca.crt ] || {request}:P-256 -subj /CN=ca -keyout ca.key -out ca.crt -days 365
         {request}:P-521 -subj /CN=kafka -keyout tls.key -out tls.crt -days {days} \
           -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE \
           -addext 'subjectAltName=DNS:kafka.{ns}.svc,DNS:*.kafka-brokers.{ns}.svc,IP:{}'",
        node_addresses()?.join(",IP:")
    );
    shell.out(&line).map(drop)
}

/// Puts the last certificate into the Secret `tls`, with the key in this file.
pub(super) fn store_certificate(shell: &Shell, ns: &str, key: &str) -> anyhow::Result<()> {
    let line = format!(
        "kubectl create secret generic tls --from-file=tls.key={key} --from-file=tls.crt \
         --from-file=ca.crt --dry-run=client -o yaml | kubectl apply -n {ns} -f -"
    );
    shell.out(&line).map(drop)
}

pub(super) fn values() -> Value {
    let small = |memory| json!({"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": memory}});
    json!({
        "image": OLDEST_IMAGE, "resources": small("1Gi"), "quorum": {"pod": {"resources": small("512Mi")}},
        "tls": {"secretName": "tls"}, "scram": {"enabled": true}, "external": {"enabled": true},
    })
}

/// Returns a script that runs the shell block of the chart's guide with this tag.
pub(super) fn guide(tag: &str, ns: &str) -> anyhow::Result<String> {
    block("docs/guides/kafka-chart.md", tag, ns)
}

/// Like [`guide`], for another page.
pub(super) fn block(page: &str, tag: &str, ns: &str) -> anyhow::Result<String> {
    let mut blocks = page_blocks(page)?.into_iter();
    let (_, block) = blocks.find(|it| it.0 == tag).context("no such block")?;
    Ok(format!(
        r#"export HELM_NAMESPACE={ns} NS={ns}; ln -sfn '{}/charts' charts
        kubectl() {{ command kubectl "$1" --namespace={ns} "${{@:2}}"; }}
        {block}"#,
        checkout().display()
    ))
}

impl Release {
    pub(super) fn install(
        ns: &str,
        chart: &str,
        replicas: usize,
        properties: &Value,
    ) -> anyhow::Result<Self> {
        let shell = Shell::new("")?;
        issue_certificate(&shell, ns, 1)?;
        store_certificate(&shell, ns, "tls.key")?;
        let mut values = values();
        values["replicas"] = replicas.into();
        values["properties"] = properties.clone();
        let file = shell.dir().join("values.json");
        std::fs::write(&file, values.to_string())?;
        let values = format!("--values={}", file.display());
        println!(
            "{}",
            helm(&["install", "kafka", chart, "-n", ns, &values, "--timeout=8m"])?
        );
        Self::connect(ns, shell, replicas)
    }

    /// Waits for the brokers, and starts the load as `admin`.
    pub(super) fn connect(ns: &str, shell: Shell, replicas: usize) -> anyhow::Result<Self> {
        let mut release = Self::wait(ns, shell, replicas)?;
        release.log_in()?;
        release.start_load()?;
        Ok(release)
    }

    /// Waits for the brokers.
    pub(super) fn wait(ns: &str, shell: Shell, replicas: usize) -> anyhow::Result<Self> {
        let runtime = Runtime::new()?;
        let java = outside(Distribution::newest()?.java()).into();
        let driver = runtime.block_on(async { Driver::start_with(java, shell.dir()) })?;
        let quorum = Quorum::named(ns, "kafka-meta");
        let release = Self {
            quorum,
            shell,
            driver,
            runtime,
        };
        release.settle(replicas)?;
        Ok(release)
    }

    /// Makes new clients use TLS, and log in as `admin`.
    pub(super) fn log_in(&mut self) -> anyhow::Result<()> {
        let password = secret(&self.quorum, "kafka-passwords", "admin")?;
        let login = format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"admin\" \
             password=\"{password}\";"
        );
        for (key, value) in [
            ("security.protocol", "SASL_SSL"),
            ("sasl.mechanism", "SCRAM-SHA-512"),
            ("sasl.jaas.config", &login),
            ("ssl.truststore.type", "PEM"),
            (
                "ssl.truststore.certificates",
                &secret(&self.quorum, "kafka-meta-broker-tls", "ca.crt")?,
            ),
        ] {
            self.run(&["client-config", key, value])?;
        }
        Ok(())
    }

    /// Makes new clients connect to the three node ports that start at this one.
    pub(super) fn bootstrap(&mut self, first: u16) -> anyhow::Result<()> {
        let address = node_addresses()?.remove(0);
        let servers = [0, 1, 2].map(|id| format!("{address}:{}", first + id));
        self.run(&["connect", &servers.join(",")]).map(drop)
    }

    pub(super) fn start_load(&mut self) -> anyhow::Result<()> {
        self.bootstrap(31090)?;
        self.plugin("topics create load --replica-assignment 0:1:2,1:2:0,2:0:1")?;
        // This must not block any of the restarts.
        self.plugin("topics create single --replica-assignment 2")?;
        // A write fails after Kafka's default time.
        self.run(&["load-start", "load", "delivery.timeout.ms=120000"])?;
        self.run(&["load-progress"]).map(drop)
    }

    pub(super) fn run(&mut self, words: &[&str]) -> anyhow::Result<String> {
        let response = self.runtime.block_on(self.driver.run(words, || Ok(())))?;
        response.map_err(|error| anyhow!("{} failed: {error}", words[0]))
    }

    pub(super) fn plugin(&self, arguments: &str) -> anyhow::Result<String> {
        let ns = self.quorum.namespace();
        self.shell
            .out(&format!("kubectl dmq {arguments} -q kafka-meta -n {ns}"))
    }

    pub(super) fn run_guide(&self, tag: &str) -> anyhow::Result<String> {
        self.shell.out(&guide(tag, self.quorum.namespace())?)
    }

    /// Waits until kstatus gives the quorum this status, and returns its message.
    pub(super) fn wait_kstatus(&self, expected: &str) -> anyhow::Result<String> {
        until(&format!("kstatus is {expected}"), || {
            let found = kstatus(&self.quorum.object()?)?;
            ensure!(found.starts_with(expected), "{found}");
            Ok(Some(found))
        })
    }

    pub(super) fn broker_processes(&self) -> anyhow::Result<Vec<Value>> {
        let container = |pod: &Value| {
            let id = pod.pointer("/status/containerStatuses/0/containerID");
            id.cloned().context("a broker has no container")
        };
        self.pods()?.iter().map(container).collect()
    }

    pub(super) fn upgrade(&self, value: &str) -> anyhow::Result<String> {
        let (chart, ns) = (chart("dmq-kafka"), self.quorum.namespace());
        helm(&[
            "upgrade",
            "kafka",
            &chart,
            "-n",
            ns,
            "--reuse-values",
            "--set",
            value,
        ])
    }

    pub(super) fn pods(&self) -> anyhow::Result<Vec<Value>> {
        let mut list = get(&["pods", "-n", self.quorum.namespace(), BROKERS])?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    pub(super) fn wait_condition(
        &self,
        type_: &str,
        status: &str,
        part: &str,
    ) -> anyhow::Result<()> {
        until(&format!("{type_} is {status}, with `{part}`"), || {
            let all = self.quorum.status()?;
            let found = Quorum::condition(&all, type_);
            ensure!(
                found.is_some_and(|it| it.0 == status && it.2.contains(part)),
                "{found:?}"
            );
            Ok(Some(()))
        })
    }

    /// Waits until all pods are up to date and Ready, and fails if two were ever unready at once.
    pub(super) fn roll(&self) -> anyhow::Result<()> {
        let (ns, mut most) = (self.quorum.namespace(), 0);
        for updated in 1..=3 {
            until(&format!("{updated} pods are updated"), || {
                let set = get(&["statefulset", "kafka", "-n", ns])?;
                let count = |name: &str| set["status"][name].as_u64().unwrap_or(0);
                most = most.max(3 - count("readyReplicas"));
                let is_current =
                    set["status"]["observedGeneration"] == set["metadata"]["generation"];
                Ok((is_current && count("updatedReplicas") >= updated).then_some(()))
            })?;
        }
        ensure!(most <= 1, "{most} brokers were unready at once");
        self.settle(3)
    }

    pub(super) fn settle(&self, replicas: usize) -> anyhow::Result<()> {
        for id in 0..replicas {
            wait_ready(self.quorum.namespace(), &format!("kafka-{id}"))?;
        }
        self.wait_condition("BrokersUpToDate", "True", "")?;
        self.wait_condition("BrokersSafeToStop", "True", "")
    }
}

impl Drop for Release {
    /// Frees the node ports for the next test, which does not wait until the namespace is gone.
    fn drop(&mut self) {
        let _ = kubectl(&["delete", "services", "--all", "-n", self.quorum.namespace()]);
    }
}
