//! Decides what the listener would do with a keystore.

use dmq_kafka::principal_mapper::PrincipalMapper;
use dmq_runtime::net::tls::kafka::{ClientVerifier, Leaf, certified_key, explain};
use dmq_runtime::net::tls::keystore::KeyEntry;
use dmq_runtime::net::tls::validity;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier as _;
use rustls::{CertificateError, Error};

use super::hosts::Names;
use super::source::Source;

pub(super) enum Verdict {
    Fine(String),
    Warning(String),
    Problem(String),
}

fn subject(certificate: &CertificateDer<'_>) -> Option<String> {
    let principal = Leaf::parse(certificate).ok()?.principal()?;
    principal.strip_prefix("User:").map(str::to_owned)
}

fn name(entry: &KeyEntry) -> String {
    let subject = subject(&entry.chain[0]);
    subject.map_or_else(|| "the certificate".to_owned(), |it| format!("`{it}`"))
}

/// Whether the node can load the controller's certificate, and brokers would find it valid.
pub(super) fn server(entry: &KeyEntry, now: UnixTime) -> Verdict {
    let key = entry.key.as_ref().map_err(String::clone);
    let loaded = key.and_then(|key| certified_key(&entry.chain, key).map_err(|it| it.to_string()));
    let defect = match (loaded, validity(&entry.chain[0])) {
        (Err(reason), _) => reason,
        (_, Some(valid)) if now.as_secs() > valid.end => "it has expired; renew it".to_owned(),
        (_, Some(valid)) if now.as_secs() < valid.start => {
            "it is not valid yet; check the clock".to_owned()
        }
        _ => return Verdict::Fine(format!("the node can serve {}", name(entry))),
    };
    Verdict::Problem(format!("the node cannot serve {}: {defect}", name(entry)))
}

/// Whether brokers would accept the controller's certificate for the node's hosts.
pub(super) fn hosts(
    entry: &KeyEntry,
    given: &[String],
    controller: &Source,
    clients: &[Result<Source, String>],
) -> Verdict {
    let hosts = match given {
        [] => controller.hosts(),
        given => given.to_vec(),
    };
    if hosts.is_empty() {
        return Verdict::Warning("the node's host was not checked; pass it with --host".to_owned());
    }
    let names = Names::of(&entry.chain[0]);
    let Some(missing) = hosts.iter().find(|host| !names.cover(host)) else {
        return Verdict::Fine(format!("the certificate covers {}", hosts.join(", ")));
    };
    let cause = format!("the certificate does not cover {missing}, but {names}");
    // A keystore does not show its client's settings, which are usually the controller's.
    let default = controller.verifies_hosts().unwrap_or(true);
    let mut clients = clients.iter().flatten().peekable();
    let is_verified = match clients.peek() {
        Some(_) => clients.any(|client| client.verifies_hosts().unwrap_or(default)),
        None => default,
    };
    if is_verified {
        Verdict::Problem(format!(
            "{cause}; give the node one of those hosts, or reissue the certificate with the host \
             in its subjectAltName"
        ))
    } else {
        Verdict::Warning(format!(
            "{cause}; this works only while ssl.endpoint.identification.algorithm is empty on \
             every client"
        ))
    }
}

/// Whether the listener would accept each key of a client, and as which principal.
pub(super) fn client(
    client: &Source,
    verifier: &ClientVerifier,
    mapper: &PrincipalMapper,
    now: UnixTime,
) -> Vec<Verdict> {
    let entries = match client.key_entries() {
        Ok(entries) => entries,
        Err(reason) => return vec![Verdict::Problem(reason)],
    };
    let verify = |it: &KeyEntry| verifier.verify_client_cert(&it.chain[0], &it.chain[1..], now);
    let results: Vec<_> = entries.iter().map(verify).collect();
    let has_sasl = client.protocol().is_some_and(|it| it.starts_with("SASL"));
    if entries.is_empty() {
        return vec![if has_sasl {
            Verdict::Fine("it logs in with SASL, and has no certificate".to_owned())
        } else {
            Verdict::Problem(
                "it has no key, and the listener requires a certificate unless a client logs in \
                 with SASL; give it a keystore"
                    .to_owned(),
            )
        }];
    }
    // Java sends only a certificate from one of the CAs that the server lists.
    let has_alternative = has_sasl || results.iter().any(Result::is_ok);
    let verdicts = entries.iter().zip(results).map(|(entry, result)| {
        let name = name(entry);
        match result {
            Ok(_) if has_sasl => Verdict::Fine(format!("{name} is accepted, and SASL names it")),
            Ok(_) => match subject(&entry.chain[0]).map(|subject| mapper.map(&subject)) {
                Some(Ok(user)) => Verdict::Fine(format!("{name} is accepted as User:{user}")),
                Some(Err(cause)) => Verdict::Problem(format!(
                    "{name} gets no user name, because {cause}; change the mapping rules"
                )),
                None => Verdict::Problem("the subject is malformed; reissue it".to_owned()),
            },
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) if has_alternative => {
                Verdict::Warning(format!("{name} is not used, as its issuer is not trusted"))
            }
            Err(error) => Verdict::Problem(format!("{name} is rejected: {}", explain(&error))),
        }
    });
    verdicts.collect()
}
