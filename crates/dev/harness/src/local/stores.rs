//! Object stores and proxies on loopback ports, for backup tests. Each store has an empty bucket or
//! container `dmq`.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;

use super::{Process, free_port, wait_until};

/// The user or account name on every server.
pub const USER: &str = "shop";
/// The password or key on every server.
pub const SECRET: &str = "t0p-secret";
/// The role that [`Minio::token`] can assume. The server derives its name from the audience.
pub const ROLE: &str = "arn:minio:iam:::role/oxnUw3DAuQF1uggjXGxI2AmW8IA";
/// The domain under which [`Minio`] serves virtual-hosted buckets.
pub const DOMAIN: &str = "store.localhost";

const LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
                    <DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>\
                    </Rule></ObjectLockConfiguration>";

/// The kind of self-signed certificate that a server presents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tls {
    Off,
    Server,
    /// A CA certificate, as `openssl req -x509` creates by default.
    Ca,
}

/// An S3 server that verifies signatures and checksums and has an STS. Its bucket has Object Lock.
#[derive(Debug)]
pub struct Minio {
    pub url: String,
    pub port: u16,
    /// The server's certificate in PEM format.
    pub certificate: String,
    issuer: String,
    server: Server,
}

impl Minio {
    pub async fn start(tls: Tls) -> anyhow::Result<Self> {
        let (dir, port) = (tempfile::tempdir()?, free_port()?);
        let (scheme, keys) = match tls {
            Tls::Off => ("http", "no-keys"),
            Tls::Server | Tls::Ca => ("https", "keys"),
        };
        let certificate = self_signed(dir.path(), tls == Tls::Ca).await?;
        let issuer = start_issuer(dir.path()).await?;
        let mut command = binary("DMQ_TEST_MINIO_BIN")?;
        command.args(["server", "--quiet", "--certs-dir", keys]);
        command
            .arg(format!("--address=127.0.0.1:{port}"))
            .arg("data");
        command.env("HOME", dir.path()).envs([
            ("MINIO_ROOT_USER", USER),
            ("MINIO_ROOT_PASSWORD", SECRET),
            ("MINIO_BROWSER", "off"),
            ("MINIO_UPDATE", "off"),
            ("MINIO_DOMAIN", DOMAIN),
            ("MINIO_IDENTITY_OPENID_CONFIG_URL", issuer.as_str()),
            ("MINIO_IDENTITY_OPENID_CLIENT_ID", "sts.amazonaws.com"),
            ("MINIO_IDENTITY_OPENID_ROLE_POLICY", "readwrite"),
        ]);
        let minio = Self {
            url: format!("{scheme}://127.0.0.1:{port}"),
            port,
            certificate,
            issuer,
            server: Server::start(command, dir, port).await?,
        };
        let health = format!("{}/minio/health/cluster", minio.url);
        wait_until("MinIO is ready", async || {
            Ok(minio.server.curl(&health, &[]).await.ok())
        })
        .await?;
        let locked = "x-amz-bucket-object-lock-enabled: true";
        minio.request("/dmq", &["-XPUT", "-H", locked]).await?;
        let retention = ["-XPUT", "--data-binary", LOCK];
        minio.request("/dmq?object-lock=", &retention).await?;
        Ok(minio)
    }

    /// Sends a signed request with additional `curl` options, and returns the output.
    pub async fn request(&self, path: &str, options: &[&str]) -> anyhow::Result<String> {
        let user = format!("{USER}:{SECRET}");
        let signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &user];
        let unhashed = ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"];
        let options = [&signed[..], &unhashed[..], options].concat();
        let url = format!("{}{path}", self.url);
        self.server.curl(&url, &options).await
    }

    /// Returns a ServiceAccount token from an issuer that the STS trusts.
    pub async fn token(&self, audience: &str) -> anyhow::Result<String> {
        let claims = json!({
            "iss": self.issuer, "aud": [audience], "exp": 4_102_444_800_u64,
            "sub": "system:serviceaccount:shop:meta-metadata",
        });
        let parts = [json!({"alg": "RS256", "kid": "1"}), claims];
        let parts = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()));
        let text = parts.join(".");
        let signature = self.server.sign("-sign keys/private.key", &text).await?;
        Ok(format!(
            "{text}.{}",
            BASE64_URL_SAFE_NO_PAD.encode(signature)
        ))
    }
}

/// Microsoft's emulator of Azure Blob Storage.
#[derive(Debug)]
pub struct Azurite {
    /// The account's blob service URL.
    pub url: String,
    /// The account's key in Base64.
    pub key: String,
    _server: Server,
}

impl Azurite {
    pub async fn start() -> anyhow::Result<Self> {
        let (port, key) = (free_port()?, BASE64_STANDARD.encode(SECRET));
        let mut command = binary("DMQ_TEST_AZURITE_BIN")?;
        command.args(["--blobHost", "127.0.0.1", "--blobPort", &port.to_string()]);
        command.args(["--inMemoryPersistence", "--disableTelemetry"]);
        command.env("AZURITE_ACCOUNTS", format!("{USER}:{key}"));
        let server = Server::start(command, tempfile::tempdir()?, port).await?;
        // The string to sign has an empty line for each of eleven standard headers.
        let (absent, version) = ("\n".repeat(11), "x-ms-version:2023-11-03");
        let text = format!("PUT\n{absent}{version}\n/{USER}/{USER}/dmq\nrestype:container");
        let signature = server.sign(&format!("-hmac {SECRET}"), &text).await?;
        let signature = BASE64_STANDARD.encode(signature);
        let signed = format!("authorization: SharedKey {USER}:{signature}");
        let url = format!("http://127.0.0.1:{port}/{USER}");
        let container = format!("{url}/dmq?restype=container");
        let options = ["-XPUT", "-H", version, "-H", &signed];
        server.curl(&container, &options).await?;
        Ok(Self {
            url,
            key,
            _server: server,
        })
    }
}

/// An HTTP proxy that requires a password.
#[derive(Debug)]
pub struct Tinyproxy {
    pub port: u16,
    _server: Server,
}

impl Tinyproxy {
    pub async fn start() -> anyhow::Result<Self> {
        let (dir, port) = (tempfile::tempdir()?, free_port()?);
        let config = format!("Listen 127.0.0.1\nPort {port}\nBasicAuth {USER} {SECRET}\n");
        fs::write(dir.path().join("config"), config)?;
        let mut command = std::process::Command::new("tinyproxy");
        command.args(["-d", "-c", "config"]);
        Ok(Self {
            port,
            _server: Server::start(command, dir, port).await?,
        })
    }
}

/// Starts a proxy that tunnels every host to one local port, so that tests can use hostnames that
/// do not resolve. Returns its URL.
pub async fn start_tunnel(port: u16) -> anyhow::Result<String> {
    serve(move |mut client| async move {
        let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        copy_bidirectional(&mut client, &mut server).await.map(drop)
    })
    .await
}

/// A process and its working directory.
#[derive(Debug)]
struct Server {
    _process: Process,
    dir: TempDir,
}

impl Server {
    /// Starts `command` and waits until it listens on `port`.
    async fn start(
        mut command: std::process::Command,
        dir: TempDir,
        port: u16,
    ) -> anyhow::Result<Self> {
        let log = dir.path().join("log");
        let mut process = Process::start(command.current_dir(dir.path()), log)?;
        wait_until("the server listens", async || {
            let exited = process.exit_status()?;
            ensure!(exited.is_none(), "the server exited:\n{}", process.output());
            Ok(TcpStream::connect(("127.0.0.1", port)).await.ok().map(drop))
        })
        .await?;
        Ok(Self {
            _process: process,
            dir,
        })
    }

    async fn curl(&self, url: &str, options: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new("curl");
        command.args(["-sS", "--fail", "--noproxy", "*", "--max-time", "60"]);
        if url.starts_with("https:") {
            command.args(["--cacert", "keys/public.crt"]);
        }
        let body = output(command.args(options).arg(url), self.dir.path()).await?;
        Ok(String::from_utf8(body)?)
    }

    /// Signs `text` with SHA-256. `key` holds the options for `openssl dgst`.
    async fn sign(&self, key: &str, text: &str) -> anyhow::Result<Vec<u8>> {
        fs::write(self.dir.path().join("text"), text)?;
        openssl(self.dir.path(), &format!("dgst -sha256 -binary {key} text")).await
    }
}

/// Creates a key and a certificate in `dir/keys`, and returns the certificate.
async fn self_signed(dir: &Path, is_ca: bool) -> anyhow::Result<String> {
    fs::create_dir(dir.join("keys"))?;
    let is_ca = if is_ca { "TRUE" } else { "FALSE" };
    let arguments = format!(
        "req -x509 -newkey rsa:2048 -nodes -subj /CN=store -keyout keys/private.key \
         -out keys/public.crt -addext subjectAltName=IP:127.0.0.1,DNS:dmq.{DOMAIN} \
         -addext basicConstraints=critical,CA:{is_ca}"
    );
    openssl(dir, &arguments).await?;
    Ok(fs::read_to_string(dir.join("keys/public.crt"))?)
}

/// Starts an OIDC issuer for the key in `dir/keys`, and returns its URL. One document serves as
/// both its configuration and its key set.
async fn start_issuer(dir: &Path) -> anyhow::Result<String> {
    // In the DER form of a 2048-bit key, the 256 bytes of the modulus follow 9 bytes of headers.
    let der = "rsa -in keys/private.key -RSAPublicKey_out -outform DER";
    let der = openssl(dir, der).await?;
    let modulus = BASE64_URL_SAFE_NO_PAD.encode(der.get(9..265).context("the key is too short")?);
    let key = json!({"kty": "RSA", "alg": "RS256", "kid": "1", "n": modulus, "e": "AQAB"});
    serve(move |mut client| {
        let key = key.clone();
        async move {
            let url = format!("http://{}", client.local_addr()?);
            let body = json!({"issuer": url, "jwks_uri": url, "keys": [key]});
            let response = format!("HTTP/1.0 200 OK\r\n\r\n{body}");
            client.write_all(response.as_bytes()).await
        }
    })
    .await
}

/// Listens on a free port and returns its URL. `handle` gets each connection once its request head
/// has been read.
async fn serve<F>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> anyhow::Result<String>
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            if skip_head(&mut client).await.is_ok() {
                tokio::spawn(handle(client));
            }
        }
    });
    Ok(url)
}

async fn skip_head(client: &mut TcpStream) -> std::io::Result<()> {
    let mut lines = BufReader::new(client).lines();
    while lines
        .next_line()
        .await?
        .is_some_and(|line| !line.is_empty())
    {}
    Ok(())
}

fn binary(variable: &str) -> anyhow::Result<std::process::Command> {
    let path = std::env::var_os(variable).with_context(|| format!("{variable} is not set"))?;
    Ok(std::process::Command::new(path))
}

async fn openssl(dir: &Path, arguments: &str) -> anyhow::Result<Vec<u8>> {
    output(Command::new("openssl").args(arguments.split(' ')), dir).await
}

async fn output(command: &mut Command, dir: &Path) -> anyhow::Result<Vec<u8>> {
    let output = command.current_dir(dir).output().await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed: {errors}");
    Ok(output.stdout)
}
