//! Tests backups and restores against S3 servers, an STS, an Azure emulator and a proxy. Every
//! endpoint is on loopback.

use std::process::Command;

use anyhow::Context as _;
use dmq_api::client::{Client, SnapshotDownload};
use dmq_crd::backup::WebIdentity;
use dmq_harness::local::stores::{
    Azurite, DOMAIN, Minio, ROLE, SECRET, Tinyproxy, Tls, USER, start_tunnel,
};
use dmq_harness::local::{
    Process, Quorum, QuorumOptions, free_port, server_binary, start_fake_brokers, wait_until,
};
use dmq_operator::access::Token;
use dmq_operator::args::{EgressArgs, FetchArgs};
use dmq_operator::backup::copy::copy;
use dmq_operator::backup::fetch::fetch;
use dmq_operator::backup::store::BackupTarget;
use dmq_operator::backup::web_identity::Role;
use dmq_operator::error::Error;
use dmq_operator::settings::Egress;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

const BUCKET: &str = "dmq";

/// An S3 server with one empty bucket.
struct Store {
    url: String,
    _process: Process,
    _dir: TempDir,
}

impl Store {
    async fn start() -> anyhow::Result<Self> {
        let program = std::env::var("DMQ_TEST_S3_BIN").context("DMQ_TEST_S3_BIN")?;
        let dir = tempfile::tempdir()?;
        let address = format!("127.0.0.1:{}", free_port()?);
        let mut command = Command::new(program);
        command.args([
            "-backend=memory",
            "-initialbucket",
            BUCKET,
            "-host",
            &address,
        ]);
        let process = Process::start(&mut command, dir.path().join("log"))?;
        let url = format!("http://{address}");
        wait_until("the S3 server responds", async || {
            Ok(dmq_api::client::http_builder()
                .build()?
                .get(&url)
                .send()
                .await
                .is_ok()
                .then_some(()))
        })
        .await?;
        Ok(Self {
            url,
            _process: process,
            _dir: dir,
        })
    }

    /// Opens a backup target in a bucket, as the operator does.
    fn place(&self, bucket: &str, file: &str) -> anyhow::Result<BackupTarget> {
        let destination = serde_json::from_value(json!({"s3": {
            "bucket": bucket, "prefix": "shop/nightly", "endpoint": self.url, "credentialsSecretRef": {"name": "login"},
        }}))?;
        let secret = secret(&[("accessKeyId", "id"), ("secretAccessKey", SECRET)]);
        Ok(BackupTarget::open(
            &destination,
            Some(&secret),
            &Egress::default(),
            file,
        )?)
    }

    /// Fetches a file directly from the bucket.
    async fn get(&self, file: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let url = format!("{}/{BUCKET}/shop/nightly/{file}", self.url);
        let response = dmq_api::client::http_builder()
            .build()?
            .get(url)
            .send()
            .await?;
        if response.status() == 404 {
            return Ok(None);
        }
        Ok(Some(response.error_for_status()?.bytes().await?.to_vec()))
    }
}

fn secret(values: &[(&str, &str)]) -> Secret {
    let entry = |&(key, text): &(&str, &str)| (key.to_owned(), ByteString(text.into()));
    Secret {
        data: Some(values.iter().map(entry).collect()),
        ..Secret::default()
    }
}

/// A destination, with everything that the operator and a restore pod need to reach it.
struct Access {
    destination: Value,
    secret: Secret,
    egress: EgressArgs,
}

impl Access {
    /// `kind` selects the store, and `fields` are its settings other than the prefix and Secret.
    fn new(kind: &str, mut fields: Value, values: &[(&str, &str)]) -> Self {
        fields["prefix"] = json!("shop/nightly");
        if fields.get("webIdentity").is_none() {
            fields["credentialsSecretRef"] = json!({"name": "login"});
        }
        Self {
            destination: json!({kind: fields}),
            secret: secret(values),
            egress: EgressArgs::default(),
        }
    }

    fn minio(minio: &Minio) -> Self {
        let fields = json!({"bucket": BUCKET, "endpoint": minio.url});
        let values = [
            ("accessKeyId", USER),
            ("secretAccessKey", SECRET),
            ("ca.crt", minio.certificate.as_str()),
        ];
        Self::new("s3", fields, &values)
    }

    /// Opens the file `file` as the operator does. A web identity's token is in `secret`.
    async fn open(&self) -> anyhow::Result<BackupTarget> {
        let destination = serde_json::from_value(self.destination.clone())?;
        let (mut secret, egress) = (self.secret.clone(), self.egress.settings());
        if let Some(role) = Role::of(&destination) {
            let token = Token::of(&secret).context("no token")?;
            secret = role.assume(token.reveal(), &egress).await?;
        }
        Ok(BackupTarget::open(
            &destination,
            Some(&secret),
            &egress,
            "file",
        )?)
    }

    /// Downloads a file as a restore pod does.
    async fn fetch(&self, location: &str) -> anyhow::Result<Vec<u8>> {
        let (mount, dir) = (tempfile::tempdir()?, tempfile::tempdir()?);
        for (key, value) in self.secret.data.iter().flatten() {
            std::fs::write(mount.path().join(key), &value.0)?;
        }
        let args = FetchArgs {
            destination: self.destination.to_string(),
            location: location.to_owned(),
            checksum: None,
            mount: mount.path().to_owned(),
            file: dir.path().join("file"),
            egress: self.egress.clone(),
        };
        fetch(&args).await?;
        Ok(std::fs::read(args.file)?)
    }

    /// Uploads a file in several parts, fetches it and deletes it. Returns its location.
    async fn round_trip(&self) -> anyhow::Result<String> {
        let (target, file) = (self.open().await?, large_file());
        copy(download(&file, file.len()).await?, &target).await?;
        assert!(self.fetch(target.location()).await? == file);
        for _ in 0..2 {
            target.delete().await?;
        }
        let gone = self.fetch(target.location()).await.err();
        let gone = gone.context("the file was not deleted")?.to_string();
        assert!(gone.contains("404 Not Found"), "{gone}");
        Ok(target.location().to_owned())
    }

    /// Returns the error of a backup that must fail.
    async fn failure(&self) -> anyhow::Result<String> {
        let error = match self.open().await {
            Ok(target) => {
                let copied = copy(download(b"few", 3).await?, &target).await;
                copied.err().context("the backup succeeded")?.to_string()
            }
            Err(error) => error.to_string(),
        };
        assert!(!error.contains(SECRET), "{error}");
        Ok(error)
    }
}

/// Downloads from a fake node that announces the length and checksum of `file` but sends only its
/// first `sent` bytes.
async fn download(file: &[u8], sent: usize) -> anyhow::Result<SnapshotDownload> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let head = format!(
        "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nx-metadata-sha256: {}\r\nx-metadata-index: 42\r\n\
         x-metadata-term: 7\r\nx-metadata-cluster-id: shop\r\n\r\n",
        file.len(),
        sha256(file)?
    );
    let response = [head.as_bytes(), &file[..sent]].concat();
    tokio::spawn(async move {
        let (mut connection, _) = listener.accept().await?;
        // The request fits in one packet.
        let asked = connection.read(&mut [0; 4096]).await?;
        assert_ne!(asked, 0, "no request received");
        connection.write_all(&response).await
    });
    Ok(Client::new([&url])?.snapshot_of(&url).await?)
}

/// Computes the checksum with `sha256sum`.
fn sha256(bytes: &[u8]) -> anyhow::Result<String> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("file");
    std::fs::write(&file, bytes)?;
    let output = Command::new("sha256sum").arg(&file).output()?;
    let text = String::from_utf8(output.stdout)?;
    let hash = text.split_whitespace().next();
    Ok(hash.context("sha256sum")?.to_owned())
}

/// Returns a file that spans more than two upload parts, all of them different.
fn large_file() -> Vec<u8> {
    (0..5_000_000_u32).flat_map(u32::to_le_bytes).collect()
}

#[tokio::test]
#[ignore = "needs an S3 server: cargo xtask test s3"]
async fn multipart_upload_is_atomic() -> anyhow::Result<()> {
    let store = Store::start().await?;
    let file = large_file();
    let place = store.place(BUCKET, "whole")?;
    assert_eq!(place.location(), "s3://dmq/shop/nightly/whole");
    let head = copy(download(&file, file.len()).await?, &place).await?;
    assert_eq!((head.bytes, head.index, head.term), (20_000_000, 42, 7));
    let stored = store.get("whole").await?;
    assert!(stored.as_ref() == Some(&file), "the object differs");
    place.delete().await?;
    assert!(store.get("whole").await?.is_none());
    // Deletion is idempotent.
    place.delete().await?;

    // The node dies after the second part.
    let place = store.place(BUCKET, "cut")?;
    let error = copy(download(&file, 18_000_000).await?, &place).await;
    let error = error.expect_err("a truncated download must fail");
    assert!(error.to_string().contains("was interrupted"), "{error}");
    assert!(store.get("cut").await?.is_none());
    Ok(())
}

#[tokio::test]
#[ignore = "needs an S3 server: cargo xtask test s3"]
async fn s3_error_includes_reason_but_no_secret() -> anyhow::Result<()> {
    let store = Store::start().await?;
    let place = store.place("other", "file")?;
    let error = copy(download(b"few", 3).await?, &place).await;
    let error = error.expect_err("the bucket does not exist");
    let text = error.to_string();
    assert!(matches!(error, Error::Unusable(_)), "{error:?}");
    let rejection = "404 Not Found: NoSuchBucket: The specified bucket does not exist";
    assert_eq!(text, format!("s3://other/shop/nightly/file: {rejection}"));
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server and an S3 server: cargo xtask test s3"]
async fn quorum_is_restored_from_s3_backup() -> anyhow::Result<()> {
    let store = Store::start().await?;
    let mut quorum = Quorum::start(&QuorumOptions::of(1)).await?;
    let rest = quorum.rest(1)?;
    start_fake_brokers(&rest).await?;
    let topic = json!({"topicName": "kept", "numPartitions": 1, "replicationFactor": 1});
    rest.post("/topics", &topic).await?.success()?;
    let state = rest.get("/state-hash").await?.success()?;
    let state = state.json["stateHash"].as_str().context("stateHash")?;

    let node = format!("http://127.0.0.1:{}", quorum.node(1)?.rest_port);
    let download = Client::new([&node])?.snapshot_of(&node).await?;
    let head = copy(download, &store.place(BUCKET, "real")?).await?;
    let file = store.get("real").await?.context("backup not found")?;
    assert_eq!(sha256(&file)?, head.sha256);

    let dir = tempfile::tempdir()?;
    std::fs::write(dir.path().join("quorum.backup"), file)?;
    let restored = Command::new(server_binary()?)
        .args(["restore", "--node-id=1", "quorum.backup"])
        .env("DMQ_KRAFT_RAFT_LOG_DIR", dir.path().join("data"))
        .current_dir(dir.path())
        .output()?;
    let stdout = String::from_utf8_lossy(&restored.stdout);
    assert!(
        restored.status.success() && stdout.contains(state),
        "{restored:?}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs MinIO: cargo xtask test s3"]
async fn locked_bucket_keeps_a_deleted_backup_as_an_old_version() -> anyhow::Result<()> {
    let minio = Minio::start(Tls::Off).await?;
    let mut access = Access::minio(&minio);
    access.destination["s3"]["uploadChecksums"] = json!(true);
    access.round_trip().await?;
    let versions = minio.request("/dmq?versions=", &[]).await?;
    assert!(versions.contains("<DeleteMarker>"), "{versions}");
    assert!(versions.contains("<Size>20000000</Size>"), "{versions}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs MinIO: cargo xtask test s3"]
async fn virtual_hosted_bucket_stores_backups() -> anyhow::Result<()> {
    let minio = Minio::start(Tls::Server).await?;
    let mut access = Access::minio(&minio);
    // The certificate covers only the bucket's hostname, so a path-style request would fail.
    access.destination["s3"]["endpoint"] = json!(format!("https://{DOMAIN}:{}", minio.port));
    access.destination["s3"]["virtualHosted"] = json!(true);
    access.egress.https_proxy = Some(start_tunnel(minio.port).await?);
    assert_eq!(access.round_trip().await?, "s3://dmq/shop/nightly/file");
    let versions = minio.request("/dmq?versions=", &[]).await?;
    assert!(versions.contains("<Key>shop/nightly/file<"), "{versions}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs MinIO and Tinyproxy: cargo xtask test s3"]
async fn https_proxy_is_used_unless_no_proxy_matches() -> anyhow::Result<()> {
    let (minio, proxy) = (Minio::start(Tls::Server).await?, Tinyproxy::start().await?);
    let mut access = Access::minio(&minio);
    let address = format!("127.0.0.1:{}", proxy.port);
    access.egress.https_proxy = Some(format!("http://{USER}:{SECRET}@{address}"));
    access.round_trip().await?;

    // Without the password, only requests that bypass the proxy succeed.
    access.egress.https_proxy = Some(address);
    let error = access.failure().await?;
    assert!(
        error.contains("check the operator's HTTPS_PROXY"),
        "{error}"
    );
    access.egress.no_proxy = Some(".svc, 127.0.0.0/8".to_owned());
    access.round_trip().await?;
    Ok(())
}

#[tokio::test]
#[ignore = "needs MinIO: cargo xtask test s3"]
async fn rejected_certificate_is_reported_with_its_fix() -> anyhow::Result<()> {
    let minio = Minio::start(Tls::Ca).await?;
    let error = Access::minio(&minio).failure().await?;
    assert!(
        error.ends_with("basicConstraints=critical,CA:FALSE"),
        "{error}"
    );

    let minio = Minio::start(Tls::Server).await?;
    let mut access = Access::minio(&minio);
    access.secret = secret(&[("accessKeyId", USER), ("secretAccessKey", SECRET)]);
    let error = access.failure().await?;
    assert!(error.contains("add the CA as ca.crt"), "{error}");
    Ok(())
}

/// The server accepts temporary keys only together with their session token.
#[tokio::test]
#[ignore = "needs MinIO: cargo xtask test s3"]
async fn web_identity_backs_up_and_restores_with_temporary_keys() -> anyhow::Result<()> {
    let minio = Minio::start(Tls::Off).await?;
    let fields = json!({"bucket": BUCKET, "endpoint": minio.url, "webIdentity": {"roleArn": ROLE}});
    let token = minio.token(WebIdentity::AUDIENCE).await?;
    let mut access = Access::new("s3", fields, &[("token", &token)]);
    access.egress.sts_endpoint = Some(minio.url.clone());
    access.round_trip().await?;

    access.secret = secret(&[("token", &minio.token("kubernetes").await?)]);
    let error = access.failure().await?;
    let expected =
        format!("failed to assume role {ROLE}: 400 Bad Request: InvalidParameterValue: ");
    assert!(error.starts_with(&expected), "{error}");
    Ok(())
}

#[tokio::test]
#[ignore = "needs Azurite: cargo xtask test s3"]
async fn azure_container_stores_backups() -> anyhow::Result<()> {
    let azurite = Azurite::start().await?;
    let fields = json!({"account": USER, "container": BUCKET, "endpoint": azurite.url});
    let mut access = Access::new("azure", fields, &[("accountKey", &azurite.key)]);
    let location = format!("{}/dmq/shop/nightly/file", azurite.url);
    assert_eq!(access.round_trip().await?, location);

    access.secret = secret(&[("accountKey", "d3Jvbmc=")]);
    let error = access.failure().await?;
    let expected = "403 Forbidden: AuthorizationFailure: Server failed to authenticate";
    assert!(error.contains(expected), "{error}");
    assert!(!error.contains("RequestId"), "{error}");
    Ok(())
}

/// The GCS emulators lack multipart uploads in the XML API. That API follows the S3 protocol, so an
/// S3 server that ignores credentials stands in for one.
#[tokio::test]
#[ignore = "needs an S3 server: cargo xtask test s3"]
async fn gcs_bucket_stores_backups() -> anyhow::Result<()> {
    let store = Store::start().await?;
    // The client signs its own token with this key, so it contacts no OAuth server.
    let key = json!({
        "private_key": include_str!("../../crates/operator/testdata/service-account.pem"),
        "private_key_id": "1", "client_email": "dmq@shop.example", "gcs_base_url": store.url,
    });
    let key = key.to_string();
    let access = Access::new("gcs", json!({"bucket": BUCKET}), &[("key.json", &key)]);
    assert_eq!(access.round_trip().await?, "gs://dmq/shop/nightly/file");
    Ok(())
}
