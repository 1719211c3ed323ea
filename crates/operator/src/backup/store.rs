//! Destinations of backups: object stores with the credentials of a Secret.
//!
//! The credentials are always those of the Secret, never those of the machine that the operator runs on: with these, a user of one
//! namespace could write where only the operator may.

use dmq_crd::DmqMetadataBackup;
use dmq_crd::backup::{Azure, Destination, DestinationKind, Gcs, S3};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt as _};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, RetryConfig};

use super::transport::Transport;
use crate::error::{Doing as _, Error};
use crate::observe::secrets::{Wanted, problem};

/// The place of one file in an object store.
#[derive(Debug)]
pub struct Place {
    store: Box<dyn ObjectStore>,
    path: Path,
    location: String,
}

impl Place {
    /// The place of this backup's file.
    pub(super) async fn of(
        client: &Client,
        backup: &DmqMetadataBackup,
        destination: &Destination,
    ) -> Result<Self, Error> {
        let namespace = backup.namespace().unwrap_or_default();
        let secrets: Api<Secret> = Api::namespaced(client.clone(), &namespace);
        let wanted = secret(destination)?;
        let found = secrets.get_opt(&wanted.name).await;
        let found = found.doing(format!("reading Secret {}", wanted.name))?;
        Self::open(destination, found.as_ref(), &file_name(backup))
    }

    /// The place of the file with this name.
    pub fn open(
        destination: &Destination,
        secret: Option<&Secret>,
        file: &str,
    ) -> Result<Self, Error> {
        Self::at(destination, secret, path_of(destination, file)?)
    }

    /// The place of the file that [`Self::location`] named.
    pub fn find(
        destination: &Destination,
        secret: Option<&Secret>,
        location: &str,
    ) -> Result<Self, Error> {
        let path = path_in(destination, location).ok_or_else(|| {
            let root = root(destination).unwrap_or_default();
            Error::Unusable(format!(
                "the file {location} does not lie in the destination, whose files begin with {root}/"
            ))
        })?;
        Self::at(destination, secret, path)
    }

    fn at(destination: &Destination, secret: Option<&Secret>, path: Path) -> Result<Self, Error> {
        let wanted = self::secret(destination)?;
        if let Some(problem) = problem(&wanted, secret) {
            let field = wanted.field;
            return Err(Error::Unusable(format!("{field}: {problem}")));
        }
        let (values, root) = (Values(secret), root(destination).unwrap_or_default());
        let store = match destination.kind() {
            Some(DestinationKind::S3(s3)) => amazon(s3, &values)?,
            Some(DestinationKind::Gcs(gcs)) => google(gcs, &values)?,
            Some(DestinationKind::Azure(azure)) => microsoft(azure, &values)?,
            Some(DestinationKind::Claim(_)) | None => return Err(not_one()),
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

    /// Where users find the file.
    pub fn location(&self) -> &str {
        &self.location
    }

    /// Deletes the file, if it is there.
    pub async fn delete(&self) -> Result<(), Error> {
        match self.store.delete(&self.path).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            result => result.map_err(|error| self.error(&error)),
        }
    }

    /// What the store said. [`Transport`] has removed whatever could be secret.
    pub(super) fn error(&self, error: &object_store::Error) -> Error {
        use object_store::Error::{NotFound, PermissionDenied, Unauthenticated};
        let mut cause: &dyn std::error::Error = error;
        while let Some(next) = cause.source() {
            cause = next;
        }
        let cause = cause.to_string();
        let cause = cause.trim_start_matches("Server returned non-2xx status code: ");
        let text = format!("{}: {}", self.location, cause.trim_end_matches(": "));
        match error {
            NotFound { .. } | PermissionDenied { .. } | Unauthenticated { .. } => {
                Error::Unusable(text)
            }
            _ => Error::BrokeOff(text),
        }
    }
}

/// The name has a part of the object's uid, so no other backup has the same.
pub(super) fn file_name(backup: &DmqMetadataBackup) -> String {
    format!("{}-{}.backup", backup.name_any(), backup.short_uid())
}

/// The path of the file with this name.
pub(super) fn path_of(destination: &Destination, file: &str) -> Result<Path, Error> {
    let prefix = match destination.kind().ok_or_else(not_one)? {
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

/// What the locations of all files in a destination begin with.
pub(super) fn root(destination: &Destination) -> Option<String> {
    Some(match destination.kind()? {
        DestinationKind::S3(s3) => format!("s3://{}", s3.bucket),
        DestinationKind::Claim(claim) => format!("claim://{}", claim.name),
        DestinationKind::Gcs(gcs) => format!("gs://{}", gcs.bucket),
        DestinationKind::Azure(azure) => {
            let (account, container) = (&azure.account, &azure.container);
            format!("https://{account}.blob.core.windows.net/{container}")
        }
    })
}

/// The path of a file in its destination; `None` if it lies elsewhere.
pub(crate) fn path_in(destination: &Destination, location: &str) -> Option<Path> {
    let path = location.strip_prefix(&root(destination)?)?;
    Path::parse(path.strip_prefix('/')?).ok()
}

/// The Secret that an object store needs, and the keys that it must have.
pub(crate) fn secret(destination: &Destination) -> Result<Wanted, Error> {
    let wanted = |field: &'static str, reference: &dmq_crd::SecretRef, keys| Wanted {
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
        Some(DestinationKind::Claim(_)) | None => Err(not_one()),
    }
}

fn not_one() -> Error {
    Error::Unusable("destination takes exactly one of s3, gcs, azure and claim".to_owned())
}

/// The values of a Secret. They must never be printed.
struct Values<'a>(Option<&'a Secret>);

impl Values<'_> {
    /// The text of a key. Tools often add a line break.
    fn text(&self, key: &str) -> String {
        let data = self.0.and_then(|secret| secret.data.as_ref());
        let value = data.and_then(|data| data.get(key));
        value.map_or_else(String::new, |value| {
            String::from_utf8_lossy(&value.0).trim().to_owned()
        })
    }
}

fn amazon(s3: &S3, values: &Values<'_>) -> Result<Box<dyn ObjectStore>, Error> {
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&s3.bucket)
        .with_region(s3.region.as_deref().unwrap_or("us-east-1"))
        .with_access_key_id(values.text("accessKeyId"))
        .with_secret_access_key(values.text("secretAccessKey"))
        .with_retry(retry())
        .with_http_connector(Transport::new(&values.text("ca.crt"))?);
    if let Some(endpoint) = &s3.endpoint {
        builder = builder.with_endpoint(endpoint).with_allow_http(true);
    }
    Ok(Box::new(builder.build().map_err(|error| refused(&error))?))
}

fn google(gcs: &Gcs, values: &Values<'_>) -> Result<Box<dyn ObjectStore>, Error> {
    let store = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&gcs.bucket)
        .with_service_account_key(values.text("key.json"))
        .with_retry(retry())
        .with_http_connector(Transport::new("")?)
        .build();
    // Its error could quote the key.
    let store = store.map_err(|_| {
        let name = &gcs.credentials_secret_ref.name;
        Error::Unusable(format!(
            "key.json of Secret {name} is not the key of a service account: store the file that Google made, unchanged"
        ))
    })?;
    Ok(Box::new(store))
}

fn microsoft(azure: &Azure, values: &Values<'_>) -> Result<Box<dyn ObjectStore>, Error> {
    let store = MicrosoftAzureBuilder::new()
        .with_account(&azure.account)
        .with_container_name(&azure.container)
        .with_access_key(values.text("accountKey"))
        .with_credential_type("access_key")
        .with_retry(retry())
        .with_http_connector(Transport::new("")?)
        .build();
    // Its error could quote the key.
    let store = store.map_err(|_| {
        let name = &azure.credentials_secret_ref.name;
        Error::Unusable(format!(
            "accountKey of Secret {name} is not an access key: store one of those that Azure shows for the account, in Base64"
        ))
    })?;
    Ok(Box::new(store))
}

fn refused(error: &object_store::Error) -> Error {
    Error::Unusable(format!("destination: {error}"))
}

/// A backup that broke off begins again later, so a request is not repeated for long.
fn retry() -> RetryConfig {
    RetryConfig {
        max_retries: 4,
        retry_timeout: std::time::Duration::from_mins(1),
        ..RetryConfig::default()
    }
}

#[cfg(test)]
mod tests;
