//! Grants and revokes the access of `DmqUser` resources.

use dmq_api::rest::kafka::{AlterAclsRequest, AlterQuotasResponse, BrokerAuthorizers};
use dmq_api::rest::scram::{
    self, AlterScramRequest, ITERATIONS_DEFAULT, NewScramCredential, SHA_512, ScramCredentialKey,
};
use dmq_crd::{DmqUser, DmqUserStatus, names};
use dmq_operator_core::entities::users::{self, Rights, User, Users};
use dmq_operator_core::entities::{Claim, Progress, Verdict, reason};
use http::Method;
use kube::ResourceExt as _;
use serde::Serialize;
use serde::de::IgnoredAny;

use super::pass::Reconcile;
use super::quorum::{Change, Quorum, Writer};
use super::user_secret::{self, Login, Secrets};
use crate::error::Error;

const ACLS: &str = "/kafka/acls";
const QUOTAS: &str = "/kafka/quotas";
const AUTHORIZERS: &str = "/kafka/authorizers";

pub(super) struct State {
    users: Users,
    secrets: Secrets,
    /// The verdict on each resource whose spec the controller has.
    enforcement: Verdict,
}

impl Reconcile for DmqUser {
    type State = State;

    async fn read(quorum: &Quorum) -> Result<State, Error> {
        // No failure to ask the brokers may keep a right from being revoked.
        let brokers = quorum.read::<BrokerAuthorizers>(AUTHORIZERS).await;
        let brokers = brokers.map_err(|error| error.to_string());
        let enforcement =
            users::enforcement(brokers.as_ref().map_err(String::as_str), &quorum.cluster);
        let mut users = Users::default();
        quorum
            .read_pages(Users::ACLS, |page| users.add_acls(page))
            .await?;
        quorum
            .read_pages(Users::QUOTAS, |page| users.add_quotas(page))
            .await?;
        users.add_credentials(quorum.read(Users::CREDENTIALS).await?);
        let secrets = Secrets::read(&quorum.kubernetes, &quorum.cluster).await?;
        Ok(State {
            users,
            secrets,
            enforcement,
        })
    }

    async fn apply(
        &self,
        quorum: &Quorum,
        state: &State,
        status: &mut DmqUserStatus,
    ) -> Result<Verdict, Verdict> {
        let (name, writer) = (self.user_name(), quorum.writer(self)?);
        let checked = async {
            let mut rights = users::plan(self, &state.users, &quorum.cluster)?;
            check_rights(&writer, &mut rights).await.map(|()| rights)
        };
        let rights = match checked.await {
            Ok(rights) => rights,
            Err(verdict) => {
                if verdict.progress == Progress::Stalled {
                    restrict(self, quorum, state, status).await?;
                }
                return Err(verdict);
            }
        };
        // A deletion revokes only what the status claims, so that is stored before any change.
        if status.user_name.replace(name.to_owned()).is_none() {
            return Ok(Verdict::reconciling(
                reason::ACCEPTED,
                "The spec is applied next",
            ));
        }
        // Revoking a right must not have to wait for a Secret.
        set_rights(&writer, &rights).await?;
        sync_password(self, &writer, state, status).await?;
        Ok(state.enforcement.clone())
    }

    async fn clean_up(
        &self,
        _: &kube::Client,
        quorum: Result<(&Quorum, &State), Verdict>,
        claim: &Claim,
    ) -> Result<(), Verdict> {
        let (name, (quorum, state)) = (self.user_name(), quorum?);
        let Some(mut rights) = users::revocation(self, &state.users, &quorum.cluster) else {
            return Ok(());
        };
        let writer = quorum.writer(self)?;
        // A successor takes over the rights, and a password that the operator did not set.
        let has_successor = matches!(claim, Claim::First(_));
        let has_secret = self
            .status
            .as_ref()
            .is_some_and(|status| status.secret.is_some());
        if !has_successor || self.has_password() || has_secret {
            set_password(&writer, name, state.users.get(name), None).await?;
        }
        if has_successor {
            return Ok(());
        }
        check_rights(&writer, &mut rights).await?;
        set_rights(&writer, &rights).await
    }

    async fn disown(&self, kubernetes: kube::Client) -> Result<(), Error> {
        user_secret::disown(self, kubernetes).await
    }
}

/// Applies what a rejected spec takes away: its ACLs that are gone, its denials, and the old password.
async fn restrict(
    resource: &DmqUser,
    quorum: &Quorum,
    state: &State,
    status: &mut DmqUserStatus,
) -> Result<(), Verdict> {
    let Some(requests) = users::restrictions(resource, &state.users, &quorum.cluster) else {
        return Ok(());
    };
    let writer = quorum.writer(resource)?;
    for body in &requests {
        alter_acls_if_valid(&writer, body).await?;
    }
    let may_change =
        !resource.has_password() || users::may_rotate(resource, &state.users, &quorum.cluster);
    if status.secret.is_some() && may_change {
        sync_password(resource, &writer, state, status).await?;
    }
    Ok(())
}

async fn alter_acls_if_valid(writer: &Writer<'_>, body: &AlterAclsRequest) -> Result<(), Verdict> {
    let change = patch(ACLS, body);
    match writer.check::<_, IgnoredAny>(&change).await {
        Ok(_) => writer.write::<_, IgnoredAny>(&change).await.map(drop),
        Err(verdict) if verdict.progress == Progress::Stalled => Ok(()),
        Err(verdict) => Err(verdict),
    }
}

/// Sets the Secret's password, or deletes the one that the operator has set.
async fn sync_password(
    resource: &DmqUser,
    writer: &Writer<'_>,
    state: &State,
    status: &mut DmqUserStatus,
) -> Result<(), Verdict> {
    let name = resource.user_name();
    let user = state.users.get(name);
    if resource.has_password() {
        let login = state.secrets.publish(resource).await?;
        status.secret = Some(names::user_secret(&resource.name_any()));
        set_password(writer, name, user, Some(&login)).await?;
    } else if status.secret.is_some() {
        set_password(writer, name, user, None).await?;
        status.secret = None;
    }
    Ok(())
}

/// Also drops a change of quotas that would have no effect.
async fn check_rights(writer: &Writer<'_>, rights: &mut Rights) -> Result<(), Verdict> {
    for body in &rights.acls {
        writer.check::<_, IgnoredAny>(&patch(ACLS, body)).await?;
    }
    if let Some(body) = &rights.quotas {
        let checked: AlterQuotasResponse = writer.check(&patch(QUOTAS, body)).await?;
        // A fraction may come back from JSON with another last digit.
        rights.quotas.take_if(|_| checked.changed == 0);
    }
    Ok(())
}

async fn set_rights(writer: &Writer<'_>, rights: &Rights) -> Result<(), Verdict> {
    if let Some(body) = &rights.quotas {
        writer.write::<_, IgnoredAny>(&patch(QUOTAS, body)).await?;
    }
    for body in &rights.acls {
        writer.write::<_, IgnoredAny>(&patch(ACLS, body)).await?;
    }
    Ok(())
}

/// Makes `login` the user's only credential, or deletes them all.
async fn set_password(
    writer: &Writer<'_>,
    name: &str,
    user: &User,
    login: Option<&Login>,
) -> Result<(), Verdict> {
    let credentials = user.credentials.iter();
    let (own, others): (Vec<_>, Vec<_>) =
        credentials.partition(|it| login.is_some() && it.mechanism == SHA_512);
    let stored = own.first().map(|credential| &credential.salt_digest);
    let changed = login.filter(|login| stored != Some(&scram::salt_digest(&login.salt)));
    if changed.is_none() && others.is_empty() {
        return Ok(());
    }
    let hashed = changed.and_then(|it| {
        NewScramCredential::from_password(name, SHA_512, &it.password, &it.salt, ITERATIONS_DEFAULT)
    });
    let surplus = others.into_iter().map(|credential| {
        let mut key = ScramCredentialKey::default();
        (key.user, key.mechanism) = (name.to_owned(), credential.mechanism.clone());
        key
    });
    let mut request = AlterScramRequest::default();
    (request.set, request.delete) = (Some(Vec::from_iter(hashed)), Some(surplus.collect()));
    let change = patch(Users::CREDENTIALS, &request);
    writer.check::<_, IgnoredAny>(&change).await?;
    writer.write::<_, IgnoredAny>(&change).await.map(drop)
}

fn patch<'a, B: Serialize>(path: &str, body: &'a B) -> Change<'a, B> {
    Change {
        method: Method::PATCH,
        path: path.to_owned(),
        body,
    }
}
