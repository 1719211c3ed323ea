//! Reads the TLS and account Secrets, and summarises them for `operator-core`.

use std::collections::BTreeMap;
use std::fmt;

use dmq_api::rest::security::fingerprint;
use dmq_crd::names::{self, annotation, key};
use dmq_crd::{Auth, CertificateSource, Certificates, TlsPort};
use dmq_files::accounts::{self, Account};
use dmq_files::tokens::TokenFile;
use futures::future::try_join_all;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::json;

use super::cert_manager::{outliving, unissued};
use super::reads::Reader;
use super::{Observation, kafka};
use crate::access::Token;
use crate::certificates::{authorities, authority_of, bundle, usable_bundle, value};
use crate::desired::{APPLIED, Desired, OwnedResource};
use crate::error::{Error, ErrorContext as _};
use crate::observed::{AccountSecrets, Pod, PortSecrets, Protection, Security, Source};
use crate::plan;

/// The account names of the tokens that the operator generates.
const TOKEN_ACCOUNTS: [&str; 3] = ["broker-token", "writer-token", "reader-token"];

/// Secrets by name. The `Debug` output omits their contents.
#[derive(Default)]
pub struct Secrets(BTreeMap<String, Secret>);

impl Secrets {
    pub fn get(&self, name: &str) -> Result<&Secret, String> {
        self.0.get(name).ok_or_else(|| "not found".to_owned())
    }

    /// Builds the nodes' `auth.file`. If the user's accounts are invalid, the previous ones are
    /// kept, so that a leaked token can still be rotated.
    pub fn accounts_file(&self, name: &str, auth: &Auth) -> Result<String, String> {
        self.requested_file(name, auth).or_else(|_| {
            let mut earlier = self.accounts(&names::mounted_accounts(name))?;
            earlier.retain(|account| !TOKEN_ACCOUNTS.contains(&&*account.principal.to_string()));
            self.file_with(earlier, name, auth)
        })
    }

    /// Builds the accounts file that the spec requests.
    fn requested_file(&self, name: &str, auth: &Auth) -> Result<String, String> {
        for role in &auth.tokens {
            self.check_token_file(&names::token(name, *role))?;
        }
        let users = auth.users_secret_ref.as_ref().map(|users| {
            self.accounts(&users.name)
                .map_err(|why| format!("spec.auth.usersSecretRef: Secret {}: {why}", users.name))
        });
        let file = self.file_with(users.transpose()?.unwrap_or_default(), name, auth);
        file.map_err(|why| format!("spec.auth: {why}"))
    }

    /// An invalid file grants nothing, which its owner must learn. A blank one is generated again.
    fn check_token_file(&self, secret: &str) -> Result<(), String> {
        let file = self
            .get(secret)
            .and_then(|secret| value(secret, key::TOKEN));
        match file.unwrap_or_default() {
            file if file.trim_ascii().is_empty() => Ok(()),
            file => TokenFile::parse(file)
                .map(drop)
                .map_err(|why| format!("spec.auth.tokens: Secret {secret}: {why}")),
        }
    }

    fn accounts(&self, secret: &str) -> Result<Vec<Account>, String> {
        accounts::parse(value(self.get(secret)?, key::ACCOUNTS)?)
    }

    /// Builds and validates an accounts file from `all` plus one account per generated token.
    fn file_with(&self, mut all: Vec<Account>, name: &str, auth: &Auth) -> Result<String, String> {
        let made = auth.tokens.iter().filter_map(|role| {
            let token = Token::of(self.0.get(&names::token(name, *role))?)?;
            let role = role.as_str();
            Some(json!({"name": format!("{role}-token"), "role": role, "tokens": [accounts::hash(token.reveal())]}))
        });
        let made = json!({"accounts": made.collect::<Vec<_>>()}).to_string();
        all.extend(accounts::parse(made.as_bytes())?);
        let file = accounts::write(&all);
        accounts::parse(file.as_bytes())?;
        Ok(file)
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

/// Returns the name of the Secret that provides or signs a port's next certificate.
pub fn source_name(name: &str, port: TlsPort, spec: &Certificates) -> String {
    match (spec.mode, &spec.secret_ref) {
        (CertificateSource::Secrets, Some(given)) => given.name.clone(),
        (CertificateSource::CertManager, _) => port.issued_name(name),
        _ => port.authority_name(name),
    }
}

/// Reads the security settings from the annotations of the pods and the pod template.
pub(super) fn of_pods(
    set: Option<&StatefulSet>,
    live: &[core::Pod],
    pods: &BTreeMap<i32, Pod>,
) -> Security {
    let live = pods.iter().filter_map(|(ordinal, pod)| {
        Some((
            *ordinal,
            live.iter().find(|live| live.name_any() == pod.name)?,
        ))
    });
    Security {
        template: set
            .and_then(|set| set.spec.as_ref()?.template.metadata.as_ref())
            .map(Protection::of),
        pods: live
            .clone()
            .map(|(ordinal, pod)| (ordinal, Protection::of(&pod.metadata)))
            .collect(),
        notified_at: live
            .filter_map(|(ordinal, pod)| Some((ordinal, changed_at(pod)?)))
            .collect(),
        ..Security::default()
    }
}

/// Adds the Secrets to the observation. Must run before the nodes are queried, because their
/// responses confirm what was read here.
pub(super) async fn record(
    reader: &Reader<'_>,
    observation: &mut Observation,
    desired: &Desired<'_>,
) -> Result<(), Error> {
    let ports = TlsPort::ALL
        .into_iter()
        .filter_map(|port| Some((port, plan::certificates(&observation.state, port)?)));
    let ports: Vec<(TlsPort, Certificates)> = ports.collect();
    let cluster = std::sync::Arc::clone(&observation.state.cluster);
    let (name, auth) = (cluster.instance(), cluster.spec.auth.as_ref());
    let (written, mut given) = secret_names(name, &ports, auth);
    given.extend(kafka::broker_source_name(&cluster));
    let found = try_join_all(
        written
            .iter()
            .chain(&given)
            .map(|name| reader.get::<Secret>(name)),
    )
    .await?;
    for secret in found.into_iter().flatten() {
        if written.contains(&secret.name_any()) {
            // Track ownership, so that a Secret with another owner is reported as a conflict
            // instead of being overwritten.
            observation
                .resources
                .insert("Secret", secret.metadata.clone());
        }
        observation.secrets.0.insert(secret.name_any(), secret);
    }
    for (port, spec) in ports {
        let mut secrets = of_port(observation, desired, port, spec);
        if port == TlsPort::Kafka {
            observation.state.security.kafka = kafka::summarise(observation, &mut secrets);
        }
        if secrets.spec.mode == CertificateSource::CertManager {
            for wanted in desired.certificate_requests(port, &secrets.spec) {
                record_certificate(reader, observation, port, &wanted, &mut secrets).await?;
            }
        }
        observation.state.security.ports.insert(port, secrets);
    }
    observation.state.security.accounts =
        auth.map(|auth| of_accounts(&observation.secrets, name, auth));
    Ok(())
}

/// Returns the names of the Secrets that the operator writes, and of those that it only reads.
fn secret_names(
    name: &str,
    ports: &[(TlsPort, Certificates)],
    auth: Option<&Auth>,
) -> (Vec<String>, Vec<String>) {
    let (mut written, mut given) = (Vec::new(), Vec::new());
    for (port, spec) in ports {
        written.push(port.mounted_name(name));
        written.extend((*port == TlsPort::Clients).then(|| names::client_ca(name)));
        if *port == TlsPort::Kafka {
            written.extend([names::kafka(name), names::kafka_trust(name)]);
        }
        let list = if is_external(spec) {
            &mut given
        } else {
            &mut written
        };
        list.push(source_name(name, *port, spec));
    }
    if let Some(auth) = auth {
        written.push(names::mounted_accounts(name));
        written.extend(auth.tokens.iter().map(|role| names::token(name, *role)));
        given.extend(auth.users_secret_ref.iter().map(|users| users.name.clone()));
    }
    (written, given)
}

fn is_external(spec: &Certificates) -> bool {
    matches!(
        spec.mode,
        CertificateSource::CertManager | CertificateSource::Secrets
    )
}

fn of_port(
    observation: &Observation,
    desired: &Desired<'_>,
    port: TlsPort,
    spec: Certificates,
) -> PortSecrets {
    let (secrets, name) = (&observation.secrets, observation.state.cluster.instance());
    let from = source_name(name, port, &spec);
    let source = if is_external(&spec) {
        let usable = |secret| {
            usable_bundle(
                secret,
                port,
                &desired.needed_names(port),
                observation.state.now,
            )
        };
        let given = secrets.get(&from).and_then(usable);
        Source::Given(given.map_err(|why| format!("{}: Secret {from}: {why}", port.field())))
    } else {
        Source::Own(secrets.get(&from).ok().and_then(authority_of))
    };
    let published = secrets
        .get(&names::client_ca(name))
        .ok()
        .filter(|_| port == TlsPort::Clients);
    PortSecrets {
        spec,
        names: desired.certificate_names(port),
        source,
        needs_request: false,
        unissued: None,
        outliving: Vec::new(),
        mounted: secrets.get(&port.mounted_name(name)).and_then(bundle).ok(),
        published: published.and_then(|secret| {
            Some((
                authorities(secret).ok()?.into_keys().collect(),
                changed_at(secret)?,
            ))
        }),
    }
}

fn of_accounts(secrets: &Secrets, name: &str, auth: &Auth) -> AccountSecrets {
    // A value without a token, such as a commented-out one, is the user's and is not replaced.
    let is_missing = |role| {
        let secret = secrets.get(&names::token(name, role));
        let value = secret.and_then(|secret| value(secret, key::TOKEN));
        value.unwrap_or_default().trim_ascii().is_empty()
    };
    let mounted = secrets
        .get(&names::mounted_accounts(name))
        .and_then(|secret| value(secret, key::ACCOUNTS));
    AccountSecrets {
        missing_tokens: auth
            .tokens
            .iter()
            .copied()
            .filter(|role| is_missing(*role))
            .collect(),
        wanted: secrets
            .accounts_file(name, auth)
            .ok()
            .map(|file| fingerprint(file.as_bytes())),
        problem: secrets.requested_file(name, auth).err(),
        mounted: mounted.ok().map(fingerprint),
    }
}

/// Records whether the cert-manager Certificate is up to date and issued. Uses a list, because a
/// get cannot tell a missing CRD from a missing resource.
async fn record_certificate(
    reader: &Reader<'_>,
    observation: &mut Observation,
    port: TlsPort,
    wanted: &OwnedResource,
    secrets: &mut PortSecrets,
) -> Result<(), Error> {
    let only = ListParams::default().fields(&format!("metadata.name={}", wanted.name));
    let found = match reader.dynamic(&wanted.resource).list(&only).await {
        Err(kube::Error::Api(status)) if [403, 404].contains(&status.code) => {
            secrets.source = Source::Given(Err(format!(
                "{}: cert-manager is not installed, or the operator lacks permission to list \
                 Certificates",
                port.field()
            )));
            return Ok(());
        }
        found => found.doing(format!("reading Certificate {}", wanted.name))?,
    };
    let Some(live) = found.items.into_iter().next() else {
        secrets.needs_request = true;
        return Ok(());
    };
    let mark = wanted.body["metadata"]["annotations"][APPLIED].as_str();
    secrets.needs_request |= live.annotations().get(APPLIED).map(String::as_str) != mark;
    let secret = observation.secrets.get(&wanted.name).ok();
    (secrets.outliving).extend(secret.and_then(|it| outliving(&live, it)));
    secrets.unissued = secrets.unissued.take().or_else(|| unissued(&live));
    if let (Some(unissued), Source::Given(Err(why))) = (&secrets.unissued, &mut secrets.source) {
        // An unusable Secret is only the symptom.
        *why = format!("{}: {}", port.field(), unissued.why);
    }
    observation
        .resources
        .insert(&wanted.resource.kind, live.metadata);
    Ok(())
}

pub(super) fn changed_at(object: &impl ResourceExt) -> Option<Timestamp> {
    object
        .annotations()
        .get(annotation::CHANGED_AT)?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use dmq_crd::TokenRole;
    use k8s_openapi::ByteString;

    use super::*;

    #[test]
    fn invalid_token_secret_is_reported_and_grants_nothing() {
        let secret = |key: &str, text: &str| Secret {
            data: Some([(key.to_owned(), ByteString(text.into()))].into()),
            ..Secret::default()
        };
        let auth = Auth {
            tokens: vec![TokenRole::Writer],
            ..Auth::default()
        };
        let token = names::token("meta", TokenRole::Writer);
        let mut secrets = Secrets([(token.clone(), secret(key::TOKEN, "s3cret\n# old"))].into());
        let mounted = secrets.requested_file("meta", &auth).unwrap();
        assert!(mounted.contains("writer-token"), "{mounted}");

        secrets.0.extend([
            (token.clone(), secret(key::TOKEN, "s3cret\n// old")),
            (
                names::mounted_accounts("meta"),
                secret(key::ACCOUNTS, &mounted),
            ),
        ]);
        let problem = of_accounts(&secrets, "meta", &auth).problem.unwrap();
        assert!(problem.contains(&format!("{token}: line 2")), "{problem}");
        let file = secrets.accounts_file("meta", &auth).unwrap();
        assert!(!file.contains("writer-token"), "{file}");
    }
}
