//! Recognises backup files by their name, `<backup name>-<short UID>.backup`.
//!
//! A recreated resource has a new UID, so it never overwrites the file of its predecessor.

use std::fs;
use std::time::Duration;

use dmq_api::client::SnapshotHead;
use dmq_crd::DmqMetadataBackup;
use futures::StreamExt as _;
use kube::ResourceExt as _;
use object_store::ObjectStore;
use object_store::path::Path;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

/// Timeout for finding an earlier file, which delays the result of a finished backup.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// A backup file that has been written and verified.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct SavedFile {
    #[serde(flatten)]
    pub(super) head: SnapshotHead,
    /// The name of a file next to it that an earlier backup with the same name wrote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) earlier: Option<String>,
}

/// Returns the name of the file in `status.location`, which may contain an earlier UID. A file of
/// another backup is ignored, because users can edit the annotation that the status is restored
/// from, and retention deletes this file.
pub(super) fn recorded(backup: &DmqMetadataBackup) -> Option<String> {
    let location = backup.status.as_ref()?.location.as_ref()?;
    let (_, file) = location.rsplit_once('/')?;
    (backup_name(file)? == backup.name_any()).then(|| file.to_owned())
}

/// Looks for [`SavedFile::earlier`] in an object store. Errors are ignored, because the credentials
/// need not allow listing.
pub(super) async fn earlier_in_store(store: &dyn ObjectStore, path: &Path) -> Option<String> {
    let (own, dir) = (path.filename()?, path.parent());
    let (stem, _) = path.as_ref().rsplit_once('-')?;
    let start = format!("{stem}-");
    let mut listed = store.list_with_offset(dir.as_ref(), &Path::parse(&start).ok()?);
    let search = async {
        // Stores list in lexical order, so the first other prefix ends the search.
        while let Some(Ok(found)) = listed.next().await
            && found.location.as_ref().starts_with(&start)
        {
            let file = found.location.filename()?;
            if found.location.parent() == dir && is_earlier(file, own) {
                return Some(file.to_owned());
            }
        }
        None
    };
    timeout(LIST_TIMEOUT, search).await.ok()?
}

/// Looks for [`SavedFile::earlier`] on a volume.
pub(super) fn earlier_on_volume(path: &std::path::Path) -> Option<String> {
    let own = path.file_name()?.to_str()?;
    let entries = fs::read_dir(path.parent()?).ok()?.flatten();
    let mut files = entries.filter_map(|entry| entry.file_name().into_string().ok());
    files.find(|file| is_earlier(file, own))
}

fn is_earlier(file: &str, own: &str) -> bool {
    file != own && backup_name(file).is_some_and(|name| Some(name) == backup_name(own))
}

/// Returns the name of the backup that wrote a file.
fn backup_name(file: &str) -> Option<&str> {
    let (name, uid) = file.strip_suffix(".backup")?.rsplit_once('-')?;
    (uid.len() == 8 && uid.bytes().all(|digit| digit.is_ascii_hexdigit())).then_some(name)
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt as _;
    use object_store::memory::InMemory;
    use serde_json::json;

    use super::*;
    use crate::backup::store::file_name;

    #[tokio::test]
    async fn earlier_file_is_found_only_for_the_same_name_and_directory() {
        let own = "now-0000000b.backup";
        let unrelated = [
            "a-0000000a.backup",
            "now-0-0000000a.backup",
            "now-0/now-0000000a.backup",
            "now-0000000a.part",
            own,
            "nowhere-0000000a.backup",
        ];
        for dir in ["", "dmq/"] {
            let (store, volume) = (InMemory::new(), tempfile::tempdir().unwrap());
            let steps = unrelated.map(|file| (file, None));
            let earlier = "now-0000000c.backup";
            for (file, expected) in steps.into_iter().chain([(earlier, Some(earlier))]) {
                let (file, own) = (format!("{dir}{file}"), format!("{dir}{own}"));
                let on_volume = volume.path().join(&file);
                fs::create_dir_all(on_volume.parent().unwrap()).unwrap();
                fs::write(on_volume, "x").unwrap();
                store.put(&Path::from(file), "x".into()).await.unwrap();
                let found = earlier_on_volume(&volume.path().join(&own));
                assert_eq!(found.as_deref(), expected);
                let found = earlier_in_store(&store, &Path::from(own)).await;
                assert_eq!(found.as_deref(), expected);
            }
        }
    }

    #[test]
    fn recreated_backup_keeps_its_recorded_file_and_otherwise_gets_a_new_one() {
        let (old, new) = ("now-0000000a.backup", "now-0000000b.backup");
        for (location, expected) in [
            (Some("s3://b/dmq/now-0000000a.backup"), old),
            (Some("s3://b/dmq/now-2-0000000a.backup"), new),
            (Some("s3://b/dmq/now-precious.backup"), new),
            (None, new),
        ] {
            let backup: DmqMetadataBackup = serde_json::from_value(json!({
                "metadata": {"name": "now", "uid": "0000000b-1"},
                "spec": {"clusterName": "meta"}, "status": {"location": location},
            }))
            .unwrap();
            assert_eq!(file_name(&backup), expected);
        }
    }
}
