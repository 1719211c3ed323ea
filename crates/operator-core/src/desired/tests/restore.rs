//! Tests for the restore pod.

use dmq_crd::{BackupFile, Bootstrap, RestoreFrom};
use serde_json::{Value, json};

use super::super::{Desired, cluster_id};
use super::{cluster, settings};

fn file() -> BackupFile {
    let destination = json!({"s3": {"bucket": "dmq", "credentialsSecretRef": {"name": "login"}}});
    let file =
        json!({"destination": destination, "location": "s3://dmq/a.backup", "checksum": "12"});
    serde_json::from_value(file).unwrap()
}

#[test]
fn only_the_fetch_container_mounts_the_credentials() {
    let (mut cluster, settings) = (cluster("minimal"), settings());
    let restore_from = Some(RestoreFrom {
        file: Some(file()),
        last_incarnation: Some("3-a".to_owned()),
        ..RestoreFrom::default()
    });
    cluster.spec.bootstrap = Some(Bootstrap { restore_from });
    let id = cluster_id(&cluster);
    assert_eq!(id, "", "the cluster ID should come from the backup");
    let desired = Desired::new(&cluster, &settings, &id);
    let pod = serde_json::to_value(desired.restore_pod(&file())).unwrap();
    let spec = &pod["spec"];
    let (fetch, restore) = (&spec["initContainers"][0], &spec["containers"][0]);
    assert_eq!(fetch["image"], "registry.example/dmq-operator:0.1.0");
    let path = "/var/lib/dmq/backup/quorum.backup";
    let expected = json!([
        "restore",
        path,
        "--identity-file=/dev/termination-log",
        "--last-incarnation=3-a",
        "--config",
        "/etc/dmq/node.yaml"
    ]);
    assert_eq!(restore["args"], expected);
    let actual = fetch["args"].to_string();
    assert!(
        actual.contains("--checksum=12") && actual.contains(path),
        "{actual}"
    );
    let mounts = |container: &Value| container["volumeMounts"].to_string();
    assert!(mounts(fetch).contains("backup-source"));
    assert!(!mounts(restore).contains("backup-source"));
    let login = spec["volumes"].as_array().unwrap().last().unwrap();
    assert_eq!(login["secret"]["secretName"], "login");

    // The cluster ID is unknown until the backup has been read.
    let config = desired.config_map().data.unwrap_or_default();
    assert!(!config["node.yaml"].contains("\n      id:"), "{config:?}");
    let claim = &desired.claims(1, &std::collections::BTreeMap::new())[0];
    assert_eq!(claim.metadata.annotations, None);
}

#[test]
fn only_the_fetch_container_inherits_the_proxy() {
    let (cluster, mut settings) = (cluster("minimal"), settings());
    let direct = json!(Desired::new(&cluster, &settings, "").restore_pod(&file()));
    assert_eq!(direct["spec"]["initContainers"][0].get("env"), None);

    settings.egress.https_proxy = Some("http://dmq:a$(b)@proxy:3128".to_owned());
    settings.egress.no_proxy = Some(".svc".to_owned());
    let proxied = json!(Desired::new(&cluster, &settings, "").restore_pod(&file()));
    let expected = json!([
        {"name": "HTTPS_PROXY", "value": "http://dmq:a$$(b)@proxy:3128"},
        {"name": "NO_PROXY", "value": ".svc"},
    ]);
    assert_eq!(proxied["spec"]["initContainers"][0]["env"], expected);
    assert_eq!(proxied["spec"]["containers"], direct["spec"]["containers"]);
}

#[test]
fn only_the_fetch_container_gets_the_web_identity_token() {
    let (cluster, mut settings) = (cluster("minimal"), settings());
    settings.egress.sts_endpoint = Some("https://sts.example".to_owned());
    let s3 = json!({"bucket": "dmq", "webIdentity": {"roleArn": "arn:aws:iam::1:role/dmq"}});
    let mut file = file();
    file.destination = serde_json::from_value(json!({"s3": s3})).unwrap();
    assert_eq!(json!(file.destination.s3), s3);
    let desired = Desired::new(&cluster, &settings, "");
    let pod = json!(desired.restore_pod(&file));
    let spec = &pod["spec"];
    let account = desired.service_account().metadata.name;
    assert_eq!(spec["serviceAccountName"], json!(account));
    let volumes = spec["volumes"].as_array().unwrap().iter();
    let sources: Vec<&Value> = volumes.filter(|it| it["name"] == "backup-source").collect();
    let token = json!({"serviceAccountToken": {"audience": "sts.amazonaws.com", "path": "token"}});
    let expected = json!({"name": "backup-source", "projected": {"sources": [token]}});
    assert_eq!(sources, [&expected]);
    let (fetch, restore) = (&spec["initContainers"][0], &spec["containers"][0]);
    assert!(fetch["volumeMounts"].to_string().contains("backup-source"));
    assert!(!restore.to_string().contains("backup-source"));
    let endpoint = json!({"name": "DMQ_OPERATOR_STS_ENDPOINT", "value": "https://sts.example"});
    assert_eq!(fetch["env"], json!([endpoint]));
}

#[test]
fn format_container_uses_the_current_incarnation() {
    let (cluster, settings) = (cluster("minimal"), settings());
    let desired = Desired::new(&cluster, &settings, "c");
    let arguments = |desired: Desired<'_>| {
        let set = serde_json::to_value(desired.stateful_set(3)).unwrap();
        set["spec"]["template"]["spec"]["initContainers"][0]["args"].to_string()
    };
    let first = arguments(desired.with_incarnation("1"));
    assert_eq!(
        first,
        arguments(desired),
        "existing pod templates must not change"
    );
    assert!(arguments(desired.with_incarnation("2-a")).contains("--incarnation=2-a"));
}
