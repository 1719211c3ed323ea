//! An S3 server for backups, with an empty bucket `dmq`.

use super::tools::{apply, kubectl};

const SERVER: &str = "
apiVersion: v1
kind: Service
metadata: {name: s3}
spec: {selector: {app: s3}, ports: [{port: 9000}]}
---
apiVersion: v1
kind: Pod
metadata: {name: s3, labels: {app: s3}}
spec:
  enableServiceLinks: false
  containers:
  - name: s3
    image: ghcr.io/dmq-io/dmq-s3:0.7.0
    imagePullPolicy: IfNotPresent
    args: [-backend=memory, -initialbucket=dmq, '-host=:9000']
    readinessProbe: {tcpSocket: {port: 9000}, periodSeconds: 1}
    securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false}
";

const LOGIN: &str = "
apiVersion: v1
kind: Secret
metadata: {name: s3}
stringData: {accessKeyId: id, secretAccessKey: t0p-secret}
";

/// Starts the server in a namespace and returns the backup destination as single-line YAML.
pub fn start_s3(namespace: &str) -> anyhow::Result<String> {
    apply(namespace, SERVER)?;
    allow_s3(namespace)?;
    kubectl(&[
        "wait",
        "pod/s3",
        "-n",
        namespace,
        "--for=condition=Ready",
        "--timeout=120s",
    ])?;
    // The operator needs the namespace-qualified Service name.
    Ok(format!(
        "{{s3: {{bucket: dmq, prefix: e2e, endpoint: 'http://s3.{namespace}.svc:9000', credentialsSecretRef: {{name: s3}}}}}}"
    ))
}

/// Creates the S3 credentials Secret for the quorums in a namespace.
pub fn allow_s3(namespace: &str) -> anyhow::Result<()> {
    apply(namespace, LOGIN).map(drop)
}
