//! Copies the metadata log out of the brokers' pods. It needs only `sh` and `cat` in their image.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use dmq_crd::{DmqMetadataCluster, names};
use dmq_import::{Files, META_PROPERTIES, PARTITION_DIRECTORY, QUORUM_STATE};
use futures::{StreamExt as _, stream};
use serde_json::Value;

use super::super::kubectl::{Kubectl, name_of};
use crate::output::print_stderr;

/// How many pods are read at a time.
const PODS_MAX: usize = 8;
/// A running broker may delete a file between its listing and its copy.
const ATTEMPTS: u32 = 3;
/// Prints the files of the first metadata log at most two levels below one of its arguments.
const LIST: &str = r#"for root; do for log in "$root"/$0 "$root"/*/$0 "$root"/*/*/$0; do
if [ -f "$log/../meta.properties" ]; then printf '%s\n' "$log"/*; exit; fi
done; done"#;

/// Selects the brokers' pods, and the directory in them.
#[derive(clap::Args)]
pub(super) struct Brokers {
    /// Label selector of the brokers' pods. Defaults to the pods that use the quorum's ConfigMap or
    /// Secret NAME-kafka.
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Option<String>,
    /// Namespace of the brokers' pods, if it is not the quorum's.
    #[arg(long, value_name = "NAMESPACE")]
    broker_namespace: Option<String>,
    /// The brokers' `metadata.log.dir`. By default, their volumes are searched.
    #[arg(long, value_name = "DIR")]
    metadata_dir: Option<String>,
}

impl Brokers {
    /// Returns one subdirectory of `into` for each pod that has a metadata log. A pod that cannot be
    /// read is skipped, and the rebuild then reports its broker as missing.
    pub(super) async fn collect(
        &self,
        kubectl: &Kubectl,
        cluster: &DmqMetadataCluster,
        into: &Path,
    ) -> anyhow::Result<Vec<PathBuf>> {
        let kubectl = &kubectl.in_namespace(self.broker_namespace.as_deref());
        let selector = format!("--selector={}", self.selector.as_deref().unwrap_or(""));
        let mut pods = kubectl.list(&["pods", &selector]).await?;
        let published = names::kafka(cluster.instance());
        pods.retain(|pod| self.selector.is_some() || refers_to(&pod["spec"], &published));
        let copy = async |pod: &Value| {
            let directory = into.join(name_of(pod));
            let mut copied = self.copy(kubectl, pod, &directory).await;
            for _ in 1..ATTEMPTS {
                if copied.is_err() {
                    copied = self.copy(kubectl, pod, &directory).await;
                }
            }
            if let Err(error) = &copied {
                print_stderr(&format!("Cannot read pod {}: {error:#}", name_of(pod)));
            }
            copied.unwrap_or_default().then_some(directory)
        };
        let copies: Vec<_> = stream::iter(&pods)
            .map(copy)
            .buffered(PODS_MAX)
            .collect()
            .await;
        let copies: Vec<PathBuf> = copies.into_iter().flatten().collect();
        ensure!(
            !copies.is_empty(),
            "found no broker with a metadata log among {} pods; select them with --selector, \
             --broker-namespace or --metadata-dir",
            pods.len()
        );
        Ok(copies)
    }

    /// Returns whether a container of the pod has a metadata log.
    async fn copy(&self, kubectl: &Kubectl, pod: &Value, into: &Path) -> anyhow::Result<bool> {
        let mut outcome = Ok(false);
        for container in pod["spec"]["containers"].as_array().into_iter().flatten() {
            let name = container["name"].as_str().unwrap_or_default();
            let exec = ["exec", name_of(pod), "--container", name, "--"];
            let mounts = container["volumeMounts"].as_array().into_iter().flatten();
            let roots: Vec<&str> = match &self.metadata_dir {
                Some(directory) => vec![directory],
                None => mounts.filter_map(|it| it["mountPath"].as_str()).collect(),
            };
            let list = [&exec[..], &["sh", "-c", LIST, PARTITION_DIRECTORY], &roots].concat();
            match kubectl.text(&list).await {
                Ok(listing) if listing.is_empty() => {}
                Ok(listing) => {
                    return copy_log(kubectl, &exec, &listing, into)
                        .await
                        .map(|()| true);
                }
                // A sidecar may have no shell.
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}

/// Copies the files that a rebuild reads. Their local names are ours or consist of digits.
async fn copy_log(
    kubectl: &Kubectl,
    exec: &[&str],
    listing: &str,
    into: &Path,
) -> anyhow::Result<()> {
    let paths = listing.lines().filter_map(|line| line.rsplit_once('/'));
    let (logs, names): (Vec<&str>, Vec<String>) = paths.map(|it| (it.0, it.1.to_owned())).unzip();
    let log = logs.first().context("cannot list the metadata log")?;
    let Files {
        checkpoint,
        segments,
    } = Files::select(&names);
    let state = names.into_iter().filter(|name| name == QUORUM_STATE);
    let wanted = checkpoint.map(|(_, name)| name).into_iter();
    let wanted = wanted.chain(segments.into_iter().map(|(_, name)| name));
    if into.exists() {
        fs::remove_dir_all(into)?;
    }
    let local = into.join(PARTITION_DIRECTORY);
    fs::create_dir_all(&local)?;
    for name in wanted.chain(state).chain([format!("../{META_PROPERTIES}")]) {
        let remote = format!("{log}/{name}");
        let mut cat = kubectl.command(&[exec, &["cat", &remote]].concat());
        cat.stdout(File::create(local.join(name))?);
        let output = cat
            .stderr(Stdio::piped())
            .spawn()?
            .wait_with_output()
            .await?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{remote}: {}", error.trim());
    }
    Ok(())
}

/// Whether a pod's spec refers to a ConfigMap or Secret of this name, in a volume or a variable.
fn refers_to(spec: &Value, name: &str) -> bool {
    const REFERENCES: [&str; 6] = [
        "configMap",
        "configMapKeyRef",
        "configMapRef",
        "secret",
        "secretKeyRef",
        "secretRef",
    ];
    match spec {
        Value::Array(items) => items.iter().any(|item| refers_to(item, name)),
        Value::Object(fields) => fields.iter().any(|(key, value)| {
            let is_named = value["name"] == name || value["secretName"] == name;
            (is_named && REFERENCES.contains(&key.as_str())) || refers_to(value, name)
        }),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn brokers_are_the_pods_that_use_the_published_settings() {
        let variable = json!({"valueFrom": {"configMapKeyRef": {"name": "meta-kafka"}}});
        for (spec, expected) in [
            (
                json!({"volumes": [{"secret": {"secretName": "meta-kafka"}}]}),
                true,
            ),
            (json!({"containers": [{"env": [variable]}]}), true),
            (
                json!({"volumes": [{"secret": {"secretName": "meta-mounted-kafka"}}]}),
                false,
            ),
            (json!({"containers": [{"name": "meta-kafka"}]}), false),
        ] {
            assert_eq!(refers_to(&spec, "meta-kafka"), expected, "{spec}");
        }
    }

    #[test]
    fn script_lists_the_metadata_log_below_a_volume_with_any_name() {
        let volume = tempfile::Builder::new().prefix("a $b ").tempdir().unwrap();
        let list = || {
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", LIST, PARTITION_DIRECTORY, "/missing"]);
            let output = shell.arg(volume.path()).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        assert_eq!(list(), "");
        let log = volume.path().join("log").join(PARTITION_DIRECTORY);
        fs::create_dir_all(&log).unwrap();
        for name in [QUORUM_STATE, "../meta.properties"] {
            fs::write(log.join(name), "").unwrap();
        }
        assert_eq!(list(), format!("{}/{QUORUM_STATE}\n", log.display()));
    }
}
