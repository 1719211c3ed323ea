//! Tests for the rights and the lifetimes of delegation tokens.

use bytes::Bytes;
use dmq_metadata::WallTime;
use kafka_protocol::ResponseError::{
    self, DelegationTokenAuthDisabled, DelegationTokenAuthorizationFailed, DelegationTokenExpired,
    DelegationTokenNotFound, DelegationTokenOwnerMismatch, DelegationTokenRequestNotAllowed,
    InvalidPrincipalType,
};
use kafka_protocol::messages::create_delegation_token_request::CreatableRenewers;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};
use uuid::Uuid;

use super::Cluster;
use crate::admin;
use crate::auth::{ANONYMOUS, Access, Client};
use crate::context::Context;
use crate::plan::Plan;
use crate::tokens::{Issuer, TokenKey, TokenPolicy};

/// Later than the time of every entry.
const START: i64 = 1 << 50;

/// A cluster whose tokens last 100 ms without a renewal, and 250 ms at most.
struct Node {
    cluster: Cluster,
    key: Option<&'static str>,
    now: i64,
    client: Client,
}

impl Node {
    fn new() -> Self {
        let mut cluster = Cluster::new();
        cluster.policy.super_users = vec!["User:root".to_owned()];
        Self {
            cluster,
            key: Some("secret"),
            now: START,
            client: Client::new("User:ann", [127, 0, 0, 1].into()),
        }
    }

    fn sender(&mut self, principal: &str) -> &mut Self {
        principal.clone_into(&mut self.client.principal);
        self
    }

    fn with_context<T>(&self, run: impl FnOnce(&Context<'_>) -> T) -> T {
        let policy = self.key.map(|key| TokenPolicy {
            key: TokenKey::new(key),
            expiry_ms: 100,
            max_lifetime_ms: 250,
        });
        let Cluster { image, topics, .. } = &self.cluster;
        let new_id = || Uuid::from_u128(topics.replace(topics.get() + 1));
        self.cluster.with_context(|context| {
            run(&Context {
                access: Access::new(&self.cluster.policy, image, &self.client, &()),
                tokens: policy.as_ref().map(|policy| Issuer {
                    policy,
                    now: WallTime(self.now),
                    new_id: &new_id,
                }),
                ..*context
            })
        })
    }

    fn send<Q, R>(&mut self, handler: fn(Q, i16, &Context<'_>) -> Plan<R>, request: Q) -> R {
        let plan = self.with_context(|context| handler(request, 2, context));
        let commands = plan.commands.into_iter();
        let outcomes = commands.map(|it| Ok(self.cluster.execute(it, false).unwrap()));
        let outcomes = outcomes.collect();
        self.with_context(|context| (plan.respond)(context, outcomes))
    }

    /// An empty owner is the sender.
    fn create(
        &mut self,
        owner: &str,
        renewer: &str,
    ) -> Result<CreateDelegationTokenResponse, ResponseError> {
        let (kind, name) = renewer.split_once(':').unwrap();
        let renewer = CreatableRenewers::default()
            .with_principal_type(kind.to_owned().into())
            .with_principal_name(name.to_owned().into());
        let request = CreateDelegationTokenRequest::default()
            .with_owner_principal_type(Some("User".into()))
            .with_owner_principal_name(Some(owner.to_owned().into()))
            .with_renewers(vec![renewer]);
        let response = self.send(admin::create_token, request);
        ResponseError::try_from_code(response.error_code).map_or(Ok(response), Err)
    }

    fn renew(&mut self, hmac: &Bytes, period_ms: i64) -> Result<i64, ResponseError> {
        let request = RenewDelegationTokenRequest::default().with_hmac(hmac.clone());
        let response = self.send(admin::renew_token, request.with_renew_period_ms(period_ms));
        expiry(response.error_code, response.expiry_timestamp_ms)
    }

    fn expire(&mut self, hmac: &Bytes, period_ms: i64) -> Result<i64, ResponseError> {
        let mut request = ExpireDelegationTokenRequest::default().with_hmac(hmac.clone());
        request.expiry_time_period_ms = period_ms;
        let response = self.send(admin::expire_token, request);
        expiry(response.error_code, response.expiry_timestamp_ms)
    }
}

/// Returns the expiry relative to [`START`].
fn expiry(code: i16, time: i64) -> Result<i64, ResponseError> {
    ResponseError::try_from_code(code).map_or(Ok(time - START), Err)
}

#[test]
fn renewals_are_limited_by_the_period_and_the_lifetime() {
    let mut node = Node::new();
    let token = node.create("", "User:bob").unwrap();
    let times = [token.expiry_timestamp_ms, token.max_timestamp_ms];
    assert_eq!(times, [START + 100, START + 250]);
    assert_eq!(node.renew(&token.hmac, 50), Ok(50));
    node.now += 50;
    assert_eq!(node.renew(&token.hmac, i64::MAX), Ok(150));
    assert_eq!(node.expire(&token.hmac, i64::MAX), Ok(250));
    node.now += 150;
    assert_eq!(node.renew(&token.hmac, -1), Ok(250));
    node.now += 51;
    assert_eq!(node.renew(&token.hmac, -1), Err(DelegationTokenExpired));
}

#[test]
fn only_the_owner_and_the_renewers_manage_a_token() {
    let mut node = Node::new();
    let denied = node.create("eve", "User:bob");
    assert_eq!(denied, Err(DelegationTokenAuthorizationFailed));
    assert_eq!(node.create("", "Group:bob"), Err(InvalidPrincipalType));
    let token = node.sender("User:root").create("ann", "User:bob").unwrap();
    let hmac = &token.hmac;
    node.sender("User:eve");
    assert_eq!(node.renew(hmac, 5), Err(DelegationTokenOwnerMismatch));
    assert_eq!(node.expire(hmac, -1), Err(DelegationTokenOwnerMismatch));
    assert_eq!(node.sender("User:ann").renew(hmac, 5), Ok(5));
    assert_eq!(node.sender("User:bob").expire(hmac, -1), Ok(0));
    assert_eq!(node.renew(hmac, 5), Err(DelegationTokenNotFound));
}

#[test]
fn requests_need_the_key_and_a_login_without_a_token() {
    let mut node = Node::new();
    let hmac = node.create("", "User:bob").unwrap().hmac;
    node.key = Some("another");
    assert_eq!(node.renew(&hmac, 5), Err(DelegationTokenNotFound));
    for (key, principal, has_token, error) in [
        (None, "User:ann", false, DelegationTokenAuthDisabled),
        (
            Some("secret"),
            "User:ann",
            true,
            DelegationTokenRequestNotAllowed,
        ),
        (
            Some("secret"),
            ANONYMOUS,
            false,
            DelegationTokenRequestNotAllowed,
        ),
    ] {
        (node.key, node.client.has_token) = (key, has_token);
        assert_eq!(node.sender(principal).create("", "User:bob"), Err(error));
        assert_eq!(node.renew(&hmac, 5), Err(error));
        assert_eq!(node.expire(&hmac, -1), Err(error));
    }
}
