//! Stops `--bootstrap` from creating a new quorum when the log is gone but the database still holds
//! the old state.

use std::pin::pin;
use std::time::{Duration, Instant};

use dmq_metadata::ClusterId;
use dmq_runtime::config::Config;
use dmq_runtime::exit::{Exit, Failure};
use dmq_runtime::log_throttle::LogThrottle;
use dmq_store::{DatabaseState, StateStore, StoreError};

/// How long to wait for an unreachable database, which may still be starting after a power cut.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between attempts.
const INTERVAL: Duration = Duration::from_millis(500);
/// An attempt that takes longer than this is logged while it is still running.
const SLOW: Duration = Duration::from_secs(2);

/// Fails if the database of a node without a log holds state of this cluster. Blocks the calling
/// thread.
pub(super) fn check(config: &Config, cluster: &ClusterId) -> Result<(), Failure> {
    let directory = config.node_dir();
    let recovered = dmq_store::open_as(&config.store_url, &directory, &config.store_credentials);
    // Leave an invalid URL for the projector to report.
    let Ok(mut store) = recovered else {
        return Ok(());
    };
    let found = tokio::runtime::Handle::current().block_on(read_position(&mut *store));
    let place = store.describe();
    match found {
        Ok(found) => match state_of(cluster, &found) {
            Some(state) => {
                let message = rejection(&directory.display().to_string(), &place, &state);
                Err(Failure::new(Exit::DataDirectory, message))
            }
            None => Ok(()),
        },
        Err(error) => {
            tracing::warn!(%error, "could not check the database for the state of an earlier quorum");
            Ok(())
        }
    }
}

/// Reads the database's position, retrying until the timeout. Bootstrapping without this check is
/// safe because the projector leaves the rows alone while they are ahead of the log.
async fn read_position(store: &mut dyn StateStore) -> Result<DatabaseState, StoreError> {
    let started = Instant::now();
    let database = store.describe();
    let mut throttle = LogThrottle::starting_at(started);
    let mut warn = |cause: &str| {
        if throttle.is_due(Instant::now()) {
            tracing::warn!(
                %database,
                cause,
                waited_seconds = started.elapsed().as_secs(),
                "waiting for the database before bootstrapping, as it may hold the state of an \
                 earlier quorum; start it or check `store.url`. This check is skipped after \
                 {TIMEOUT:?} of failed attempts"
            );
        }
    };
    loop {
        let mut attempt = pin!(store.position());
        let found = loop {
            match tokio::time::timeout(SLOW, &mut attempt).await {
                Ok(found) => break found,
                Err(_) => warn("the database is not responding"),
            }
        };
        match found {
            Err(error) if error.retryable() && started.elapsed() < TIMEOUT => {
                warn(&error.to_string());
                tokio::time::sleep(INTERVAL).await;
            }
            found => return found,
        }
    }
}

/// Describes the state that the database holds for this cluster, if any.
fn state_of(cluster: &ClusterId, found: &DatabaseState) -> Option<String> {
    let (owner, up_to) = match found {
        DatabaseState::At(position) if position.at.index.0 > 0 => (
            &position.owner,
            format!("up to index {}", position.at.index),
        ),
        // The tables were created by another release or modified manually.
        DatabaseState::UnknownSchema {
            owner: Some(owner), ..
        } => (
            owner,
            "in a schema that this release does not recognise".to_owned(),
        ),
        _ => return None,
    };
    (owner.cluster_id == *cluster)
        .then(|| format!("cluster `{cluster}`, node {}, {up_to}", owner.node))
}

fn rejection(directory: &str, place: &str, state: &str) -> String {
    format!(
        "cannot bootstrap a new quorum: {directory} has no log, but the database {place} holds \
         the state of {state}. Check that the log volume is mounted. Mount or restore it, then \
         restart the node. If the other nodes still have their logs, run `dmq-metadata format`, \
         start this node without --bootstrap and add it to the quorum again. To start over and \
         discard the old state, delete the database first."
    )
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{DirectoryId, Incarnation, LogIndex, NodeId};
    use dmq_store::{Checkpoint, Owner, Position};

    use super::*;

    fn owner(cluster: &str) -> Owner {
        Owner {
            cluster_id: ClusterId::parse(cluster).unwrap(),
            incarnation: Incarnation::FIRST,
            node: NodeId(2),
            directory: DirectoryId(uuid::Uuid::nil()),
        }
    }

    fn at(cluster: &str, index: u64) -> DatabaseState {
        let at = Checkpoint {
            index: LogIndex(index),
            ..Checkpoint::default()
        };
        DatabaseState::At(Position {
            owner: owner(cluster),
            at,
            owner_epoch: 1,
        })
    }

    fn state(found: &DatabaseState) -> Option<String> {
        state_of(&ClusterId::parse("dmq").unwrap(), found)
    }

    #[test]
    fn database_that_is_empty_or_belongs_to_another_cluster_is_ignored() {
        assert!(state(&at("dmq", 1)).is_some());
        assert!(
            state(&at("dmq", 0)).is_none(),
            "an unwritten database has no state"
        );
        assert!(state(&at("other", 1)).is_none());
    }

    #[test]
    fn state_in_an_unknown_schema_is_detected() {
        let of = |owner| DatabaseState::UnknownSchema {
            version: Some(7),
            owner,
        };
        assert!(state(&of(Some(owner("dmq")))).is_some());
        assert!(state(&of(Some(owner("other")))).is_none());
        assert!(state(&of(None)).is_none());
    }

    #[test]
    fn error_describes_the_state_found_and_the_fix() {
        let state = state(&at("dmq", 41)).unwrap();
        let text = rejection("/log/node-2", "postgres://h/d", &state);
        for part in [
            "/log/node-2",
            "postgres://h/d",
            "`dmq`",
            "node 2",
            "index 41",
            "Mount or restore it",
        ] {
            assert!(text.contains(part), "expected `{part}` in: {text}");
        }
    }
}
