//! Reads from the API server through one shared `kubectl proxy`. Tests poll several times a second,
//! and starting `kubectl` for every poll would use more CPU than the cluster itself.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context as _, bail};
use serde_json::Value;

/// Kills `kubectl` when stdin is closed, so that it never outlives the test.
const SCRIPT: &str = "kubectl \"$@\" & exec >/dev/null; cat; kill $!";

/// The resource types that tests read, as `(aliases, API path, is namespaced)`.
const KINDS: [(&[&str], &str, bool); 13] = [
    (&["configmap", "cm"], "/api/v1/configmaps", true),
    (&["dmqmb"], "/apis/dmq.io/v1alpha1/dmqmetadatabackups", true),
    (
        &["dmqmc"],
        "/apis/dmq.io/v1alpha1/dmqmetadataclusters",
        true,
    ),
    (
        &["endpointslices"],
        "/apis/discovery.k8s.io/v1/endpointslices",
        true,
    ),
    (&["lease"], "/apis/coordination.k8s.io/v1/leases", true),
    (&["nodes"], "/api/v1/nodes", false),
    (&["pdb"], "/apis/policy/v1/poddisruptionbudgets", true),
    (&["pod", "pods"], "/api/v1/pods", true),
    (&["pvc"], "/api/v1/persistentvolumeclaims", true),
    (&["secret"], "/api/v1/secrets", true),
    (&["statefulset", "sts"], "/apis/apps/v1/statefulsets", true),
    (
        &["storageclass"],
        "/apis/storage.k8s.io/v1/storageclasses",
        false,
    ),
    (&["svc"], "/api/v1/services", true),
];

/// Sends a GET request and parses the response as JSON.
pub(super) fn read(path: &str) -> anyhow::Result<Value> {
    let mut response: Value =
        serde_json::from_str(&text(path)?).with_context(|| format!("GET {path}: invalid JSON"))?;
    // Set `kind` and `apiVersion` on list items, as `kubectl` does.
    let kind = response["kind"].as_str().unwrap_or_default();
    if let Some(kind) = kind.strip_suffix("List").map(str::to_owned) {
        let version = response["apiVersion"].clone();
        for item in response["items"].as_array_mut().into_iter().flatten() {
            item["kind"] = Value::from(kind.as_str());
            item["apiVersion"] = version.clone();
        }
    }
    Ok(response)
}

/// Sends a GET request and returns the response body.
pub(super) fn text(path: &str) -> anyhow::Result<String> {
    send("GET", path, "")
}

/// Sends a request with a JSON body, which may be empty, and returns the response body.
pub(super) fn send(method: &str, path: &str, body: &str) -> anyhow::Result<String> {
    static PROXY: OnceLock<Result<(Child, String), String>> = OnceLock::new();
    let proxy =
        PROXY.get_or_init(|| start(&["proxy", "--port=0"]).map_err(|error| format!("{error:#}")));
    let (_, address) = proxy.as_ref().map_err(|error| anyhow::anyhow!("{error}"))?;
    let mut stream = TcpStream::connect(address)?;
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    )?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (head, body) = response
        .split_once("\r\n\r\n")
        .context("incomplete HTTP response")?;
    let status = head.split(' ').nth(1).unwrap_or_default();
    if status != "200" {
        bail!("{method} {path}: {status} {body}");
    }
    Ok(body.to_owned())
}

/// Starts a `kubectl` command that listens on loopback, and returns its address. It runs until the
/// returned child is dropped.
pub(super) fn start(arguments: &[&str]) -> anyhow::Result<(Child, String)> {
    let mut child = Command::new("sh")
        .args(["-c", SCRIPT, "sh"])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let output = child.stdout.as_mut().context("stdout is not piped")?;
    let mut line = String::new();
    BufReader::new(output).read_line(&mut line)?;
    let address = line
        .split_whitespace()
        .find(|word| word.starts_with("127.0.0.1:"));
    let address = address.with_context(|| {
        format!("no address in the output of `kubectl {arguments:?}`: {line:?}")
    })?;
    Ok((child, address.to_owned()))
}

/// Translates `kubectl get` arguments into an API path. Returns `None` for unsupported arguments.
pub(super) fn path(arguments: &[&str]) -> Option<String> {
    let (kind, mut rest) = arguments.split_first()?;
    let (_, path, is_in_namespace) = KINDS.iter().find(|(names, ..)| names.contains(kind))?;
    let (mut name, mut namespace, mut selector) = (None, None, None);
    while let Some((first, more)) = rest.split_first() {
        rest = more;
        let wanted = match *first {
            "-n" => &mut namespace,
            "-l" => &mut selector,
            _ if first.starts_with('-') || name.is_some() => return None,
            _ => {
                name = Some(*first);
                continue;
            }
        };
        let (value, more) = more.split_first()?;
        (*wanted, rest) = (Some(*value), more);
    }
    let (api, plural) = path.rsplit_once('/')?;
    let mut path = match namespace {
        Some(namespace) => format!("{api}/namespaces/{namespace}/{plural}"),
        None if *is_in_namespace => return None,
        None => (*path).to_owned(),
    };
    if let Some(name) = name {
        path = format!("{path}/{name}");
    }
    if let Some(selector) = selector {
        path = format!("{path}?labelSelector={selector}");
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::path;

    #[test]
    fn kubectl_arguments_are_translated_to_api_path() {
        let of = |line: &str| path(&line.split(' ').collect::<Vec<_>>());
        for (line, expected) in [
            ("pod meta-0 -n x", "/api/v1/namespaces/x/pods/meta-0"),
            (
                "sts meta -n x",
                "/apis/apps/v1/namespaces/x/statefulsets/meta",
            ),
            (
                "pvc -n x -l a=b",
                "/api/v1/namespaces/x/persistentvolumeclaims?labelSelector=a=b",
            ),
            ("nodes", "/api/v1/nodes"),
        ] {
            assert_eq!(of(line).as_deref(), Some(expected));
        }
        for unknown in [
            "pod,svc -n x",
            "pod meta-0",
            "pod -n x --watch",
            "pod a b -n x",
            "pod -n",
        ] {
            assert_eq!(of(unknown), None, "{unknown}");
        }
    }
}
