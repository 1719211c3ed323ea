//! Object store destinations for backups.
//!
//! Credentials always come from the referenced Secret or the quorum's web identity, never from the
//! operator's environment. Otherwise a user in one namespace could write with the operator's
//! privileges. Every builder below must get explicit credentials, or it falls back to the cloud's
//! instance metadata service.

use std::panic::AssertUnwindSafe;

use dmq_crd::DmqMetadataBackup;
use dmq_crd::backup::{Azure, Destination, DestinationKind, Gcs, S3};
use dmq_files::text;
use futures::FutureExt as _;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::client::{HttpError, HttpErrorKind};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, RetryConfig};

use super::Backups;
use super::transport::{Transport, root_cause};
use super::web_identity::{Role, request_token};
use crate::error::{Error, ErrorContext as _};
use crate::resources::{RequiredSecret, secret_problem};
use crate::settings::Egress;

/// A backup file in an object store, with the client that accesses it.
#[derive(Debug)]
pub struct BackupTarget {
    store: Box<dyn ObjectStore>,
    path: Path,
    location: String,
}

impl BackupTarget {
    /// Opens the file of the given backup with its destination's credentials.
    pub(super) async fn of(
        backups: &Backups,
        backup: &DmqMetadataBackup,
        destination: &Destination,
    ) -> Result<Self, Error> {
        let (client, egress) = (&backups.client, &backups.settings.egress);
        let namespace = backup.namespace().unwrap_or_default();
        let found = if let Some(role) = Role::of(destination) {
            let quorum = &backup.spec.cluster_name;
            let token = Box::pin(request_token(client, &namespace, quorum)).await?;
            Some(role.assume(&token, egress).await?)
        } else {
            let secrets: Api<Secret> = Api::namespaced(client.clone(), &namespace);
            let wanted = secret(destination)?;
            let found = secrets.get_opt(&wanted.name).await;
            found.doing(format!("reading Secret {}", wanted.name))?
        };
        Self::open(destination, found.as_ref(), egress, &file_name(backup))
    }

    /// Opens the file with the given name under the destination's prefix.
    pub fn open(
        destination: &Destination,
        secret: Option<&Secret>,
        egress: &Egress,
        file: &str,
    ) -> Result<Self, Error> {
        Self::at(destination, secret, egress, path_of(destination, file)?)
    }

    /// Opens the file at a location previously returned by [`Self::location`].
    pub fn find(
        destination: &Destination,
        secret: Option<&Secret>,
        egress: &Egress,
        location: &str,
    ) -> Result<Self, Error> {
        let path = path_in(destination, location).ok_or_else(|| {
            let root = root(destination).unwrap_or_default();
            Error::Unusable(format!(
                "{location} is outside the destination; the location must start with {root}/"
            ))
        })?;
        Self::at(destination, secret, egress, path)
    }

    fn at(
        destination: &Destination,
        secret: Option<&Secret>,
        egress: &Egress,
        path: Path,
    ) -> Result<Self, Error> {
        let wanted = self::secret(destination)?;
        if let Some(problem) = secret_problem(&wanted, secret) {
            let field = wanted.field;
            return Err(Error::Unusable(format!("{field}: {problem}")));
        }
        let (values, root) = (Values(secret), root(destination).unwrap_or_default());
        let transport = Transport::new(egress, &values.text("ca.crt"), values.all())?;
        let store = match destination.kind() {
            Some(DestinationKind::S3(s3)) => amazon(s3, &values, transport)?,
            Some(DestinationKind::Gcs(gcs)) => google(gcs, &values, transport)?,
            Some(DestinationKind::Azure(azure)) => microsoft(azure, &values, transport)?,
            Some(DestinationKind::Claim(_)) | None => return Err(not_exactly_one()),
        };
        Ok(Self {
            store,
            location: format!("{root}/{path}"),
            path,
        })
    }

    #[cfg(test)]
    pub(super) fn in_memory(store: object_store::memory::InMemory) -> Self {
        Self {
            store: Box::new(store),
            path: Path::from("file"),
            location: "memory://file".to_owned(),
        }
    }

    pub(super) fn store(&self) -> &dyn ObjectStore {
        self.store.as_ref()
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the file's URL, as shown in `status.location`.
    pub fn location(&self) -> &str {
        &self.location
    }

    /// Deletes the file if it exists.
    pub async fn delete(&self) -> Result<(), Error> {
        match self.store.delete(&self.path).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            result => result.map_err(|error| self.error(&error)),
        }
    }

    /// Converts a store error. [`Transport`] has already stripped anything sensitive from it.
    pub(super) fn error(&self, error: &object_store::Error) -> Error {
        use object_store::Error::{NotFound, PermissionDenied, Unauthenticated};
        let cause = root_cause(error);
        let cause = cause.trim_start_matches("Server returned non-2xx status code: ");
        let text = format!("{}: {}", self.location, cause.trim_end_matches(": "));
        match error {
            NotFound { .. } | PermissionDenied { .. } | Unauthenticated { .. } => {
                Error::Unusable(text)
            }
            _ if is_invalid_request(error) => Error::Unusable(format!(
                "{text}; check the destination's bucket, region and endpoint"
            )),
            _ => Error::Interrupted(text),
        }
    }
}

/// Whether the client could not even build the request.
fn is_invalid_request(error: &(dyn std::error::Error + 'static)) -> bool {
    std::iter::successors(Some(error), |error| error.source())
        .filter_map(|error| error.downcast_ref::<HttpError>())
        .any(|error| error.kind() == HttpErrorKind::InvalidRequest)
}

/// Turns a panic into an error. `object_store` panics on some invalid responses, and one
/// namespace's destination must not crash the operator for all of them.
pub(super) async fn catch_panic<T>(
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    const PANICKED: &str = "the object store client panicked; check the destination's bucket, \
                            region and endpoint, and see the operator's log";
    let outcome = AssertUnwindSafe(work).catch_unwind().await;
    outcome.unwrap_or_else(|_| Err(Error::Unusable(PANICKED.to_owned())))
}

/// Returns the backup's file name, which includes part of its UID to make it unique.
pub(super) fn file_name(backup: &DmqMetadataBackup) -> String {
    super::files::recorded(backup)
        .unwrap_or_else(|| format!("{}-{}.backup", backup.name_any(), backup.short_uid()))
}

/// Returns the path of `file` under the destination's prefix.
pub(super) fn path_of(destination: &Destination, file: &str) -> Result<Path, Error> {
    let prefix = match destination.kind().ok_or_else(not_exactly_one)? {
        DestinationKind::S3(s3) => &s3.prefix,
        DestinationKind::Gcs(gcs) => &gcs.prefix,
        DestinationKind::Azure(azure) => &azure.prefix,
        DestinationKind::Claim(claim) => &claim.prefix,
    };
    Ok(Path::from(format!(
        "{}/{file}",
        prefix.as_deref().unwrap_or_default()
    )))
}

/// Returns the URL prefix shared by all locations in a destination.
pub(super) fn root(destination: &Destination) -> Option<String> {
    Some(match destination.kind()? {
        DestinationKind::S3(s3) => format!("s3://{}", s3.bucket),
        DestinationKind::Claim(claim) => format!("claim://{}", claim.name),
        DestinationKind::Gcs(gcs) => format!("gs://{}", gcs.bucket),
        DestinationKind::Azure(azure) => format!("{}/{}", azure_endpoint(azure), azure.container),
    })
}

/// Converts a location to a path within the destination. Returns `None` if it is outside it.
pub(crate) fn path_in(destination: &Destination, location: &str) -> Option<Path> {
    let path = location.strip_prefix(&root(destination)?)?;
    Path::parse(path.strip_prefix('/')?).ok()
}

/// Returns the Secret that an object store needs, and its required keys.
pub(crate) fn secret(destination: &Destination) -> Result<RequiredSecret, Error> {
    let wanted = |field: &'static str, reference: &dmq_crd::SecretRef, keys| RequiredSecret {
        field,
        name: reference.name.clone(),
        keys,
    };
    match destination.kind() {
        Some(DestinationKind::S3(s3)) => Ok(wanted(
            "destination.s3.credentialsSecretRef",
            &s3.credentials_secret_ref,
            &["accessKeyId", "secretAccessKey"],
        )),
        Some(DestinationKind::Gcs(gcs)) => Ok(wanted(
            "destination.gcs.credentialsSecretRef",
            &gcs.credentials_secret_ref,
            &["key.json"],
        )),
        Some(DestinationKind::Azure(azure)) => Ok(wanted(
            "destination.azure.credentialsSecretRef",
            &azure.credentials_secret_ref,
            &["accountKey"],
        )),
        Some(DestinationKind::Claim(_)) | None => Err(not_exactly_one()),
    }
}

fn not_exactly_one() -> Error {
    Error::Unusable("destination must set exactly one of s3, gcs, azure or claim".to_owned())
}

/// The values of a Secret. They must never be logged.
struct Values<'a>(Option<&'a Secret>);

impl Values<'_> {
    /// Returns the value of a key, trimmed because tools often append a newline.
    fn text(&self, key: &str) -> String {
        let data = self.0.and_then(|secret| secret.data.as_ref());
        let value = data.and_then(|data| data.get(key));
        value.map_or_else(String::new, |value| {
            text::decode_lossy(&value.0).trim().to_owned()
        })
    }

    fn all(&self) -> Vec<String> {
        let data = self.0.and_then(|secret| secret.data.as_ref());
        let entries = data.into_iter().flatten();
        entries.map(|(key, _)| self.text(key)).collect()
    }
}

fn amazon(
    s3: &S3,
    values: &Values<'_>,
    transport: Transport,
) -> Result<Box<dyn ObjectStore>, Error> {
    let builder = amazon_builder(s3, values)?.with_http_connector(transport);
    let store = builder.build();
    let store = store.map_err(|error| Error::Unusable(format!("destination: {error}")))?;
    Ok(Box::new(store))
}

fn amazon_builder(s3: &S3, values: &Values<'_>) -> Result<AmazonS3Builder, Error> {
    // These values are sent in headers, and the client's error would not name the invalid one.
    for key in ["accessKeyId", "sessionToken"] {
        if (values.text(key)).contains(|it: char| it.is_control() || !it.is_ascii()) {
            return Err(Error::Unusable(format!(
                "{key} contains a line break or another character that is not printable ASCII; \
                 store it as one line"
            )));
        }
    }
    let virtual_hosted = s3.virtual_hosted.unwrap_or_default();
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&s3.bucket)
        .with_region(region(s3))
        .with_access_key_id(values.text("accessKeyId"))
        .with_secret_access_key(values.text("secretAccessKey"))
        .with_virtual_hosted_style_request(virtual_hosted)
        // Several stores lack `DeleteObjects`, and files are only ever deleted one at a time.
        .with_disable_bulk_delete(true)
        .with_retry(retry());
    let token = values.text("sessionToken");
    if !token.is_empty() {
        builder = builder.with_token(token);
    }
    // Amazon requires checksums for Object Lock, but some other stores reject them.
    if s3.upload_checksums.unwrap_or(s3.endpoint.is_none()) {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(endpoint) = &s3.endpoint {
        let endpoint = if virtual_hosted {
            endpoint.replacen("://", &format!("://{}.", s3.bucket), 1)
        } else {
            endpoint.clone()
        };
        builder = builder.with_endpoint(checked("s3", endpoint)?);
    }
    Ok(builder)
}

pub(super) fn region(s3: &S3) -> &str {
    s3.region.as_deref().unwrap_or("us-east-1")
}

/// Rejects an endpoint that passes the CRD's rules but is not a URL, such as one with port 99999.
fn checked(kind: &str, endpoint: String) -> Result<String, Error> {
    match reqwest::Url::parse(&endpoint) {
        Ok(_) => Ok(endpoint),
        Err(error) => Err(Error::Unusable(format!(
            "destination.{kind}.endpoint results in the invalid URL {endpoint}: {error}"
        ))),
    }
}

fn google(
    gcs: &Gcs,
    values: &Values<'_>,
    transport: Transport,
) -> Result<Box<dyn ObjectStore>, Error> {
    let store = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&gcs.bucket)
        .with_service_account_key(values.text("key.json"))
        // Bulk deletes use the JSON API, and a proxy or emulator may serve only the XML API.
        .with_disable_bulk_delete(true)
        .with_retry(retry())
        .with_http_connector(transport)
        .build();
    // Discard the original error, which could contain the key.
    let store = store.map_err(|_| {
        let name = &gcs.credentials_secret_ref.name;
        Error::Unusable(format!(
            "key.json in Secret {name} is not a valid service account key; use the JSON key file \
             from Google Cloud unmodified"
        ))
    })?;
    Ok(Box::new(store))
}

fn microsoft(
    azure: &Azure,
    values: &Values<'_>,
    transport: Transport,
) -> Result<Box<dyn ObjectStore>, Error> {
    let store = MicrosoftAzureBuilder::new()
        .with_account(&azure.account)
        .with_container_name(&azure.container)
        .with_endpoint(checked("azure", azure_endpoint(azure))?)
        .with_access_key(values.text("accountKey"))
        .with_credential_type("access_key")
        .with_retry(retry())
        .with_http_connector(transport)
        .build();
    // Discard the original error, which could contain the key.
    let store = store.map_err(|_| {
        let name = &azure.credentials_secret_ref.name;
        Error::Unusable(format!(
            "accountKey in Secret {name} is not a valid access key; use one of the storage \
             account's Base64 keys from Azure"
        ))
    })?;
    Ok(Box::new(store))
}

fn azure_endpoint(azure: &Azure) -> String {
    let public = || format!("https://{}.blob.core.windows.net", azure.account);
    azure.endpoint.clone().unwrap_or_else(public)
}

/// Returns a short retry policy, because an interrupted backup is itself retried.
fn retry() -> RetryConfig {
    RetryConfig {
        max_retries: 4,
        retry_timeout: std::time::Duration::from_mins(1),
        ..RetryConfig::default()
    }
}

#[cfg(test)]
mod tests;
