//! `dmq-operator fetch`: brings the file of a backup into the pod of `dmq-metadata restore`. Only the operator's program speaks with
//! object stores.

use std::collections::BTreeMap;
use std::path::Path;

use dmq_crd::backup::Destination;
use futures::StreamExt as _;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use object_store::ObjectStoreExt as _;
use sha2::{Digest as _, Sha256};
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt as _;

use super::store::{Place, path_in};
use super::volume::sha256;
use crate::args::FetchArgs;
use crate::error::Error;

/// Writes the file, and compares its checksum.
pub async fn fetch(args: &FetchArgs) -> Result<(), Error> {
    let destination: Destination = serde_json::from_str(&args.destination)
        .map_err(|error| Error::Unusable(format!("--destination is no destination: {error}")))?;
    let found = if destination.claim.is_some() {
        from_claim(&destination, args).await?
    } else {
        from_store(&destination, args).await?
    };
    match &args.checksum {
        Some(wanted) if !wanted.eq_ignore_ascii_case(&found) => Err(Error::Unusable(format!(
            "{} is damaged or another file: its SHA-256 is {found}, not {wanted}",
            args.location
        ))),
        _ => Ok(()),
    }
}

/// Returns the SHA-256 of the file.
async fn from_claim(destination: &Destination, args: &FetchArgs) -> Result<String, Error> {
    let unusable = |why: String| Error::Unusable(format!("{}: {why}", args.location));
    let path = path_in(destination, &args.location)
        .ok_or_else(|| unusable("the file does not lie on the claim".to_owned()))?;
    let copied = fs::copy(args.mount.join(path.as_ref()), &args.file).await;
    copied.map_err(|error| unusable(error.to_string()))?;
    sha256(&args.file)
}

/// Returns the SHA-256 of the file.
async fn from_store(destination: &Destination, args: &FetchArgs) -> Result<String, Error> {
    let secret = secret(&args.mount).await.map_err(|error| {
        let folder = args.mount.display();
        Error::Unusable(format!("--mount={folder} cannot be read: {error}"))
    })?;
    let place = Place::find(destination, Some(&secret), &args.location)?;
    download(&place, &args.file).await
}

/// Reads a mounted Secret, which has a file for each key. Files with a dot at the front are Kubernetes' own.
async fn secret(folder: &Path) -> std::io::Result<Secret> {
    let mut data = BTreeMap::new();
    let mut files = fs::read_dir(folder).await?;
    while let Some(file) = files.next_entry().await? {
        let key = file.file_name().to_string_lossy().into_owned();
        if !key.starts_with('.') {
            data.insert(key, ByteString(fs::read(file.path()).await?));
        }
    }
    Ok(Secret {
        data: Some(data),
        ..Secret::default()
    })
}

/// Returns the SHA-256 of the file.
async fn download(place: &Place, to: &Path) -> Result<String, Error> {
    let failed = |error: std::io::Error| {
        Error::BrokeOff(format!("{} cannot be written: {error}", to.display()))
    };
    let found = place.store().get(place.path()).await;
    let mut pieces = found.map_err(|error| place.error(&error))?.into_stream();
    let (mut file, mut hash) = (File::create(to).await.map_err(failed)?, Sha256::new());
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|error| place.error(&error))?;
        hash.update(&piece);
        file.write_all(&piece).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)?;
    Ok(format!("{:x}", hash.finalize()))
}
