//! The Secret with which a `DmqUser`'s application connects.

mod properties;

use std::collections::{BTreeMap, HashMap};

use dmq_api::rest::scram;
use dmq_crd::names::{self, FIELD_MANAGER, annotation, key, label};
use dmq_crd::{DmqMetadataCluster, DmqUser};
use dmq_files::text;
use dmq_operator_core::entities::{Entity as _, Verdict, reason};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, Resource as _, ResourceExt as _};
use sha2::{Digest as _, Sha256};

use self::properties::{Endpoint, PASSWORD, USERNAME};
use crate::act::create::random_token;
use crate::certificates::pem_text;
use crate::error::{Error, ErrorContext as _};

/// The Secrets that the users of one quorum may involve.
pub(super) struct Secrets {
    api: Api<Secret>,
    endpoint: Option<Endpoint>,
    /// Those that the operator has written, by name.
    published: HashMap<String, Secret>,
    /// Those that are labelled as the source of a password, by name.
    sources: HashMap<String, Secret>,
}

pub(super) struct Login {
    pub(super) password: String,
    /// Changes with the password, so the quorum's credential has this salt only while it is up to
    /// date. No other key of the Secret affects it, because a new credential ends the user's tokens.
    pub(super) salt: Vec<u8>,
}

impl Secrets {
    pub(super) async fn read(client: &Client, cluster: &DmqMetadataCluster) -> Result<Self, Error> {
        let api: Api<Secret> = Api::namespaced(client.clone(), cluster.in_namespace());
        let mut endpoint = cluster
            .request(annotation::KAFKA_BOOTSTRAP)
            .and_then(Endpoint::parse);
        if let Some(endpoint) = &mut endpoint
            && cluster.request(annotation::KAFKA_CERTIFICATE).is_some()
        {
            let name = names::broker_tls(cluster.instance());
            let copy = api
                .get(&name)
                .await
                .doing(format!("reading Secret {name}"))?;
            endpoint.authorities = pem_text(&copy, key::AUTHORITIES)
                .ok()
                .filter(|it| !it.is_empty());
        }
        Ok(Self {
            published: labelled(&api, label::USER).await?,
            sources: labelled(&api, label::PASSWORD_FOR).await?,
            api,
            endpoint,
        })
    }

    /// Creates or updates the user's Secret. That comes before the credential, so that no password
    /// is ever in effect without being stored.
    pub(super) async fn publish(&self, user: &DmqUser) -> Result<Login, Verdict> {
        let name = names::user_secret(&user.name_any());
        let live = self.published.get(&name);
        let mut owners = live.iter().flat_map(|it| it.owner_references());
        if owners
            .any(|it| it.kind == DmqUser::kind(&()) && Some(&it.uid) != user.metadata.uid.as_ref())
        {
            let message =
                format!("Secret {name} belongs to an earlier DmqUser, and is about to be deleted");
            return Err(Verdict::reconciling(reason::WAITING_FOR_SECRET, message));
        }
        let stored_user = live.and_then(|it| it.data.as_ref()?.get(USERNAME));
        if stored_user.is_some_and(|it| it.0 != user.user_name().as_bytes()) {
            let message = format!(
                "Secret {name} has the password of a retained user; delete it, or rename this resource"
            );
            return Err(Verdict::stalled(reason::CONFLICT, message));
        }
        let password = self.password(user, live)?;
        let mut secret = live.cloned().unwrap_or_default();
        secret.metadata.name = Some(name.clone());
        secret
            .labels_mut()
            .insert(label::USER.to_owned(), user.name_any());
        if user.needs_clean_up() && secret.owner_references().is_empty() {
            secret.metadata.owner_references = user.owner_ref(&()).map(|it| vec![it]);
        }
        let data = properties::data(user.user_name(), &password, self.endpoint.as_ref());
        let data = data
            .into_iter()
            .map(|(key, value)| (key.to_owned(), ByteString(value.into())));
        secret.data = Some(data.collect::<BTreeMap<_, _>>());
        if live != Some(&secret) {
            secret = self.write(&secret, live.is_some()).await?;
        }
        Ok(Login {
            salt: salt(&secret, &password),
            password,
        })
    }

    fn password(&self, user: &DmqUser, published: Option<&Secret>) -> Result<String, Verdict> {
        let Some(source) = user.password_source() else {
            let stored =
                published.filter(|it| it.data.as_ref().is_some_and(|it| it.contains_key(PASSWORD)));
            return stored.map_or_else(|| Ok(random_token()), |it| parse_password(it, PASSWORD));
        };
        let (name, wanted) = (&source.name, user.name_any());
        let secret = self.sources.get(name);
        let Some(secret) =
            secret.filter(|it| it.labels().get(label::PASSWORD_FOR) == Some(&wanted))
        else {
            let message = format!(
                "There is no Secret {name} with the label {}={wanted}",
                label::PASSWORD_FOR
            );
            return Err(Verdict::reconciling(reason::WAITING_FOR_SECRET, message));
        };
        parse_password(secret, &source.key)
    }

    async fn write(&self, secret: &Secret, exists: bool) -> Result<Secret, Verdict> {
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        let name = secret.name_any();
        let written = if exists {
            self.api.replace(&name, &params, secret).await
        } else {
            self.api.create(&params, secret).await
        };
        if matches!(&written, Err(kube::Error::Api(status)) if status.is_already_exists()) {
            let message = format!("Secret {name} exists, but the operator did not create it");
            return Err(Verdict::stalled(reason::CONFLICT, message));
        }
        Ok(written.doing(format!("writing Secret {name}"))?)
    }
}

/// Lets the user's Secret outlive its resource, so that the next one finds the same password.
pub(super) async fn disown(user: &DmqUser, client: Client) -> Result<(), Error> {
    let api: Api<Secret> = Api::namespaced(client, &user.namespace().unwrap_or_default());
    let selector = format!("{}={}", label::USER, user.name_any());
    for (name, mut secret) in labelled(&api, &selector).await? {
        let owners = secret.owner_references_mut();
        let count = owners.len();
        owners.retain(|owner| Some(&owner.uid) != user.metadata.uid.as_ref());
        if owners.len() < count {
            let replaced = api.replace(&name, &PostParams::default(), &secret).await;
            replaced.doing(format!("writing Secret {name}"))?;
        }
    }
    Ok(())
}

/// Lists by label, so that no spec can make the operator read any other Secret.
async fn labelled(api: &Api<Secret>, label: &str) -> Result<HashMap<String, Secret>, Error> {
    let list = api.list(&ListParams::default().labels(label)).await;
    let all = list.doing(format!("listing the Secrets with the label {label}"))?;
    Ok(all.into_iter().map(|it| (it.name_any(), it)).collect())
}

/// Accepts a password as an editor or `echo` saves it.
fn parse_password(secret: &Secret, key: &str) -> Result<String, Verdict> {
    let bytes = secret.data.as_ref().and_then(|it| it.get(key));
    let decoded = bytes
        .and_then(|it| text::decode(&it.0).ok())
        .unwrap_or_default();
    let password = decoded.trim_end_matches(['\r', '\n']);
    if password.is_empty() || password.contains(char::is_control) {
        let message = format!(
            "The key {key} of Secret {} must have one line of text",
            secret.name_any()
        );
        return Err(Verdict::stalled(reason::WAITING_FOR_SECRET, message));
    }
    Ok(password.to_owned())
}

/// Any client can learn a salt. The UID, which is random and as private as the Secret's metadata,
/// keeps it from testing guesses against that.
fn salt(secret: &Secret, password: &str) -> Vec<u8> {
    let uid = secret.uid().unwrap_or_default();
    let digest = Sha256::digest(format!("{uid}/{password}"));
    scram::salt(
        digest
            .iter()
            .fold(0, |number, byte| number << 8 | u128::from(*byte)),
    )
}
