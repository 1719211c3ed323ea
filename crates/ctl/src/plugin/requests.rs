//! Warns about members without resource requests. It reads the pods, because a limit, a
//! `LimitRange` or the operator can each supply a request that the spec lacks.

use serde_json::Value;

use super::kubectl::name_of;

/// Each long-running container, the field that sets its resources, and an example.
const CONTAINERS: [(&str, &str, &str); 2] = [
    ("dmq-metadata", "spec.pod", "{cpu: 100m, memory: 256Mi}"),
    (
        "postgres",
        "spec.store.postgres.sidecar",
        "{cpu: 25m, memory: 128Mi}",
    ),
];

pub(super) fn warnings(pods: &[Value]) -> Vec<String> {
    let warning = |(container, field, example): (&str, &str, &str)| {
        let affected = pods.iter().filter(|pod| lacks_request(pod, container));
        let names: Vec<&str> = affected.map(name_of).collect();
        (!names.is_empty()).then(|| {
            format!(
                "The {container} container of {} lacks a CPU or memory request, so a busy \
                 Kubernetes node can starve or evict it. Set {field}.resources.requests, for \
                 example to {example}. This triggers a rolling update.",
                names.join(", ")
            )
        })
    };
    CONTAINERS.into_iter().filter_map(warning).collect()
}

fn lacks_request(pod: &Value, container: &str) -> bool {
    let lists = ["containers", "initContainers"].into_iter();
    let all = lists.filter_map(|list| pod["spec"][list].as_array());
    all.flatten().any(|it| {
        let requests = &it["resources"]["requests"];
        it["name"] == container && (requests["cpu"].is_null() || requests["memory"].is_null())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, node: &Value, postgres: &Value) -> Value {
        json!({"metadata": {"name": name}, "spec": {
            "containers": [
                {"name": "injected"},
                {"name": "dmq-metadata", "resources": {"requests": node}},
            ],
            "initContainers": [{"name": "postgres", "resources": {"requests": postgres}}],
        }})
    }

    #[test]
    fn warning_names_the_pods_and_the_field_of_each_container() {
        let both = json!({"cpu": "1", "memory": "1Gi"});
        let pods = [
            pod("meta-0", &both, &both),
            pod("meta-1", &json!({"memory": "1Gi"}), &both),
            pod("meta-2", &Value::Null, &json!({"cpu": "1"})),
        ];
        assert!(warnings(&pods[..1]).is_empty());
        let [node, postgres]: [String; 2] = warnings(&pods).try_into().unwrap();
        assert!(node.contains("of meta-1, meta-2 lacks"), "{node}");
        assert!(node.contains("Set spec.pod.resources.requests"), "{node}");
        assert!(postgres.contains("of meta-2 lacks"), "{postgres}");
        assert!(postgres.contains("sidecar.resources"), "{postgres}");
    }
}
