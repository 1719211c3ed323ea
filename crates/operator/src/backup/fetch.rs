//! `dmq-operator fetch` downloads a backup into the pod that runs `dmq-metadata restore`, because
//! only the operator binary has object store support.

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

use super::store::{BackupTarget, path_in};
use super::volume::sha256;
use super::web_identity::Role;
use crate::access::Token;
use crate::args::FetchArgs;
use crate::error::Error;

/// Downloads the backup and verifies its checksum.
pub async fn fetch(args: &FetchArgs) -> Result<(), Error> {
    let destination: Destination = serde_json::from_str(&args.destination)
        .map_err(|error| Error::Unusable(format!("invalid --destination: {error}")))?;
    let found = if destination.claim.is_some() {
        from_claim(&destination, args).await?
    } else {
        from_store(&destination, args).await?
    };
    match &args.checksum {
        Some(wanted) if !wanted.eq_ignore_ascii_case(&found) => Err(Error::Unusable(format!(
            "{} is damaged or is the wrong file: SHA-256 is {found}, expected {wanted}",
            args.location
        ))),
        _ => Ok(()),
    }
}

/// Copies the backup from a mounted PVC and returns its SHA-256.
async fn from_claim(destination: &Destination, args: &FetchArgs) -> Result<String, Error> {
    let unusable = |why: String| Error::Unusable(format!("{}: {why}", args.location));
    let path = path_in(destination, &args.location)
        .ok_or_else(|| unusable("the location is not on the destination PVC".to_owned()))?;
    let copied = fs::copy(args.mount.join(path.as_ref()), &args.file).await;
    copied.map_err(|error| unusable(error.to_string()))?;
    sha256(&args.file)
}

/// Downloads the backup from an object store and returns its SHA-256.
async fn from_store(destination: &Destination, args: &FetchArgs) -> Result<String, Error> {
    let unreadable = |why: &str| {
        let dir = args.mount.display();
        Error::Unusable(format!("failed to read --mount={dir}: {why}"))
    };
    let mounted = secret(&args.mount).await;
    let mut secret = mounted.map_err(|error| unreadable(&error.to_string()))?;
    let egress = args.egress.settings();
    if let Some(role) = Role::of(destination) {
        let token =
            Token::parse(&secret).map_err(|why| unreadable(&format!("it has no token: {why}")))?;
        secret = role.assume(token.reveal(), &egress).await?;
    }
    let target = BackupTarget::find(destination, Some(&secret), &egress, &args.location)?;
    download(&target, &args.file).await
}

/// Reads a mounted Secret, which has one file per key. Skips the dotfiles that Kubernetes adds.
async fn secret(dir: &Path) -> std::io::Result<Secret> {
    let mut data = BTreeMap::new();
    let mut files = fs::read_dir(dir).await?;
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

/// Downloads the object to `to` and returns its SHA-256.
async fn download(target: &BackupTarget, to: &Path) -> Result<String, Error> {
    let failed = |error: std::io::Error| {
        Error::Interrupted(format!("failed to write {}: {error}", to.display()))
    };
    let found = target.store().get(target.path()).await;
    let mut pieces = found.map_err(|error| target.error(&error))?.into_stream();
    let (mut file, mut hash) = (File::create(to).await.map_err(failed)?, Sha256::new());
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|error| target.error(&error))?;
        hash.update(&piece);
        file.write_all(&piece).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)?;
    Ok(hex::encode(hash.finalize()))
}
