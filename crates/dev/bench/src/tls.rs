//! Generates a self-signed certificate shared by all nodes, and a client config that trusts it.

use std::path::Path;
use std::sync::Arc;

use dmq_api::crypto;
use dmq_harness::local::QuorumOptions;
use rcgen::{CertificateParams, KeyPair, SanType};
use rustls::RootCertStore;
use tokio_rustls::TlsConnector;

use crate::dmq::NODES;

/// Writes the certificate and key to `directory`, enables TLS in `options`, and returns a connector
/// for the clients. The REST port is permissive because only the measured clients use TLS.
pub(crate) fn prepare(
    directory: &Path,
    options: &mut QuorumOptions,
) -> anyhow::Result<TlsConnector> {
    let mut params = CertificateParams::new(["localhost".to_owned()])?;
    for id in 1..=NODES {
        params
            .subject_alt_names
            .push(SanType::URI(format!("dmq://dmq/node/{id}").try_into()?));
    }
    let key = KeyPair::generate()?;
    let certificate = params.self_signed(&key)?;
    let (certificate_file, key_file) = (directory.join("node.pem"), directory.join("node.key"));
    std::fs::write(&certificate_file, certificate.pem())?;
    std::fs::write(&key_file, key.serialize_pem())?;
    let files = [
        ("certificate", &certificate_file),
        ("key", &key_file),
        ("ca", &certificate_file),
    ];
    for (port, mode) in [("peers", "required"), ("server", "permissive")] {
        let settings = &mut options.settings;
        settings.push((format!("tls.{port}.mode"), mode.to_owned()));
        for (name, file) in files {
            settings.push((
                format!("tls.{port}.{name}-file"),
                file.display().to_string(),
            ));
        }
    }
    let mut trusted = RootCertStore::empty();
    trusted.add(certificate.der().clone())?;
    let client = crypto::client_builder()
        .with_root_certificates(trusted)
        .with_no_client_auth();
    Ok(Arc::new(client).into())
}
