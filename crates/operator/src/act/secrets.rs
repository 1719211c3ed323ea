//! Writes the Secrets for TLS and accounts.

use std::collections::BTreeSet;

use dmq_crd::TlsPort;
use dmq_crd::names::{self, annotation, key};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};

use super::create::random_token;
use super::{Actor, post_params};
use crate::brokers::EarlierVersions;
use crate::certificates::brokers::{keystore, published_bundle};
use crate::certificates::{
    InSecret as _, Pair, authorities, issue, issue_client, new_authority, pem_text, signer_keys,
    signers, to_pem,
};
use crate::error::{Error, ErrorContext as _};
use crate::observe::{broker_source_name, source_name};
use crate::observed::{Certificate, PortSecrets, Source};
use crate::plan::{SecretChange, record_publication};

/// An error while building the contents of a Secret.
type Failure = Box<dyn std::error::Error + Send + Sync>;

impl Actor<'_> {
    pub(super) async fn change_secret(&self, change: &SecretChange) -> Result<bool, Error> {
        let failed = |why: Failure| Error::Unusable(format!("failed to {change}: {why}"));
        let name = &self.key.name;
        let secret = match change {
            SecretChange::Request(port) => {
                let spec = &self.port(*port).map_err(failed)?.spec;
                let mut changed = false;
                for request in self.desired.certificate_requests(*port, spec) {
                    changed |= self.apply(&request).await?;
                }
                return Ok(changed);
            }
            SecretChange::Reissue(certificate) => return self.reissue(certificate).await,
            SecretChange::CreateAuthority(port) => self.authority(*port),
            SecretChange::Trust(port, trusted) => self
                .current_pair(*port)
                .and_then(|pair| self.mounted(*port, &pair, trusted)),
            SecretChange::Issue(port, trusted) => self
                .next_pair(*port)
                .and_then(|pair| self.mounted(*port, &pair, trusted)),
            SecretChange::Publish => self.client_ca(),
            SecretChange::RecordKafkaTrust { trusted, signers } => {
                self.kafka_trust(trusted, signers)
            }
            SecretChange::PublishKafka => self.kafka_brokers(),
            SecretChange::CreateToken(role) => Ok(self
                .desired
                .secret(names::token(name, *role), &[(key::TOKEN, &random_token())])),
            SecretChange::WriteAccounts => self.accounts(),
        };
        self.write_secret(secret.map_err(failed)?).await
    }

    fn authority(&self, port: TlsPort) -> Result<Secret, Failure> {
        let (name, days) = (&self.key.name, self.port(port)?.spec.authority_days);
        let pair = new_authority(&format!("{name} {port}"), days, self.observation.state.now)?;
        Ok(self
            .desired
            .secret(port.authority_name(name), &pair.with(&pair.certificate)))
    }

    fn current_pair(&self, port: TlsPort) -> Result<Pair, Failure> {
        let name = port.mounted_name(&self.key.name);
        Ok(Pair::of(self.observation.secrets.get(&name)?)?)
    }

    fn next_pair(&self, port: TlsPort) -> Result<Pair, Failure> {
        let PortSecrets {
            spec,
            names,
            source,
            ..
        } = self.port(port)?;
        let (days, now) = (spec.certificate_days, self.observation.state.now);
        if port == TlsPort::Kafka
            && let Some((_, oldest)) = self.kafka_signers().first()
        {
            return Ok(issue(oldest, names, days, now)?);
        }
        let from = source_name(&self.key.name, port, spec);
        let pair = Pair::of(self.observation.secrets.get(&from)?)?;
        match source {
            Source::Given(_) => Ok(pair),
            Source::Own(_) => Ok(issue(&pair, names, days, now)?),
        }
    }

    /// Builds the Secret that the pods mount. Trusted CAs are collected from the source Secret, the
    /// currently mounted Secret, `<name>-client-ca` and `<name>-kafka-trust`.
    fn mounted(
        &self,
        port: TlsPort,
        pair: &Pair,
        trusted: &BTreeSet<String>,
    ) -> Result<Secret, Failure> {
        let name = port.mounted_name(&self.key.name);
        let others = [
            name.clone(),
            names::client_ca(&self.key.name),
            names::kafka_trust(&self.key.name),
        ];
        let trusted = self.trusted_pem(port, &others, trusted)?;
        Ok(self.desired.secret(name, &pair.with(&trusted)))
    }

    /// Finds the `trusted` CAs in the port's source and in those of the `others` that exist.
    fn trusted_pem(
        &self,
        port: TlsPort,
        others: &[String],
        trusted: &BTreeSet<String>,
    ) -> Result<String, Failure> {
        let source = source_name(&self.key.name, port, &self.port(port)?.spec);
        let mut known = authorities(self.observation.secrets.get(&source)?)?;
        for earlier in others {
            known.extend(
                self.observation
                    .secrets
                    .get(earlier)
                    .and_then(authorities)
                    .unwrap_or_default(),
            );
        }
        known.retain(|fingerprint, _| trusted.contains(fingerprint));
        Ok(to_pem(known.values()))
    }

    fn kafka_signers(&self) -> Vec<(Certificate, Pair)> {
        let trust = self
            .observation
            .secrets
            .get(&names::kafka_trust(&self.key.name));
        trust.map_or_default(signers)
    }

    /// Builds `<name>-kafka-trust`.
    fn kafka_trust(
        &self,
        trusted: &BTreeSet<String>,
        signers: &[String],
    ) -> Result<Secret, Failure> {
        let (port, name) = (TlsPort::Kafka, names::kafka_trust(&self.key.name));
        let mut others = vec![name.clone()];
        others.extend(broker_source_name(&self.observation.state.cluster));
        let trusted = self.trusted_pem(port, &others, trusted)?;
        let mut known = self.kafka_signers();
        if let Source::Own(Some(own)) = &self.port(port)?.source {
            let newest = self
                .observation
                .secrets
                .get(&port.authority_name(&self.key.name))?;
            known.push((own.clone(), Pair::of(newest)?));
        }
        let keys: Vec<[String; 2]> = (0..signers.len()).map(signer_keys).collect();
        let mut data = vec![(key::AUTHORITIES, trusted.as_str())];
        for (signer, [certificate, private_key]) in signers.iter().zip(&keys) {
            let found = known.iter().find(|(one, _)| one.fingerprint == *signer);
            let (_, pair) = found.ok_or("the private key of a CA is missing")?;
            data.push((certificate.as_str(), pair.certificate.as_str()));
            data.push((private_key.as_str(), pair.key.as_str()));
        }
        Ok(self.desired.secret(name, &data))
    }

    /// Builds `<name>-kafka`. A certificate that the operator issues lasts as long as its CA,
    /// because brokers do not reload it.
    fn kafka_brokers(&self) -> Result<Secret, Failure> {
        let (name, observed, secrets) = (
            &self.key.name,
            &self.observation.state,
            &self.observation.secrets,
        );
        let pair = if let Source::Own(Some(own)) = &self.port(TlsPort::Kafka)?.source {
            let authority = Pair::of(secrets.get(&TlsPort::Kafka.authority_name(name))?)?;
            let common_name = names::kafka_broker(name);
            issue_client(&authority, &common_name, own.not_after, observed.now)?
        } else {
            let from = broker_source_name(&observed.cluster);
            Pair::of(secrets.get(&from.ok_or("spec.kafka.brokerSecretRef is not set")?)?)?
        };
        let keystore = keystore(&pair)?;
        let trusted = pem_text(secrets.get(&names::kafka_trust(name))?, key::AUTHORITIES)?;
        let data = [(key::KEYSTORE, &*keystore), (key::AUTHORITIES, &*trusted)];
        let mut secret = self.desired.secret(names::kafka(name), &data);
        let live = secrets.get(&names::kafka(name));
        let mut earlier = live.map_or_default(|it| EarlierVersions::of(&it.metadata));
        let next = published_bundle(&secret).ok_or("the certificate's CA is not trusted")?;
        record_publication(observed, &next, &mut earlier);
        earlier.write_to(&mut secret.metadata);
        Ok(secret)
    }

    fn client_ca(&self) -> Result<Secret, Failure> {
        let name = &self.key.name;
        let mounted = self
            .observation
            .secrets
            .get(&TlsPort::Clients.mounted_name(name))?;
        let trusted = pem_text(mounted, key::AUTHORITIES)?;
        Ok(self
            .desired
            .secret(names::client_ca(name), &[(key::AUTHORITIES, &*trusted)]))
    }

    fn accounts(&self) -> Result<Secret, Failure> {
        let (name, auth) = (
            &self.key.name,
            self.observation.state.cluster.spec.auth.as_ref(),
        );
        let file = self
            .observation
            .secrets
            .accounts_file(name, auth.ok_or("spec.auth is not set")?)?;
        Ok(self
            .desired
            .secret(names::mounted_accounts(name), &[(key::ACCOUNTS, &file)]))
    }

    fn port(&self, port: TlsPort) -> Result<&PortSecrets, Failure> {
        let ports = &self.observation.state.security.ports;
        Ok(ports.get(&port).ok_or("TLS is not enabled on this port")?)
    }

    /// Creates a Secret, or replaces the observed version. Both fail if another operator wrote it
    /// first.
    async fn write_secret(&self, mut secret: Secret) -> Result<bool, Error> {
        let api: Api<Secret> = Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let (name, now) = (secret.name_any(), self.observation.state.now.to_string());
        let live = self.observation.secrets.get(&name).ok();
        if let Some(live) = live {
            // Preserve labels and annotations added by other tools.
            let versions = secret
                .annotations_mut()
                .remove_entry(annotation::EARLIER_VERSIONS);
            secret = Secret {
                data: secret.data,
                ..live.clone()
            };
            secret.annotations_mut().extend(versions);
        }
        secret
            .annotations_mut()
            .insert(annotation::CHANGED_AT.to_owned(), now);
        let written = match live {
            Some(_) => api.replace(&name, &post_params(), &secret).await,
            None => api.create(&post_params(), &secret).await,
        };
        written
            .map(|_| true)
            .doing(format!("writing Secret {name}"))
    }
}
