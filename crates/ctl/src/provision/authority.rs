//! The CAs in the working directory, and the certificates that they issue.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context as _, anyhow, bail, ensure};
use dmq_api::certificates::check_pair;
use dmq_ca::{Pair, issue_as, new_authority};
use dmq_files::pem::clean_pem;
use jiff::Timestamp;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::extensions::GeneralName;

use super::workspace::Workspace;

const AUTHORITY_DAYS: i32 = 3650;

#[derive(Clone, Copy)]
pub(super) struct Issuance {
    /// Whether to replace the certificates that exist.
    pub(super) renews: bool,
    pub(super) days: u16,
    pub(super) now: Timestamp,
}

/// Where a certificate and its key are stored.
#[derive(Clone, Copy)]
pub(super) enum Form {
    /// In `NAME.pem` and `NAME.key`.
    Separate,
    /// Together in `NAME.store`, as Kafka reads them.
    Keystore,
}

/// The CA in `NAME.pem` and `NAME.key`. During a rotation, `old-NAME.pem` is trusted too.
pub(super) struct Authority {
    name: &'static str,
    certificate: String,
    /// The user may keep the key elsewhere while nothing has to be issued.
    key: Option<String>,
    trusted: String,
    /// What the hosts trusted before this run.
    trusted_before: String,
    issuance: Issuance,
    /// When the first of the CA and its certificates expires.
    pub(super) first_expiry: Timestamp,
}

impl Authority {
    /// Reads a CA, or creates it if it has never existed or is being rotated. The admin gets a copy
    /// of what the hosts trust, which also marks the CA as one that this command manages.
    pub(super) fn open(
        workspace: &mut Workspace,
        name: &'static str,
        issuance: Issuance,
    ) -> anyhow::Result<Self> {
        let (certificate_file, key_file) = (format!("{name}.pem"), format!("{name}.key"));
        let old = read_pem(workspace, &format!("old-{certificate_file}"))?;
        let copy = format!("admin/{certificate_file}");
        if old.is_some() {
            ensure!(
                workspace.had_generated(|file| file == copy),
                "old-{certificate_file} is from a rotation by hand, and the hosts would trust that \
                 CA again; finish the rotation if you have not, and delete the file"
            );
            workspace.warnings.push(format!(
                "the hosts still trust old-{certificate_file}; finish the rotation with \
                 docs/guides/secure.md"
            ));
        }
        let key = read_pem(workspace, &key_file)?;
        let (certificate, key) = match read_pem(workspace, &certificate_file)? {
            Some(certificate) => (certificate, key),
            None if key.is_some() => bail!(
                "{key_file} exists, but {certificate_file} is missing; restore it, or delete the \
                 key if no host has been deployed with it"
            ),
            None => {
                ensure!(
                    old.is_none() || !issuance.renews,
                    "the hosts do not trust the new {name} yet; run the command without --renew, \
                     and deploy the files first"
                );
                let pair = new_authority(&format!("DMQ {name}"), AUTHORITY_DAYS, issuance.now)?;
                if old.is_some() {
                    workspace.create(&certificate_file, pair.certificate.as_str().into());
                } else {
                    workspace.source(&certificate_file, &pair.certificate)?;
                }
                workspace.create(&key_file, pair.key.as_str().into());
                (pair.certificate, Some(pair.key))
            }
        };
        let own = describe(&certificate).context(certificate_file.clone())?;
        ensure!(
            own.is_ca,
            "{certificate_file} is not the certificate of a CA"
        );
        let trusted = old.unwrap_or_default() + &certificate;
        ensure!(
            !trusted.contains("PRIVATE KEY"),
            "{certificate_file} or its old- file contains a private key, which must not reach the \
             hosts; keep the key in {key_file}"
        );
        let authority = Self {
            name,
            certificate,
            key,
            trusted,
            trusted_before: read_pem(workspace, &copy)?.unwrap_or_default(),
            issuance,
            first_expiry: own.not_after,
        };
        authority.trust_in(workspace, "admin")?;
        Ok(authority)
    }

    /// Puts the trusted CA certificates into a directory.
    pub(super) fn trust_in(&self, workspace: &mut Workspace, dir: &str) -> anyhow::Result<()> {
        workspace.generate(&format!("{dir}/{}.pem", self.name), self.trusted.as_str())
    }

    /// Issues the certificate at `path`, without an extension, unless one with these names exists,
    /// has its key and is not to be renewed.
    pub(super) fn certify(
        &mut self,
        workspace: &mut Workspace,
        path: &str,
        form: Form,
        common_name: &str,
        names: &BTreeSet<String>,
    ) -> anyhow::Result<()> {
        let [certificate_file, key_file] = match form {
            Form::Separate => ["pem", "key"],
            Form::Keystore => ["store", "store"],
        }
        .map(|extension| format!("{path}.{extension}"));
        let existing = workspace
            .read(&certificate_file)?
            .zip(workspace.read(&key_file)?);
        let read = |workspace: &Workspace| {
            let certificate = read_pem(workspace, &certificate_file)?.unwrap_or_default();
            describe(&certificate).context(certificate_file.clone())
        };
        let existing = existing.filter(|(certificate, key)| is_pair(certificate, key));
        let fits = read(workspace).is_ok_and(|leaf| names.is_subset(&leaf.names));
        if let Some((certificate, key)) = existing.filter(|_| fits && !self.issuance.renews) {
            workspace.keep(&certificate_file, &certificate);
            workspace.keep(&key_file, &key);
        } else {
            let Issuance { days, now, .. } = self.issuance;
            let signer = self
                .signer()
                .with_context(|| format!("cannot issue {certificate_file}"))?;
            let pair = issue_as(&signer, common_name, names, days.into(), now)?;
            match form {
                Form::Separate => {
                    workspace.generate(&certificate_file, pair.certificate)?;
                    workspace.generate(&key_file, pair.key)?;
                }
                Form::Keystore => workspace.generate(&key_file, pair.key + &pair.certificate)?,
            }
        }
        let leaf = read(workspace)?;
        ensure!(
            leaf.has_issuer_in(&self.trusted).context(self.name)?,
            "{certificate_file} was not issued by {0}.pem or old-{0}.pem; keep the CA that issued it \
             as old-{0}.pem until you have deployed certificates from --renew",
            self.name
        );
        self.first_expiry = self.first_expiry.min(leaf.not_after);
        Ok(())
    }

    /// Fails if the hosts would stop trusting a certificate that the user has issued.
    pub(super) fn check_own(&self, workspace: &Workspace, file: &str) -> anyhow::Result<()> {
        let Some(leaf) = read_pem(workspace, file)?.and_then(|pem| describe(&pem).ok()) else {
            return Ok(());
        };
        ensure!(
            leaf.has_issuer_in(&self.trusted)? || !leaf.has_issuer_in(&self.trusted_before)?,
            "the hosts would stop trusting the CA of {file}, which --renew does not replace; keep \
             that CA until you have followed \"Renew your own certificates\" in \
             docs/guides/secure-kafka.md"
        );
        Ok(())
    }

    fn signer(&self) -> anyhow::Result<Pair> {
        let name = self.name;
        let key = self.key.clone();
        let pair = Pair {
            certificate: self.certificate.clone(),
            key: key.with_context(|| format!("{name}.key is needed to issue a certificate"))?,
        };
        ensure!(
            pair.can_sign(),
            "{name}.key must be an unencrypted PKCS#8 key"
        );
        ensure!(
            is_pair(pair.certificate.as_bytes(), pair.key.as_bytes()),
            "{name}.key does not match the first certificate in {name}.pem"
        );
        ensure!(
            describe(&pair.certificate)?.not_after > self.issuance.now,
            "{name}.pem has expired; rotate the CA with docs/guides/secure.md"
        );
        Ok(pair)
    }
}

/// Whether a key belongs to the first certificate in a file.
fn is_pair(certificate: &[u8], key: &[u8]) -> bool {
    let certificate = CertificateDer::from_pem_slice(&clean_pem(certificate)).ok();
    let key = PrivateKeyDer::from_pem_slice(&clean_pem(key)).ok();
    let pair = certificate.zip(key);
    pair.is_some_and(|(certificate, key)| check_pair(&[certificate], &key).is_ok())
}

/// Returns the names in a file's first certificate, if it has one.
pub(super) fn names_in(workspace: &Workspace, file: &str) -> anyhow::Result<BTreeSet<String>> {
    let leaf = read_pem(workspace, file)?.and_then(|pem| describe(&pem).ok());
    Ok(leaf.map_or_default(|leaf| leaf.names))
}

fn read_pem(workspace: &Workspace, name: &str) -> anyhow::Result<Option<String>> {
    let file = workspace.read(name)?;
    Ok(file.map(|file| String::from_utf8_lossy(&clean_pem(&file)).trim().to_owned() + "\n"))
}

struct Description {
    subject: Vec<u8>,
    issuer: Vec<u8>,
    names: BTreeSet<String>,
    is_ca: bool,
    not_after: Timestamp,
}

impl Description {
    fn has_issuer_in(&self, authorities: &str) -> anyhow::Result<bool> {
        let signers = describe_all(authorities)?;
        Ok(signers.iter().any(|signer| signer.subject == self.issuer))
    }
}

/// Describes the first certificate in a PEM file.
fn describe(pem: &str) -> anyhow::Result<Description> {
    let first = describe_all(pem)?.into_iter().next();
    first.context("expected a PEM certificate")
}

fn describe_all(pem: &str) -> anyhow::Result<Vec<Description>> {
    let mut all = Vec::new();
    for der in CertificateDer::pem_slice_iter(pem.as_bytes()) {
        // The parser's error may quote a line of a private key.
        let der = der.map_err(|_| anyhow!("invalid PEM"))?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&der)?;
        let not_after = Timestamp::from_second(parsed.validity().not_after.timestamp());
        let alternatives = parsed.subject_alternative_name()?;
        let names = alternatives
            .iter()
            .flat_map(|extension| &extension.value.general_names);
        all.push(Description {
            names: names.filter_map(text_of).collect(),
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            is_ca: parsed.is_ca(),
            not_after: not_after.unwrap_or(Timestamp::MAX),
        });
    }
    Ok(all)
}

fn text_of(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(text) | GeneralName::URI(text) => Some(text.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    }
}
