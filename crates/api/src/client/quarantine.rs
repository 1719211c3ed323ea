//! Typed methods for quarantining and releasing brokers. They require the admin role.

use http::Method;

use super::{Answer, Client, ClientError};
use crate::rest::quarantine::{QuarantineImpact, QuarantineRequest};

impl Client {
    /// Quarantines a broker until [`Self::release_broker`] is called.
    pub async fn quarantine_broker(
        &self,
        id: u32,
        reason: Option<&str>,
    ) -> Result<Answer<QuarantineImpact>, ClientError> {
        self.put_quarantine(id, reason, false).await
    }

    /// Returns what [`Self::quarantine_broker`] would do, without changing anything.
    pub async fn preview_quarantine(
        &self,
        id: u32,
        reason: Option<&str>,
    ) -> Result<Answer<QuarantineImpact>, ClientError> {
        self.put_quarantine(id, reason, true).await
    }

    /// Ends a broker's quarantine or probation. Succeeds if it has neither.
    pub async fn release_broker(&self, id: u32) -> Result<Answer<()>, ClientError> {
        let path = format!("/brokers/{id}/quarantine");
        let raw = self.submit(Method::DELETE, &path, None::<&()>).await?;
        Ok(raw.without_body())
    }

    async fn put_quarantine(
        &self,
        id: u32,
        reason: Option<&str>,
        validate_only: bool,
    ) -> Result<Answer<QuarantineImpact>, ClientError> {
        let path = format!("/brokers/{id}/quarantine?validateOnly={validate_only}");
        let reason = reason.map(str::to_owned);
        let request = QuarantineRequest { reason };
        self.write(Method::PUT, &path, Some(&request)).await
    }
}
