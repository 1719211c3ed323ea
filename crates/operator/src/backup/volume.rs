//! `dmq-operator save` and `discard`, which run in pods that mount a backup PVC.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use digest_io::IoWrapper;
use dmq_api::client::{Client, ClientError, SnapshotDownload, SnapshotHead, trusting};
use dmq_files::tokens::TokenFile;
use sha2::{Digest as _, Sha256};

use super::files::{SavedFile, earlier_on_volume};
use crate::args::SaveArgs;
use crate::error::{Error, ErrorContext as _};

/// Number of attempts to connect to the quorum, one second apart.
const ATTEMPTS: u32 = 20;

/// Downloads a fresh snapshot. The file is renamed into place only after it is synced and its
/// checksum is verified.
pub async fn save(args: &SaveArgs) -> Result<(), Error> {
    let download = request_snapshot(&client(args)?, &args.url).await;
    let download = download.doing(format!("requesting a snapshot from {}", args.url))?;
    let part = part_of(&args.file);
    let head = write(download, &part).await.inspect_err(|_| {
        // Free the space, in case the write failed because the volume is full.
        let _ = fs::remove_file(&part);
    })?;
    rename_durably(&part, &args.file).map_err(at(&args.file))?;
    let earlier = earlier_on_volume(&args.file);
    let result = serde_json::json!(SavedFile { head, earlier }).to_string();
    fs::write(&args.result_file, result).map_err(at(&args.result_file))
}

/// Deletes the backup file and any partial file left by an interrupted attempt.
pub fn discard(file: &Path) -> Result<(), Error> {
    for path in [file, &part_of(file)] {
        match fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            removed => removed.map_err(at(path))?,
        }
    }
    Ok(())
}

pub(super) fn sha256(file: &Path) -> Result<String, Error> {
    let mut hash = IoWrapper(Sha256::new());
    File::open(file)
        .and_then(|mut file| io::copy(&mut file, &mut hash))
        .map_err(at(file))?;
    Ok(hex::encode(hash.0.finalize()))
}

fn client(args: &SaveArgs) -> Result<Client, Error> {
    let token = TokenFile::read(&args.token_file).and_then(|file| file.first());
    let token = token
        .map_err(io::Error::other)
        .map_err(at(&args.token_file))?;
    let client = Client::new([&args.url]).and_then(|client| client.with_token(&token));
    let client = client.doing("building the HTTP client")?;
    let Some(file) = &args.ca_file else {
        return Ok(client);
    };
    let tls = trusting(&fs::read(file).map_err(at(file))?);
    tls.and_then(|tls| client.with_tls(tls))
        .doing("loading --ca-file")
}

/// Requests a snapshot with retries, because a NetworkPolicy can take a few seconds to admit a new
/// pod.
async fn request_snapshot(client: &Client, url: &str) -> Result<SnapshotDownload, ClientError> {
    for _ in 1..ATTEMPTS {
        match client.snapshot_of(url).await {
            Err(ClientError::Transport(_)) => tokio::time::sleep(Duration::from_secs(1)).await,
            result => return result,
        }
    }
    client.snapshot_of(url).await
}

async fn write(mut download: SnapshotDownload, part: &Path) -> Result<SnapshotHead, Error> {
    let head = super::copy::head_of(&download)?;
    fs::create_dir_all(part.parent().unwrap_or(part)).map_err(at(part))?;
    let mut file = File::create(part).map_err(at(part))?;
    while let Some(piece) = download.next().await.doing("downloading the snapshot")? {
        file.write_all(&piece).map_err(at(part))?;
    }
    file.sync_all().map_err(at(part))?;
    let (found, wanted) = (sha256(part)?, &head.sha256);
    if found != *wanted {
        return Err(Error::Interrupted(format!(
            "SHA-256 checksum mismatch: got {found}, expected {wanted}"
        )));
    }
    Ok(head)
}

/// Renames the file and syncs every parent directory up to the mount point, because they may be new
/// too.
fn rename_durably(part: &Path, file: &Path) -> io::Result<()> {
    fs::rename(part, file)?;
    let device = |path: &Path| {
        path.metadata()
            .map(|found| std::os::unix::fs::MetadataExt::dev(&found))
            .ok()
    };
    let mut dirs = file
        .ancestors()
        .skip(1)
        .take_while(|dir| device(dir) == device(file));
    dirs.try_for_each(|dir| File::open(dir)?.sync_all())
}

fn part_of(file: &Path) -> PathBuf {
    file.with_extension("part")
}

fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Interrupted(format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Saves a snapshot from a fake node that advertises the checksum of `whole` but sends `sent`.
    async fn save_from(dir: &Path, sent: &'static str) -> Result<(), Error> {
        let headers = [
            ("x-metadata-sha256", hex::encode(Sha256::digest("whole"))),
            ("x-metadata-index", "7".to_owned()),
            ("x-metadata-term", "2".to_owned()),
            ("x-metadata-cluster-id", "dmq".to_owned()),
        ];
        let node = axum::Router::new().fallback((headers, sent));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, node).into_future());
        fs::write(dir.join("token"), "t").unwrap();
        save(&SaveArgs {
            url,
            token_file: dir.join("token"),
            ca_file: None,
            file: dir.join("a/b/x.backup"),
            result_file: dir.join("result"),
        })
        .await
    }

    #[tokio::test]
    async fn save_keeps_only_a_verified_file() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, file) = (dir.path(), dir.path().join("a/b/x.backup"));
        let files = || fs::read_dir(dir.join("a/b")).unwrap().count();
        let error = save_from(dir, "wh0le").await.unwrap_err();
        assert!(error.to_string().contains("SHA-256"), "{error}");
        assert_eq!(files(), 0);

        save_from(dir, "whole").await.unwrap();
        save_from(dir, "wh0le").await.unwrap_err();
        assert_eq!(
            (fs::read_to_string(&file).unwrap(), files()),
            ("whole".to_owned(), 1)
        );
        let head: SnapshotHead =
            serde_json::from_slice(&fs::read(dir.join("result")).unwrap()).unwrap();
        assert_eq!((head.index, head.bytes), (7, 5));

        fs::write(part_of(&file), "wh").unwrap();
        for _ in 0..2 {
            discard(&file).unwrap();
            assert_eq!(files(), 0);
        }
    }
}
