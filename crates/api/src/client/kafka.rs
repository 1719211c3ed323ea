//! Typed methods that change Kafka's ACLs, client quotas and SCRAM credentials. They require the
//! admin role.

use http::Method;

use super::{Answer, Client, ClientError};
use crate::rest::kafka::{
    AlterAclsRequest, AlterAclsResponse, AlterQuotasRequest, AlterQuotasResponse,
};
use crate::rest::scram::{AlterScramRequest, AlterScramResponse};

impl Client {
    /// Creates and deletes Kafka ACLs atomically. With `validate_only`, nothing is changed.
    pub async fn alter_kafka_acls(
        &self,
        request: &AlterAclsRequest,
        validate_only: bool,
    ) -> Result<Answer<AlterAclsResponse>, ClientError> {
        let path = format!("/kafka/acls?validateOnly={validate_only}");
        self.write(Method::PATCH, &path, Some(request)).await
    }

    /// Sets and deletes the Kafka client quotas of one entity atomically. With `validate_only`,
    /// nothing is changed.
    pub async fn alter_kafka_quotas(
        &self,
        request: &AlterQuotasRequest,
        validate_only: bool,
    ) -> Result<Answer<AlterQuotasResponse>, ClientError> {
        let path = format!("/kafka/quotas?validateOnly={validate_only}");
        self.write(Method::PATCH, &path, Some(request)).await
    }

    /// Sets and deletes SCRAM credentials atomically. With `validate_only`, nothing is changed.
    pub async fn alter_scram(
        &self,
        request: &AlterScramRequest,
        validate_only: bool,
    ) -> Result<Answer<AlterScramResponse>, ClientError> {
        let path = format!("/kafka/scram-credentials?validateOnly={validate_only}");
        self.write(Method::PATCH, &path, Some(request)).await
    }
}
