//! Tests against a server that requires TLS and a password, like a typical external database.

use std::path::{Path, PathBuf};

use dmq_metadata::{ClusterId, DirectoryId, Incarnation, NodeId};
use dmq_store::local_postgres::PostgresServer;
use dmq_store::{Credentials, DatabaseState, Owner, PostgresStore, StateStore, StoreError};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tempfile::TempDir;

use crate::server::dedicated_server;

const PASSWORD: &str = "correct horse";

/// A server that requires TLS and a password, and the files that its clients need.
struct TlsServer {
    server: PostgresServer,
    temp_dir: TempDir,
    /// The CA that issued the server's certificate. `other_ca` is unrelated to it.
    ca: PathBuf,
    other_ca: PathBuf,
}

fn new_ca(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

async fn tls_server() -> Option<TlsServer> {
    let mut server = dedicated_server().await?;
    let (ca, other_ca) = (new_ca("ours"), new_ca("another"));
    let key = KeyPair::generate().unwrap();
    let names = vec!["localhost".to_owned(), "::1".to_owned()];
    let certificate = CertificateParams::new(names)
        .unwrap()
        .signed_by(&key, &ca)
        .unwrap();
    let mut connection = sqlx::ConnectOptions::connect(&options(&server.url("postgres"))).await;
    let create = format!("CREATE ROLE meta LOGIN CREATEDB PASSWORD '{PASSWORD}'");
    sqlx::raw_sql(sqlx::AssertSqlSafe(create))
        .execute(connection.as_mut().unwrap())
        .await
        .unwrap();
    let hba = "hostssl all all all scram-sha-256\nlocal all postgres trust\n";
    let (certificate, key) = (certificate.pem(), key.serialize_pem());
    let files = [
        ("server.crt", certificate.as_str()),
        ("server.key", &key),
        ("pg_hba.conf", hba),
    ];
    server.reconfigure(&files, "ssl = on").await.unwrap();
    let temp_dir = tempfile::tempdir().unwrap();
    let write = |name: &str, content: &str| {
        let path = temp_dir.path().join(name);
        std::fs::write(&path, content).unwrap();
        path
    };
    write("password", &format!("{PASSWORD}\n"));
    let (ca, other_ca) = (
        write("ca.pem", &ca.pem()),
        write("other.pem", &other_ca.pem()),
    );
    Some(TlsServer {
        server,
        temp_dir,
        ca,
        other_ca,
    })
}

fn options(url: &str) -> sqlx::postgres::PgConnectOptions {
    url.parse().unwrap()
}

impl TlsServer {
    fn store(&self, host: &str, parameters: &str) -> PostgresStore {
        let url = format!("postgres://{host}:{}/meta?{parameters}", self.server.port());
        let credentials = Credentials {
            user: Some("meta".to_owned()),
            password_file: Some(self.password_file()),
        };
        PostgresStore::new(&url, credentials).unwrap()
    }

    fn password_file(&self) -> PathBuf {
        self.temp_dir.path().join("password")
    }
}

fn me() -> Owner {
    Owner {
        cluster_id: ClusterId::parse("dmq").unwrap(),
        incarnation: Incarnation::FIRST,
        node: NodeId(1),
        directory: DirectoryId::from_u128(0),
    }
}

async fn claim_error(mut store: PostgresStore) -> String {
    let error = store.claim(&me()).await.unwrap_err();
    assert!(matches!(error, StoreError::Unavailable(_)), "{error}");
    let text = error.to_string();
    assert!(!text.contains(PASSWORD), "{text}");
    text
}

fn verify(mode: &str, ca: &Path) -> String {
    format!("sslmode={mode}&sslrootcert={}", ca.display())
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn certificate_is_verified_according_to_sslmode() {
    let Some(remote) = tls_server().await else {
        return;
    };
    for (host, parameters) in [
        ("localhost", verify("verify-full", &remote.ca)),
        ("[::1]", verify("verify-full", &remote.ca)),
        ("[::1]", "sslmode=prefer".to_owned()),
        ("127.0.0.1", verify("verify-ca", &remote.ca)),
        ("127.0.0.1", "sslmode=require".to_owned()),
    ] {
        let found = remote.store(host, &parameters).claim(&me()).await;
        assert!(found.is_ok(), "{host} {parameters}: {found:?}");
    }
    claim_error(remote.store("localhost", &verify("verify-full", &remote.other_ca))).await;
    // The certificate is only valid for `localhost` and `::1`.
    claim_error(remote.store("127.0.0.1", &verify("verify-full", &remote.ca))).await;
    let text = claim_error(remote.store("localhost", "sslmode=disable")).await;
    assert!(
        text.contains("no encryption") || text.contains("pg_hba"),
        "{text}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn password_file_is_reread_for_every_connection() {
    let Some(remote) = tls_server().await else {
        return;
    };
    let mut store = remote.store("localhost", "sslmode=require");
    std::fs::write(remote.password_file(), "wrong").unwrap();
    assert!(store.claim(&me()).await.is_err());
    std::fs::write(remote.password_file(), PASSWORD).unwrap();
    assert!(matches!(store.claim(&me()).await, Ok(DatabaseState::Empty)));
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn ca_file_is_reread_for_every_connection() {
    let Some(remote) = tls_server().await else {
        return;
    };
    let mut store = remote.store("localhost", &verify("verify-full", &remote.other_ca));
    assert!(store.claim(&me()).await.is_err());
    std::fs::copy(&remote.ca, &remote.other_ca).unwrap();
    assert!(matches!(store.claim(&me()).await, Ok(DatabaseState::Empty)));
}
