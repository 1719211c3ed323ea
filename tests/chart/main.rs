//! Renders the Helm charts without a cluster and checks the golden files, the values schema, the
//! CRDs, RBAC and `manifests/install.yaml`. Requires `helm` on `PATH`. `cargo xtask fix`
//! regenerates the files in `tests/golden/chart`.
#![allow(clippy::unwrap_used, reason = "test code")]

mod kafka;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use dmq_crd::{DmqMetadataBackup, DmqMetadataCluster};
use dmq_harness::checkout;
use dmq_harness::kube::chart;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Runs `helm` and returns its stdout, or its stderr on failure.
fn helm(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new("helm").args(arguments).output().unwrap();
    if output.status.success() {
        return Ok(String::from_utf8(output.stdout).unwrap());
    }
    Err(String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Renders the operator chart for the `dmq-system` namespace.
fn rendered(values: &[&str]) -> Result<String, String> {
    let chart = chart("dmq-operator");
    let base = [
        "template",
        "dmq-operator",
        &chart,
        "--namespace",
        "dmq-system",
    ];
    // Without a cluster, Helm assumes an old Kubernetes version.
    helm(&[&base[..], &["--kube-version", "1.29.0"], values].concat())
}

/// Parses multi-document YAML into resources keyed by kind and name.
fn objects(text: &str) -> BTreeMap<(String, String), Value> {
    let documents = text
        .split("\n---")
        .map(|document| document.trim_start_matches("---"));
    let values = documents.map(|document| serde_yaml::from_str::<Value>(document).unwrap());
    let objects = values.filter(Value::is_object).map(|object| {
        let kind = object["kind"].as_str().unwrap().to_owned();
        let metadata = &object["metadata"];
        let namespace = metadata["namespace"].as_str().unwrap_or_default();
        let name = format!("{namespace}/{}", metadata["name"].as_str().unwrap());
        ((kind, name), object)
    });
    objects.collect()
}

/// Compares the rendered chart with a golden file.
fn golden(name: &str, values: &[&str]) {
    let text = rendered(&[values, &["--set", "crds.install=false"]].concat()).unwrap();
    // Helm 4 ends each template with a blank line, and Helm 3 does not.
    let text = text.trim_end().replace("\n\n---\n", "\n---\n") + "\n";
    dmq_golden::check_file(format!("tests/golden/chart/{name}.yaml"), &text);
    // The output must also be valid YAML.
    assert!(!objects(&text).is_empty());
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn output_for_default_values_is_up_to_date() {
    golden("default", &[]);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn output_for_ha_values_is_up_to_date() {
    let values = checkout().join("charts/dmq-operator/values-ha.yaml");
    golden("ha", &["--values", values.to_str().unwrap()]);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn output_for_namespaced_values_is_up_to_date() {
    golden(
        "namespaced",
        &["--set", "watchNamespaces={orders,payments}"],
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn output_for_full_values_is_up_to_date() {
    let values = checkout().join("tests/golden/chart/everything.values.yaml");
    golden("everything", &["--values", values.to_str().unwrap()]);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn charts_pass_strict_lint() {
    let high = checkout().join("charts/dmq-operator/values-ha.yaml");
    for arguments in [
        &["lint", "--strict", &chart("dmq-operator")][..],
        &[
            "lint",
            "--strict",
            &chart("dmq-operator"),
            "--values",
            high.to_str().unwrap(),
        ],
        &["lint", "--strict", &chart("dmq-operator-crds")],
        &["lint", "--strict", &chart("dmq-kafka")],
    ] {
        helm(arguments).unwrap();
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn crds_are_installed_by_default_and_kept_on_uninstall() {
    let definitions = |values: &[&str]| -> Vec<Value> {
        let all = objects(&rendered(values).unwrap()).into_iter();
        let of_kind = all.filter(|((kind, _), _)| kind == "CustomResourceDefinition");
        of_kind.map(|(_, object)| object).collect()
    };
    let names = [
        "dmqmetadatabackups",
        "dmqmetadataclusters",
        "dmqtopics",
        "dmqusers",
    ];
    let by_default = definitions(&[]);
    assert_eq!(by_default.len(), names.len());
    for (mut definition, name) in by_default.into_iter().zip(names) {
        let kept = definition["metadata"]
            .as_object_mut()
            .unwrap()
            .remove("annotations");
        assert_eq!(kept, Some(json!({"helm.sh/resource-policy": "keep"})));
        let source = checkout().join(format!("manifests/crds/{name}.yaml"));
        let source: Value = serde_yaml::from_str(&fs::read_to_string(source).unwrap()).unwrap();
        // Avoid `assert_eq`, which would print both CRDs in full.
        assert!(definition == source, "run `cargo xtask charts --write`");
    }

    for definition in definitions(&["--set", "dmq-operator-crds.keep=false"]) {
        assert_eq!(definition["metadata"].get("annotations"), None);
    }
    assert!(definitions(&["--set", "crds.install=false"]).is_empty());
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn standalone_crd_chart_matches_subchart() {
    let alone = helm(&[
        "template",
        "x",
        &chart("dmq-operator-crds"),
        "--kube-version",
        "1.29.0",
    ])
    .unwrap();
    let inside = rendered(&["--show-only", "charts/dmq-operator-crds/templates/*.yaml"]).unwrap();
    assert_eq!(objects(&alone), objects(&inside));
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn packaged_chart_renders_like_source_directory() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().to_str().unwrap();
    helm(&["package", &chart("dmq-operator"), "--destination", target]).unwrap();
    let package = dir.path().join(format!("dmq-operator-{VERSION}.tgz"));
    let arguments = ["template", "dmq-operator", package.to_str().unwrap()];
    let more = ["--namespace", "dmq-system", "--kube-version", "1.29.0"];
    let from_package = helm(&[&arguments[..], &more].concat()).unwrap();
    assert_eq!(objects(&from_package), objects(&rendered(&[]).unwrap()));
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn invalid_value_is_rejected_with_its_name() {
    let cases = [
        ("replicas=3", "additional properties 'replicas' not allowed"),
        (
            "replicaCount=two",
            "at '/replicaCount': got string, want integer",
        ),
        (
            "replicaCount=9",
            "at '/replicaCount': maximum: got 9, want 5",
        ),
        ("image.pullPolicy=Sometimes", "at '/image/pullPolicy'"),
        ("image.digest=sha256:abc", "at '/image/digest'"),
        (
            "defaults.nodeRepository=a/b:1",
            "at '/defaults/nodeRepository'",
        ),
        (
            "defaults.postgresImage=postgres",
            "at '/defaults/postgresImage'",
        ),
        (
            "watchNamespaces={A_B}",
            "at '/watchNamespaces/0': 'A_B' does not match pattern",
        ),
        (
            "leaderElection.leaseSeconds=1",
            "at '/leaderElection/leaseSeconds': minimum: got 1, want 5",
        ),
        ("log.format=xml", "at '/log/format'"),
        (
            "objectStores.httpsProxy=socks5://proxy",
            "at '/objectStores/httpsProxy'",
        ),
        (
            "crds.instal=true",
            "additional properties 'instal' not allowed",
        ),
        (
            "dmq-operator-crds.kep=true",
            "additional properties 'kep' not allowed",
        ),
        (
            "serviceAccount.create=false",
            "serviceAccount.name must be set when serviceAccount.create is false",
        ),
    ];
    for (value, message) in cases {
        let rejected = rendered(&["--set", value]).expect_err(value);
        assert!(rejected.contains(message), "{value}: {rejected}");
    }
}

fn deployment(values: &[&str]) -> Value {
    let all = objects(&rendered(values).unwrap());
    let key = (
        "Deployment".to_owned(),
        "dmq-system/dmq-operator".to_owned(),
    );
    all[&key].clone()
}

/// Whether the chart renders a PodDisruptionBudget.
fn has_budget(values: &[&str]) -> bool {
    let all = objects(&rendered(values).unwrap());
    all.keys().any(|(kind, _)| kind == "PodDisruptionBudget")
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn replicas_default_to_two_on_separate_nodes_and_can_be_one() {
    let by_default = deployment(&[]);
    assert_eq!(by_default["spec"]["replicas"], 2);
    assert!(has_budget(&[]));
    let pod = &by_default["spec"]["template"]["spec"];
    let spread = &pod["topologySpreadConstraints"][0];
    assert_eq!(spread["topologyKey"], "kubernetes.io/hostname");
    assert_eq!(spread["whenUnsatisfiable"], "DoNotSchedule");
    // Values written for a single replica, the default in earlier releases, must still work.
    for one in ["replicaCount=1", "leaderElection.enabled=false"] {
        assert_eq!(deployment(&["--set", one])["spec"]["replicas"], 1, "{one}");
        assert!(
            !has_budget(&["--set", one]),
            "{one}: a PDB would block every drain"
        );
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn pod_tolerates_failed_node_for_30_seconds() {
    let seconds = |values: &[&str], taint: &str| -> Vec<Option<i64>> {
        let deployment = deployment(values);
        let all = &deployment["spec"]["template"]["spec"]["tolerations"];
        let same = |toleration: &&Value| toleration["key"] == taint;
        let of_taint = all.as_array().unwrap().iter().filter(same);
        of_taint
            .map(|one| one["tolerationSeconds"].as_i64())
            .collect()
    };
    let (gone, not_ready) = (
        "node.kubernetes.io/unreachable",
        "node.kubernetes.io/not-ready",
    );
    let other = "tolerations[0].key=gpu,tolerations[0].operator=Exists";
    for values in [&[][..], &["--set", other]] {
        assert_eq!(seconds(values, gone), [Some(30)], "{values:?}");
        assert_eq!(seconds(values, not_ready), [Some(30)], "{values:?}");
    }
    let own = format!("tolerations[0].key={gone},tolerations[0].tolerationSeconds=5");
    assert_eq!(seconds(&["--set", &own], gone), [Some(5)]);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn lease_is_left_out_only_on_request() {
    for (value, expected) in [("true", true), ("null", true), ("false", false)] {
        let value = format!("leaderElection.createLease={value}");
        let all = objects(&rendered(&["--set", &value]).unwrap());
        let has_lease = all.keys().any(|(kind, _)| kind == "Lease");
        assert_eq!(has_lease, expected, "{value}");
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn network_policy_opens_extra_ports() {
    let all = objects(&rendered(&["--set", "networkPolicy.extraPorts={4143}"]).unwrap());
    let policy = all.values().find(|it| it["kind"] == "NetworkPolicy");
    assert_eq!(
        policy.unwrap()["spec"]["ingress"][0]["ports"],
        json!([{"port": "health", "protocol": "TCP"}, {"port": 4143, "protocol": "TCP"}])
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn old_kubernetes_version_is_rejected() {
    let chart = chart("dmq-operator");
    let rejected = helm(&["template", "x", &chart, "--kube-version", "1.28.3"]).unwrap_err();
    assert!(
        rejected.contains("chart requires kubeVersion: >=1.29.0-0"),
        "{rejected}"
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn install_yaml_matches_chart() {
    let text = fs::read_to_string(checkout().join("manifests/install.yaml")).unwrap();
    let mut manifest = objects(&text);
    let namespace = ("Namespace".to_owned(), "/dmq-system".to_owned());
    let namespace = manifest.remove(&namespace).expect("missing Namespace");
    assert_eq!(
        namespace["metadata"]["labels"]["pod-security.kubernetes.io/enforce"],
        "restricted"
    );
    let mut chart = objects(&rendered(&["--skip-tests"]).unwrap());
    for object in chart.values_mut() {
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.remove("annotations");
        if let Some(labels) = metadata.get_mut("labels").and_then(Value::as_object_mut) {
            labels.remove("helm.sh/chart");
            labels.remove("app.kubernetes.io/managed-by");
        }
    }
    let names = |objects: &BTreeMap<(String, String), Value>| -> Vec<_> {
        objects.keys().cloned().collect()
    };
    assert_eq!(names(&manifest), names(&chart));
    for (name, object) in &manifest {
        assert!(
            object == &chart[name],
            "{name:?} differs; run `cargo xtask charts --write`"
        );
    }
}

/// An older API server would reject the whole chart if it included the policy.
#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn deletion_policy_is_rendered_only_if_api_is_available() {
    let kind = "ValidatingAdmissionPolicy";
    let has_policy = |values: &[&str]| {
        let all = objects(&rendered(values).unwrap());
        all.keys()
            .filter(|(found, _)| found.starts_with(kind))
            .count()
    };
    assert_eq!(has_policy(&[]), 0);
    let known = format!("admissionregistration.k8s.io/v1/{kind}");
    assert_eq!(
        has_policy(&["--api-versions", &known]),
        2,
        "expected a policy and its binding"
    );
}

/// Flattens roles into a set of `group/resource: verb` strings.
fn permissions<'a>(roles: impl Iterator<Item = &'a Value>) -> BTreeSet<String> {
    let texts = |list: &Value| -> Vec<String> {
        let items = list.as_array().into_iter().flatten();
        items
            .map(|item| item.as_str().unwrap().to_owned())
            .collect()
    };
    let mut all = BTreeSet::new();
    for rule in roles.flat_map(|role| role["rules"].as_array().unwrap()) {
        for group in texts(&rule["apiGroups"]) {
            for resource in texts(&rule["resources"]) {
                for verb in texts(&rule["verbs"]) {
                    all.insert(format!("{group}/{resource}: {verb}"));
                }
            }
        }
    }
    all
}

/// Returns the exact permissions that the operator needs in a watched namespace.
fn namespaced_permissions() -> BTreeSet<String> {
    let owned = "get list watch create patch";
    let can_be_switched_off = "get list watch create patch delete";
    let needed = [
        ("dmq.io/dmqmetadataclusters", "get list watch patch"),
        ("dmq.io/dmqmetadataclusters/status", "get patch"),
        ("dmq.io/dmqmetadataclusters/finalizers", "update"),
        (
            "dmq.io/dmqmetadatabackups",
            "get list watch create patch delete",
        ),
        ("dmq.io/dmqmetadatabackups/status", "patch"),
        ("dmq.io/dmqtopics", "get list watch patch"),
        ("dmq.io/dmqtopics/status", "patch"),
        ("dmq.io/dmqusers", "get list watch patch"),
        ("dmq.io/dmqusers/status", "patch"),
        ("/pods", "get list watch create patch delete"),
        ("/pods/status", "patch"),
        ("/pods/eviction", "create"),
        ("/configmaps", can_be_switched_off),
        ("/services", owned),
        ("/serviceaccounts", owned),
        ("/persistentvolumeclaims", "list watch create patch delete"),
        ("/secrets", "get list watch create update"),
        ("cert-manager.io/certificates", "list create patch"),
        ("cert-manager.io/certificates/status", "patch"),
        (
            "monitoring.coreos.com/podmonitors",
            "get create patch delete",
        ),
        (
            "monitoring.coreos.com/prometheusrules",
            "get create patch delete",
        ),
        ("apps/statefulsets", can_be_switched_off),
        ("policy/poddisruptionbudgets", can_be_switched_off),
        ("networking.k8s.io/networkpolicies", can_be_switched_off),
        ("events.k8s.io/events", "list create patch"),
    ];
    let verbs = needed.iter().flat_map(|(resource, verbs)| {
        verbs
            .split(' ')
            .map(move |verb| format!("{resource}: {verb}"))
    });
    verbs.collect()
}

/// Returns the permissions that the operator needs outside the watched namespaces.
fn cluster_permissions() -> BTreeSet<String> {
    let needed = [
        "coordination.k8s.io/leases: get",
        "storage.k8s.io/storageclasses: get",
        "/persistentvolumes: get",
        "/nodes: get",
        "/nodes: list",
        "/nodes: watch",
    ];
    needed.map(str::to_owned).into()
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn rbac_grants_exactly_the_required_permissions() {
    let everywhere = objects(&rendered(&[]).unwrap());
    let role = |all: &BTreeMap<(String, String), Value>, kind: &str, name: &str| {
        all[&(kind.to_owned(), name.to_owned())].clone()
    };
    let cluster_role = role(&everywhere, "ClusterRole", "/dmq-system-dmq-operator");
    let mut needed = namespaced_permissions();
    needed.extend(cluster_permissions());
    assert_eq!(permissions([cluster_role].iter()), needed);

    let lease = role(&everywhere, "Role", "dmq-system/dmq-operator-lease");
    let verbs = ["create", "get", "list", "patch", "update", "watch"];
    let expected = verbs.map(|verb| format!("coordination.k8s.io/leases: {verb}"));
    assert_eq!(permissions([lease.clone()].iter()), expected.into());
    assert_eq!(lease["rules"][1]["resourceNames"], json!(["dmq-operator"]));

    let some = objects(&rendered(&["--set", "watchNamespaces={orders,payments}"]).unwrap());
    let cluster_role = role(&some, "ClusterRole", "/dmq-system-dmq-operator");
    assert_eq!(permissions([cluster_role].iter()), cluster_permissions());
    for namespace in ["orders", "payments"] {
        let role = role(&some, "Role", &format!("{namespace}/dmq-operator"));
        assert_eq!(permissions([role].iter()), namespaced_permissions());
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn cluster_scoped_names_are_unique_per_release_namespace() {
    let cluster_wide = |namespace: &str| -> BTreeSet<String> {
        let all = objects(&rendered(&["--namespace", namespace]).unwrap());
        let keys = all
            .into_keys()
            .filter(|(kind, _)| kind.starts_with("ClusterRole"));
        keys.map(|(kind, name)| kind + &name).collect()
    };
    // Both namespace names are substrings of the release name.
    let (one, other) = (cluster_wide("dmq"), cluster_wide("operator"));
    assert!(!one.is_empty());
    assert!(one.is_disjoint(&other), "{one:?} {other:?}");
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn all_pods_run_unprivileged() {
    let all = objects(&rendered(&[]).unwrap());
    let mut seen = 0;
    for ((kind, name), object) in &all {
        let pod = match kind.as_str() {
            "Deployment" => &object["spec"]["template"]["spec"],
            "Pod" => &object["spec"],
            _ => continue,
        };
        seen += 1;
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true, "{name}");
        assert_eq!(pod["securityContext"]["runAsUser"], 65532, "{name}");
        assert_eq!(
            pod["securityContext"]["seccompProfile"]["type"],
            "RuntimeDefault"
        );
        let context = &pod["containers"][0]["securityContext"];
        assert_eq!(context["readOnlyRootFilesystem"], true, "{name}");
        assert_eq!(context["allowPrivilegeEscalation"], false, "{name}");
        assert_eq!(context["capabilities"]["drop"], json!(["ALL"]), "{name}");
    }
    assert_eq!(seen, 2, "expected the operator pod and the Helm test pod");
}

/// Returns the pod and container security contexts of the operator pod and the Helm test pod.
fn security_contexts(values: &str) -> Vec<[Value; 2]> {
    let all = objects(&rendered(&["--set", values]).unwrap());
    let specs = all.values().map(|object| &object["spec"]);
    let pods = specs.flat_map(|spec| [spec, &spec["template"]["spec"]]);
    let pods = pods.filter(|pod| pod["containers"].is_array());
    pods.map(|pod| [pod, &pod["containers"][0]].map(|it| it["securityContext"].clone()))
        .collect()
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn security_contexts_are_overridden_field_by_field() {
    let values = "podSecurityContext.runAsUser=7,securityContext.readOnlyRootFilesystem=false";
    let expected = [
        json!({"runAsUser": 7, "runAsGroup": 65532, "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}),
        json!({"readOnlyRootFilesystem": false, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}),
    ];
    assert_eq!(security_contexts(values), [expected.clone(), expected]);
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn openshift_value_omits_user_ids_and_allows_owner_changes() {
    let contexts = security_contexts("openshift=true");
    assert_eq!(contexts.len(), 2);
    for [pod, _] in contexts {
        let expected = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
        assert_eq!(pod, expected);
    }
    let text = rendered(&["--set", "openshift=true"]).unwrap();
    assert!(text.contains("- --omit-user-ids=true"));
    let all = objects(&text);
    let granted = permissions(all.values().filter(|it| it["kind"] == "ClusterRole"));
    for resource in ["/secrets", "/services", "/serviceaccounts"] {
        assert!(granted.contains(&format!("{resource}: delete")));
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn chart_versions_match_workspace_version() {
    for name in ["dmq-operator", "dmq-operator-crds", "dmq-kafka"] {
        let path = Path::new(&chart(name)).join("Chart.yaml");
        let chart: Value = serde_yaml::from_str(&fs::read_to_string(path).unwrap()).unwrap();
        assert_eq!(
            (&chart["version"], &chart["appVersion"]),
            (&json!(VERSION), &json!(VERSION))
        );
        for dependency in chart["dependencies"].as_array().into_iter().flatten() {
            assert_eq!(dependency["version"], VERSION);
        }
    }
    let image = format!("ghcr.io/dmq-io/dmq-operator:{VERSION}");
    assert!(rendered(&[]).unwrap().contains(&image));
}

/// Returns the fields of `requested` that are missing or different in `stored`, such as misspelt or
/// unused fields.
fn lost(requested: &Value, stored: &Value, path: &str) -> Vec<String> {
    match (requested, stored) {
        (Value::Object(requested), Value::Object(stored)) => {
            let fields = requested.iter().flat_map(|(name, value)| {
                let path = format!("{path}.{name}");
                match stored.get(name) {
                    Some(kept) => lost(value, kept, &path),
                    None => vec![path],
                }
            });
            fields.collect()
        }
        _ if requested == stored => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn examples_contain_no_unknown_fields() {
    let dir = checkout().join("manifests/examples");
    let mut seen = 0;
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let text = fs::read_to_string(&path).unwrap();
        if !text.contains("kind: DmqMetadataCluster") {
            continue;
        }
        seen += 1;
        assert!(
            text.starts_with("# "),
            "{}: must start with a comment describing its purpose",
            path.display()
        );
        for ((kind, _), object) in objects(&text) {
            let stored = match kind.as_str() {
                "DmqMetadataCluster" => typed::<DmqMetadataCluster>(&object),
                "DmqMetadataBackup" => typed::<DmqMetadataBackup>(&object),
                _ => continue,
            };
            assert_eq!(lost(&object, &stored, ""), [""; 0], "{}", path.display());
        }
    }
    assert_eq!(seen, 6);
}

/// Round-trips a resource through our Rust types.
fn typed<K: DeserializeOwned + Serialize>(object: &Value) -> Value {
    let typed: K = serde_json::from_value(object.clone()).unwrap();
    serde_json::to_value(typed).unwrap()
}
