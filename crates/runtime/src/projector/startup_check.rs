//! Inspects the database before the first write, to check its owner and how far behind it is.

use dmq_log::Disk;
use dmq_metadata::LogIndex;
use dmq_store::{DatabaseState, LogView, Owner, Position, PrepareOutcome, StateStore, StoreError};

use super::ProjectorContext;

/// Compares the database with the log, and claims it if it belongs to this node.
pub(super) async fn prepare<D: Disk>(
    store: &mut dyn StateStore,
    context: &ProjectorContext<D>,
) -> Result<PrepareOutcome, StoreError> {
    let last = context.reader.last().index;
    check_earlier_rows(store, &context.owner, last).await?;
    let term_at = |index| context.reader.term_at(index);
    let log = LogView {
        changes_after: context.changes_after,
        last,
        term_at: &term_at,
    };
    dmq_store::prepare(store, &context.owner, &log).await
}

/// Fails if the database holds rows from a previous data directory of this node that are ahead of
/// the log, or if its position cannot be read. Either the log is still catching up, or a new quorum
/// has replaced one that lost its logs and these rows may be the only copy left.
async fn check_earlier_rows(
    store: &mut dyn StateStore,
    own: &Owner,
    last: LogIndex,
) -> Result<(), StoreError> {
    match store.position().await? {
        DatabaseState::At(found) if is_ahead(&found, own, last) => {
            let found = found.at.index;
            Err(StoreError::Unavailable(format!(
                "the database has rows up to index {found} from a previous data directory of \
                 this node, but the log ends at {last}; keeping these rows until the log catches \
                 up"
            )))
        }
        _ => Ok(()),
    }
}

fn is_ahead(found: &Position, own: &Owner, last: LogIndex) -> bool {
    let previous_owner = Owner {
        directory: found.owner.directory,
        ..own.clone()
    };
    let is_own = found.owner.directory == own.directory;
    !is_own && found.owner == previous_owner && found.at.index > last
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{ClusterId, DirectoryId, Incarnation, NodeId};
    use dmq_store::{MemoryDatabase, MemoryStore};

    use super::*;

    fn owner_with_directory(directory: u128) -> Owner {
        Owner {
            cluster_id: ClusterId::parse("dmq").unwrap(),
            incarnation: Incarnation::FIRST,
            node: NodeId(1),
            directory: DirectoryId(uuid::Uuid::from_u128(directory)),
        }
    }

    /// An unreadable database must not pass the check: it could come back a moment later and be
    /// wiped for the new directory.
    #[tokio::test]
    async fn old_rows_are_kept_if_ahead_of_the_log_or_if_the_database_is_down() {
        let database = MemoryDatabase::default();
        let mut old = MemoryStore::new(database.clone());
        old.claim(&owner_with_directory(1)).await.unwrap();
        database.edit_position(|position| position.at.index = LogIndex(7));
        let mut store = MemoryStore::new(database.clone());
        let mut check = async |last| {
            check_earlier_rows(&mut store, &owner_with_directory(2), LogIndex(last)).await
        };
        check(7).await.unwrap();
        assert!(check(6).await.unwrap_err().to_string().contains("index 7"));
        database.set_down(true);
        for last in [6, 7] {
            assert!(check(last).await.unwrap_err().retryable());
        }
    }
}
