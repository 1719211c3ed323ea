//! Requests that modify the quorum: initialisation, membership changes, leadership transfers,
//! feature level upgrades and topic policies.

use std::time::Duration;

use dmq_api::client::Client;
use dmq_api::rest::policies::AlterTopicPoliciesRequest;

use super::Actor;
use crate::access::Token;
use crate::error::{Error, ErrorContext as _};
use crate::member_client;
use crate::observed::Voter;
use crate::plan::MemberChange;

/// The maximum transfer timeout that the CRD allows. Resources created before that validation rule
/// may specify more, which must not block a reconcile.
const TRANSFER_MAX: Duration = Duration::from_secs(10);

impl Actor<'_> {
    pub(super) async fn initialize(
        &self,
        ordinal: i32,
        cluster_id: &str,
        incarnation: &str,
        voters: &[Voter],
    ) -> Result<bool, Error> {
        let (client, url) = (self.admin(ordinal)?, self.url(ordinal)?);
        member_client::initialize(client, url, cluster_id, incarnation, voters)
            .await
            .doing(format!("initialising the quorum via pod {ordinal}"))?;
        Ok(true)
    }

    pub(super) async fn transfer(
        &self,
        from: i32,
        target: u32,
        expected_term: u64,
    ) -> Result<bool, Error> {
        let client = self.admin(from)?;
        let seconds = self
            .observation
            .state
            .cluster
            .spec
            .raft
            .transfer_timeout_seconds;
        let within = Duration::from_secs(u64::try_from(seconds).unwrap_or(1)).min(TRANSFER_MAX);
        let now = member_client::transfer(client, target, expected_term, within)
            .await
            .doing(format!(
                "transferring leadership from pod {from} to node {target}"
            ))?;
        tracing::debug!(
            leader = now.leader_id,
            term = now.term,
            "leadership transferred"
        );
        Ok(true)
    }

    /// Changes the membership. A rejection due to a concurrent change or a lagging member counts as
    /// a conflict, and the next reconcile plans again.
    pub(super) async fn change_members(
        &self,
        controller: i32,
        change: &MemberChange,
        expected_index: u64,
    ) -> Result<bool, Error> {
        let client = self.admin(controller)?;
        let changed = member_client::change_members(client, change, expected_index).await;
        if let Err(error) = &changed
            && let Some(problem) = error.problem()
            && [404, 409].contains(&problem.status)
        {
            return Err(Error::Changed(format!(
                "the controller rejected the membership change: {}",
                problem.detail
            )));
        }
        changed.doing("changing the quorum membership")?;
        Ok(true)
    }

    /// Raises the feature level. The controller requires support from every voter, so if one is
    /// unavailable the next reconcile retries.
    pub(super) async fn raise_feature_level(
        &self,
        controller: i32,
        level: u32,
    ) -> Result<bool, Error> {
        let client = self.admin(controller)?;
        let raised = member_client::raise_feature_level(client, level).await;
        if let Err(error) = &raised
            && let Some(problem) = error.problem()
            && [409, 503].contains(&problem.status)
        {
            return Err(Error::Changed(format!(
                "the controller cannot raise the feature level to {level} yet: {}",
                problem.detail
            )));
        }
        raised.doing(format!("raising the feature level to {level}"))?;
        Ok(true)
    }

    pub(super) async fn alter_topic_policies(
        &self,
        request: &AlterTopicPoliciesRequest,
    ) -> Result<bool, Error> {
        let Some(leader) = &self.observation.state.leader else {
            return Ok(false);
        };
        member_client::alter_topic_policies(self.admin(leader.ordinal())?, request)
            .await
            .doing("applying spec.topicPolicies")
    }

    /// Checks that the membership has not changed since planning, so that a pod or PVC that is
    /// about to be removed still belongs to no member.
    pub(super) async fn members_are_unchanged(&self) -> Result<(), Error> {
        let Some(planned) = &self.observation.state.leader else {
            return Ok(());
        };
        let url = self.url(planned.ordinal())?;
        let index = planned.quorum.committed_membership_index;
        match self.observation.member_client.confirmed_quorum(url).await {
            Ok(now) if now.membership_index == index && now.committed_membership_index == index => {
                Ok(())
            }
            _ => Err(Error::Changed(
                "the membership may have changed after the pod or PVC removal was planned"
                    .to_owned(),
            )),
        }
    }

    /// Returns a client that uses the operator's token and tries this pod first.
    fn admin(&self, ordinal: i32) -> Result<Client, Error> {
        let (url, token) = (self.url(ordinal)?, self.token()?);
        let client = self
            .observation
            .access
            .client(url)
            .and_then(|client| client.with_token(token));
        client.doing(format!("building a client for pod {ordinal}"))
    }

    fn url(&self, ordinal: i32) -> Result<&str, Error> {
        let url = self.observation.urls.get(&ordinal);
        url.map(String::as_str)
            .ok_or_else(|| Error::Changed(format!("pod {ordinal} no longer has an IP address")))
    }

    fn token(&self) -> Result<&str, Error> {
        let token = self.observation.token.as_ref().map(Token::reveal);
        token.ok_or_else(|| {
            let name = dmq_crd::names::operator_token(&self.key.name);
            Error::Unusable(format!("Secret {name} has no token"))
        })
    }
}
