//! Tests PostgreSQL as a sidecar and as an external server. The projection must be queryable, but
//! writes must not depend on it.

use std::time::Instant;

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, apply, get, helm, kubectl, until};

const SIDECAR: &str =
    "  store: {postgres: {sidecar: {image: 'docker.io/library/postgres:15', storage: {size: 1Gi}}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn sidecar_database_is_updated_and_its_failure_is_tolerated() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-sidecar")?;
    let started = Instant::now();
    let quorum = Quorum::apply(namespace.name(), "meta", SIDECAR)?;
    quorum.wait_for("Ready")?;
    println!(
        "FIGURE apply to Ready, PostgreSQL: {:.1} s (goal 15)",
        started.elapsed().as_secs_f64()
    );
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    for pod in ["meta-0", "meta-1", "meta-2"] {
        until("the topic is in the pod's database", || {
            Ok((topics(&quorum, pod)?.contains("load")).then_some(()))
        })?;
    }
    killed_server_is_restarted(&quorum, &load)?;
    broken_database_does_not_block_writes(&quorum, &load)?;
    let report = load.report()?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    namespace.passed();
    Ok(())
}

/// The test stands in for the platform by setting the IDs that it would assign: a UID above one
/// billion that is also the `fsGroup`, and no primary group.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn operator_members_and_task_pods_run_under_a_random_uid() -> anyhow::Result<()> {
    let uid = 1_000_000_000 + std::process::id();
    let values = format!("openshift=true,podSecurityContext.runAsUser={uid}");
    let _operator = Operator::install_with(&["--set", &values])?;
    helm(&["test", Operator::RELEASE, "-n", Operator::NAMESPACE])?;
    let namespace = Namespace::new("e2e-any-user")?;
    let ns = namespace.name();
    let spec = format!(
        "{SIDECAR}
  replicas: 1
  backup: {{destination: {{claim: {{name: backups}}}}}}
  pod: {{securityContext: {{runAsUser: {uid}, fsGroup: {uid}}}}}"
    );
    let quorum = Quorum::apply(ns, "meta", &spec)?;
    quorum.wait_settled()?;
    let load = Load::start(ns, "load", "meta-controller")?;
    load.wait_more(10)?;
    load.stop()?;
    apply(ns, BACKUP)?;
    until("the backup is complete", || {
        let status = &get(&["dmqmb", "now", "-n", ns])?["status"];
        Ok((status["phase"] == "Completed").then_some(()))
    })?;
    let from = "bootstrap: {restoreFrom: {backup: {name: now}}}";
    let copy = Quorum::apply(ns, "copy", &format!("{spec}\n  {from}"))?;
    copy.wait_settled()?;
    until("the restored topic is in the database", || {
        Ok(topics(&copy, "copy-0")?.contains("load").then_some(()))
    })?;
    let user = kubectl(&[
        "exec", "copy-0", "-n", ns, "-c", "postgres", "--", "id", "-u",
    ])?;
    assert_eq!(user.trim(), uid.to_string());
    namespace.passed();
    Ok(())
}

const BACKUP: &str = "apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: dmq.io/v1alpha1
kind: DmqMetadataBackup
metadata: {name: now}
spec: {clusterName: meta}
";

/// Lists the topics in a pod's database.
fn topics(quorum: &Quorum, pod: &str) -> anyhow::Result<String> {
    sql(quorum, pod, "SELECT name FROM topics")
}

fn sql(quorum: &Quorum, pod: &str, query: &str) -> anyhow::Result<String> {
    kubectl(&[
        "exec",
        pod,
        "-n",
        quorum.namespace(),
        "-c",
        "postgres",
        "--",
        "psql",
        "-U",
        "postgres",
        "-d",
        "dmq",
        "-Atc",
        query,
    ])
}

/// After the server process is killed, the projection catches up without a container restart and
/// the pod stays Ready.
fn killed_server_is_restarted(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let pod = quorum.leader()?.0;
    let restarts = |pod: &str| -> anyhow::Result<String> {
        let pod = get(&["pod", pod, "-n", quorum.namespace()])?;
        Ok(pod["status"]["initContainerStatuses"].to_string()
            + &pod["status"]["containerStatuses"].to_string())
    };
    let before = restarts(&pod)?;
    let started = sql(quorum, &pod, "SELECT pg_postmaster_start_time()")?;
    let kill = "kill -9 $(head -1 \"$(ls -d /var/lib/dmq/data/pgdata-*)/postmaster.pid\")";
    kubectl(&[
        "exec",
        &pod,
        "-n",
        quorum.namespace(),
        "-c",
        "postgres",
        "--",
        "sh",
        "-c",
        kill,
    ])?;
    until("PostgreSQL has restarted", || {
        Ok((sql(quorum, &pod, "SELECT pg_postmaster_start_time()")? != started).then_some(()))
    })?;
    load.wait_more(100)?;
    until("the projection has caught up", || {
        let view = quorum.read_pod(&pod, "/quorum")?;
        Ok((view["projection"]["healthy"] == true
            && view["projection"]["lag"].as_u64() < Some(100))
        .then_some(()))
    })?;
    assert_eq!(restarts(&pod)?, before, "containers must not restart");
    Ok(())
}

/// If PostgreSQL rejects its data directory, the node reports the failure but keeps voting, leading
/// and accepting writes.
fn broken_database_does_not_block_writes(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let pod = quorum.leader()?.0;
    let spoil = "d=$(ls -d /var/lib/dmq/data/pgdata-*); echo 99 > $d/PG_VERSION; kill -9 $(head -1 $d/postmaster.pid)";
    kubectl(&[
        "exec",
        &pod,
        "-n",
        quorum.namespace(),
        "-c",
        "postgres",
        "--",
        "sh",
        "-c",
        spoil,
    ])?;
    let reported = format!("The database of {pod} is not writable: ");
    quorum.wait_status("the database failure is reported", |status| {
        Quorum::condition(status, "ProjectionHealthy")
            .is_some_and(|c| c.0 == "False" && c.2.contains(&reported))
    })?;
    load.wait_more(100)?;
    kubectl(&["delete", "pod", &pod, "-n", quorum.namespace()])?;
    let status = quorum.wait_status("the node is Ready without its database", |status| {
        status["readyReplicas"] == 3
            && Quorum::condition(status, "Ready").is_some_and(|c| c.0 == "True")
            && Quorum::condition(status, "ProjectionHealthy").is_some_and(|c| c.0 == "False")
    })?;
    assert_eq!(status["healthyVoters"], 3, "{status:#}");
    load.wait_more(100)?;
    Ok(())
}

const SERVER: &str = "apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {username: dmq, password: 'p@ss w0rd/%'}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: v1
kind: Pod
metadata: {name: db, labels: {app: db}}
spec:
  securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
  containers:
  - name: db
    image: docker.io/library/postgres:15
    imagePullPolicy: IfNotPresent
    env:
    - {name: POSTGRES_USER, value: dmq}
    - {name: POSTGRES_PASSWORD, value: 'p@ss w0rd/%'}
    - {name: PGDATA, value: /var/lib/postgresql/data/pg}
    readinessProbe: {exec: {command: [psql, -h, 127.0.0.1, -U, dmq, -c, 'SELECT 1']}, periodSeconds: 1}
    volumeMounts:
    - {name: data, mountPath: /var/lib/postgresql/data}
    - {name: run, mountPath: /var/run/postgresql}
  volumes:
  - {name: data, emptyDir: {}}
  - {name: run, emptyDir: {}}
";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn external_server_has_one_database_per_member() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-external")?;
    let spec = "  store: {postgres: {external: {host: db, sslMode: disable, credentialsSecretRef: {name: db}, databaseTemplate: 'meta_{id}'}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}";
    let quorum = Quorum::apply(namespace.name(), "meta", spec)?;
    quorum.wait_described(&["credentialsSecretRef", "db"])?;
    apply(namespace.name(), SERVER)?;
    quorum.wait_for("Ready")?;
    kubectl(&[
        "wait",
        "pod/db",
        "-n",
        namespace.name(),
        "--for=condition=Ready",
        "--timeout=240s",
    ])?;
    let psql = |database: &str, query: &str| {
        kubectl(&[
            "exec",
            "db",
            "-n",
            namespace.name(),
            "--",
            "psql",
            "-h",
            "127.0.0.1",
            "-U",
            "dmq",
            "-d",
            database,
            "-Atc",
            query,
        ])
    };
    until("the server responds", || psql("dmq", "SELECT 1").map(Some))?;
    for id in 1..=3 {
        // A node whose role has permission may have just created the database itself.
        if let Err(error) = psql("dmq", &format!("CREATE DATABASE meta_{id}")) {
            anyhow::ensure!(format!("{error:#}").contains("already exists"), "{error:#}");
        }
    }
    let _load = Load::start(namespace.name(), "load", "meta-controller")?;
    for id in 1..=3 {
        until("the topic is in each database", || {
            Ok(psql(&format!("meta_{id}"), "SELECT name FROM topics")?
                .contains("load")
                .then_some(()))
        })?;
    }
    quorum.wait_status("the projections are healthy", |status| {
        Quorum::condition(status, "ProjectionHealthy").is_some_and(|c| c.0 == "True")
    })?;
    namespace.passed();
    Ok(())
}
