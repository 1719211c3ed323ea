//! Test fixtures that generate certificates and PEM files. The tests of `dmq-rest` share this file.

use std::fs;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
use tempfile::TempDir;

use super::{TlsConfig, TlsFile, TlsFiles};

pub(crate) type Authority = CertifiedIssuer<'static, KeyPair>;

pub(crate) fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Returns parameters for a certificate with these SANs that effectively never expires.
pub(crate) fn certificate(names: &[&str]) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    let name = |name: &&str| match name.parse() {
        Ok(address) => SanType::IpAddress(address),
        Err(_) if name.contains(':') => SanType::URI((*name).try_into().unwrap()),
        Err(_) => SanType::DnsName((*name).try_into().unwrap()),
    };
    params.subject_alt_names = names.iter().map(name).collect();
    params
}

/// A node's PEM files in a temporary directory.
pub(crate) struct Files(pub(crate) TempDir);

impl Files {
    pub(crate) fn new(params: &CertificateParams, by: &Authority, trusted: &[&Authority]) -> Self {
        let files = Self(tempfile::tempdir().unwrap());
        files.renew(params, by);
        files.trust(trusted);
        files
    }

    /// Creates valid files for node `id`, issued by and trusting `by`.
    pub(crate) fn of(id: u32, by: &Authority) -> Self {
        Self::new(&certificate(&[&format!("dmq://dmq/node/{id}")]), by, &[by])
    }

    pub(crate) fn renew(&self, params: &CertificateParams, by: &Authority) {
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, by).unwrap();
        self.write("key", &key.serialize_pem());
        self.write("certificate", &certificate.pem());
    }

    pub(crate) fn trust(&self, authorities: &[&Authority]) {
        let all: Vec<String> = authorities.iter().map(|one| one.pem()).collect();
        self.write("authorities", &all.concat());
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    pub(crate) fn config(&self, is_required: bool) -> TlsConfig {
        let file = |setting, name: &str| TlsFile {
            setting,
            path: self.0.path().join(name),
        };
        let files = TlsFiles {
            certificate: file("tls.peers.certificate-file", "certificate"),
            key: file("tls.peers.key-file", "key"),
            authorities: Some(file("tls.peers.ca-file", "authorities")),
        };
        TlsConfig { is_required, files }
    }
}
