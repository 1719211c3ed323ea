//! S3 web identity (IRSA): exchanges a ServiceAccount token for temporary keys.
//!
//! The author of a custom resource chooses only the role, whose trust policy decides who may assume
//! it. The ServiceAccount is always the quorum's own, the token's audience is fixed, and the token
//! goes only to Amazon or to the STS endpoint in the operator's settings.

use std::collections::BTreeMap;

use dmq_crd::backup::{Destination, WebIdentity};
use dmq_crd::{DmqMetadataCluster, names};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use k8s_openapi::ByteString;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::PostParams;
use kube::{Api, Client, Resource as _, ResourceExt as _};
use object_store::client::{HttpError, HttpRequest, HttpRequestBody, HttpService as _};
use reqwest::Url;

use super::transport::{Transport, root_cause};
use super::{store, xml};
use crate::error::{Error, ErrorContext as _};
use crate::settings::Egress;

/// Lifetime of a token, which is used only once. Kubernetes allows no shorter one.
const TOKEN_SECONDS: i64 = 600;
/// Lifetime of the temporary keys. They are not renewed, and every role allows an hour.
const SESSION_SECONDS: &str = "3600";

/// The IAM role of a destination.
#[derive(Clone, Copy, Debug)]
pub struct Role<'a> {
    arn: &'a str,
    region: &'a str,
}

impl<'a> Role<'a> {
    /// Returns `None` unless the destination uses a web identity.
    pub fn of(destination: &'a Destination) -> Option<Self> {
        Some(Self {
            arn: &destination.web_identity()?.role_arn,
            region: store::region(destination.s3.as_ref()?),
        })
    }

    /// Returns temporary keys, in the format of a destination's Secret.
    pub async fn assume(self, token: &str, egress: &Egress) -> Result<Secret, Error> {
        let failure = |why: &str| format!("failed to assume role {}: {why}", self.arn);
        let interrupted = |error: HttpError| Error::Interrupted(failure(&root_cause(&error)));
        let request = self.request(token, egress);
        let request = request.map_err(|why| Error::Unusable(failure(&why)))?;
        let transport = Transport::new(egress, "", vec![token.to_owned()])?;
        let response = transport.call(request).await.map_err(interrupted)?;
        let status = response.status();
        let body = response.into_body().bytes().await.map_err(interrupted)?;
        let body = String::from_utf8_lossy(&body);
        if status.is_success() {
            let no_keys = || Error::Interrupted(failure("the STS response has no credentials"));
            return keys(&body).ok_or_else(no_keys);
        }
        let why = failure(format!("{status}: {body}").trim_end_matches(": "));
        // STS also reports transient errors with 400, such as an unreachable identity provider.
        Err(if status == StatusCode::FORBIDDEN {
            Error::Unusable(why)
        } else {
            Error::Interrupted(why)
        })
    }

    /// Builds the STS request. The token is sent in the body, because proxies and servers log URLs.
    fn request(self, token: &str, egress: &Egress) -> Result<HttpRequest, String> {
        let endpoint = self.endpoint(egress)?;
        let invalid = |error: String| format!("the STS endpoint {endpoint} is invalid: {error}");
        let fields = [
            ("Action", "AssumeRoleWithWebIdentity"),
            ("Version", "2011-06-15"),
            ("RoleArn", self.arn),
            ("RoleSessionName", names::FIELD_MANAGER),
            ("DurationSeconds", SESSION_SECONDS),
            ("WebIdentityToken", token),
        ];
        // A form has the same encoding as a query.
        let form = Url::parse_with_params(&endpoint, fields);
        let form = form.map_err(|error| invalid(error.to_string()))?;
        let form = form.query().unwrap_or_default().to_owned();
        http::Request::post(endpoint.as_str())
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(HttpRequestBody::from(form))
            .map_err(|error| invalid(error.to_string()))
    }

    fn endpoint(self, egress: &Egress) -> Result<String, String> {
        let region = self.region;
        match &egress.sts_endpoint {
            Some(endpoint) => Ok(endpoint.clone()),
            None if is_amazon_region(region) => Ok(format!("https://sts.{region}.amazonaws.com")),
            None => Err(format!(
                "destination.s3.region is '{region}', which is not an AWS region; correct it, or \
                 set objectStores.stsEndpoint in the operator's chart"
            )),
        }
    }
}

/// Requests a token for a quorum's ServiceAccount. The chart does not grant that permission: the
/// namespace's administrator opts in with a Role for this one ServiceAccount.
pub(super) async fn request_token(
    client: &Client,
    namespace: &str,
    quorum: &str,
) -> Result<String, Error> {
    let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), namespace);
    let name = names::service_account(quorum);
    let account = accounts.get_opt(&name).await;
    let account = account.doing(format!("reading ServiceAccount {name}"))?;
    let missing = || Error::Interrupted(format!("ServiceAccount {name} does not exist yet"));
    let account = account.ok_or_else(missing)?;
    // Otherwise, a quorum could be named to match the ServiceAccount of another workload.
    let is_quorum = |owner: &OwnerReference| {
        owner.kind == DmqMetadataCluster::kind(&()) && owner.name == quorum
    };
    if !account.owner_references().iter().any(is_quorum) {
        return Err(Error::Unusable(format!(
            "ServiceAccount {name} is not owned by DmqMetadataCluster {quorum}, so webIdentity \
             cannot use it; delete it so that the operator can create its own"
        )));
    }
    let request = TokenRequest {
        spec: TokenRequestSpec {
            audiences: vec![WebIdentity::AUDIENCE.to_owned()],
            bound_object_ref: None,
            expiration_seconds: Some(TOKEN_SECONDS),
        },
        ..TokenRequest::default()
    };
    let params = PostParams::default();
    let issued = match accounts
        .create_token_request(&name, &params, &request)
        .await
    {
        Err(kube::Error::Api(status)) if status.is_forbidden() => {
            return Err(Error::Unusable(format!(
                "the operator may not request a token for ServiceAccount {name}, which \
                 webIdentity needs; bind it to a Role in this namespace that allows create on \
                 serviceaccounts/token for that name"
            )));
        }
        issued => issued.doing(format!("requesting a token for ServiceAccount {name}"))?,
    };
    Ok(issued.status.map_or_default(|status| status.token))
}

/// Whether `region` has the form of `us-east-1` or `us-gov-west-1`. Other names can select hosts
/// that Amazon's customers control: `sts.s3.amazonaws.com` is a bucket.
fn is_amazon_region(region: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|it| it.is_ascii_lowercase());
    region.rsplit_once('-').is_some_and(|(area, number)| {
        area.contains('-') && area.split('-').all(is_word) && number.parse::<u8>().is_ok()
    })
}

fn keys(response: &str) -> Option<Secret> {
    let mut data = BTreeMap::new();
    for (key, element) in [
        ("accessKeyId", "AccessKeyId"),
        ("secretAccessKey", "SecretAccessKey"),
        ("sessionToken", "SessionToken"),
    ] {
        let value = xml::element(response, element).filter(|value| !value.is_empty())?;
        data.insert(key.to_owned(), ByteString(value.into_bytes()));
    }
    Some(Secret {
        data: Some(data),
        ..Secret::default()
    })
}

#[cfg(test)]
mod tests;
