//! Checks that the tag, the charts and the manifests all name the release that is being published.

use std::fs;

use anyhow::{Context as _, ensure};

use super::{CHARTS, REGISTRY, VERSION};
use crate::workspace::root;

/// A file, the start of some of its lines, and the value that must follow.
type Expectation = (String, &'static str, String);

pub(super) fn check_tag(tag: &str) -> anyhow::Result<()> {
    ensure!(
        tag.strip_prefix('v') == Some(VERSION),
        "tag `{tag}` does not match the workspace version; tag this commit as v{VERSION}, or \
         change the version first (docs/development/releasing.md)"
    );
    Ok(())
}

pub(super) fn check_files() -> anyhow::Result<()> {
    let findings = mismatches(VERSION, REGISTRY)?;
    ensure!(
        findings.is_empty(),
        "some files do not match release {VERSION}:\n{}",
        findings.join("\n")
    );
    Ok(())
}

fn mismatches(version: &str, registry: &str) -> anyhow::Result<Vec<String>> {
    let mut findings = Vec::new();
    for (file, prefix, expected) in expectations(version, registry) {
        let text = fs::read_to_string(root().join(&file));
        let text = text.with_context(|| format!("failed to read {file}"))?;
        findings.extend(mismatch(&text, prefix, &expected).map(|why| format!("{file}: {why}")));
    }
    Ok(findings)
}

fn expectations(version: &str, registry: &str) -> Vec<Expectation> {
    let (values, manifest) = ("charts/dmq-operator/values.yaml", "manifests/install.yaml");
    let operator = format!("{registry}/dmq-operator");
    let node = format!("{registry}/dmq-metadata");
    let mut all = vec![
        ("Dockerfile".into(), "ARG VERSION=", version.to_owned()),
        (manifest.into(), "image: ", format!("{operator}:{version}")),
        (manifest.into(), "- --image-repository=", node.clone()),
        (values.into(), "repository: ", operator),
        (values.into(), "nodeRepository: ", node),
    ];
    let vendored = ["dmq-operator/charts/dmq-operator-crds"];
    for chart in CHARTS.into_iter().chain(vendored) {
        for key in ["version: ", "appVersion: "] {
            let file = format!("charts/{chart}/Chart.yaml");
            all.push((file, key, version.to_owned()));
        }
    }
    all
}

/// At least one line must start with `prefix`, and all that do must continue with `expected`.
fn mismatch(text: &str, prefix: &str, expected: &str) -> Option<String> {
    let values = text.lines().filter_map(|it| it.trim().strip_prefix(prefix));
    let values: Vec<&str> = values.map(|value| value.trim_matches('"')).collect();
    if values.is_empty() {
        return Some(format!("`{prefix}{expected}` is missing"));
    }
    let wrong = values.into_iter().find(|value| *value != expected)?;
    Some(format!("found `{prefix}{wrong}`, expected `{expected}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_must_be_the_workspace_version_with_a_v() {
        check_tag(&format!("v{VERSION}")).unwrap();
        for tag in ["", "main", "v0.0.1", VERSION, &format!("v{VERSION}-rc.1")] {
            let message = check_tag(tag).unwrap_err().to_string();
            assert!(message.contains(&format!("as v{VERSION},")), "{message}");
        }
    }

    #[test]
    fn checkout_matches_the_workspace_version() {
        check_files().unwrap();
    }

    #[test]
    fn other_version_or_registry_is_reported_for_each_file() {
        let findings = mismatches("99.0.0", REGISTRY).unwrap().join("\n");
        assert_eq!(findings.matches("Chart.yaml: ").count(), 8, "{findings}");
        assert!(findings.contains("Dockerfile: ") && findings.contains("install.yaml: "));
        let findings = mismatches(VERSION, "example.org/x").unwrap().join("\n");
        assert_eq!(findings.matches("values.yaml: ").count(), 2, "{findings}");
        assert_eq!(findings.matches("install.yaml: ").count(), 2, "{findings}");
    }

    #[test]
    fn every_matching_line_must_have_the_value() {
        let check = |text| mismatch(text, "version: ", "1.0.0");
        assert_eq!(check("version: 1.0.0\n  version: \"1.0.0\"\n"), None);
        assert!(check("version: 1.0.0\n  version: 1.0.0-rc.1\n").is_some());
        assert!(check("# version: 1.0.0\n").is_some());
    }
}
