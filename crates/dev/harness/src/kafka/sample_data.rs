//! Writes the kinds of state that only a cluster that serves Kafka has.

use anyhow::ensure;
use dmq_metadata::kafka::{AclOperation, PatternType, Permission, ResourceType};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::Connection;

impl Connection {
    /// Gives a user an ACL, a SCRAM credential and a quota. Needs a super user.
    pub async fn add_user(&mut self, user: &str) -> anyhow::Result<()> {
        let name = StrBytes::from_string(user.to_owned());
        let acl = AclCreation::default()
            .with_resource_type(ResourceType::Topic.code())
            .with_resource_name(name.clone())
            .with_resource_pattern_type(PatternType::Prefixed.code())
            .with_principal(format!("User:{user}").into())
            .with_host("*".into())
            .with_operation(AclOperation::Read.code())
            .with_permission_type(Permission::Allow.code());
        let request = CreateAclsRequest::default().with_creations(vec![acl]);
        let response = self.send(&request, 3).await?;
        ensure!(response.results[0].error_code == 0, "{response:?}");

        let sha_256 = 1;
        let credential = ScramCredentialUpsertion::default()
            .with_name(name.clone())
            .with_mechanism(sha_256)
            .with_iterations(4_096)
            .with_salt(vec![1_u8; 16].into())
            .with_salted_password(vec![2_u8; 32].into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![credential]);
        let response = self.send(&request, 0).await?;
        ensure!(response.results[0].error_code == 0, "{response:?}");

        let entity = EntityData::default()
            .with_entity_type("user".into())
            .with_entity_name(Some(name));
        let rate = OpData::default()
            .with_key("producer_byte_rate".into())
            .with_value(1_000.0);
        let quota = EntryData::default()
            .with_entity(vec![entity])
            .with_ops(vec![rate]);
        let request = AlterClientQuotasRequest::default().with_entries(vec![quota]);
        let response = self.send(&request, 1).await?;
        ensure!(response.entries[0].error_code == 0, "{response:?}");
        Ok(())
    }
}
