//! The `restore` command: starts a new incarnation from a backup, on one node or on all of them.

use std::path::{Path, PathBuf};

use dmq_log::{DataDir, DataDirError, FileDisk, FormatOptions, Identity};
use dmq_metadata::{ClusterId, Incarnation, LogIndex};
use dmq_replica::Backup;
use dmq_runtime::config::{RestoreConfig, Sources};
use dmq_runtime::exit::{Exit, Failure};
use dmq_settings::table::CLUSTER_ID;
use dmq_store::{DatabaseState, Decision, LogView, Owner, StopReason};
use serde_json::json;

use super::backup::print_summary;
use super::format::reject_other_nodes;
use super::{print, print_kafka_guard, print_next_steps};
use crate::cli::{RestoreArgs, progress};

/// A `--last-incarnation` more than this far ahead of the backup's is assumed to be a typo.
const HISTORIES_MAX: u64 = 1_000;

/// Creates a node's data directory from a backup. All validation happens before anything is
/// written, and rerunning the command changes nothing.
pub fn restore(args: &RestoreArgs) -> Result<(), Failure> {
    let sources = Sources::of_process(args.node.config.clone(), args.node.keys());
    let config = RestoreConfig::load(&sources)?;
    let root = config.node_dir();
    if config.is_pod {
        reject_other_nodes(&config.log_dir, config.node_id)?;
    }
    let mut backup = progress::during("1/2 verifying the backup", || {
        Backup::read(&FileDisk, &args.file)
    })
    .map_err(rejected)?;
    if args.all_nodes {
        backup = backup.on_all_nodes();
    }
    print_summary(&args.file, &backup)?;
    check_cluster(&config, &backup)?;
    let latest = match args.incarnation {
        Some(next) => Some(before(next, &backup)?),
        None => args.last_incarnation,
    };
    // No quorum has served an imported state, so there is no last incarnation to name.
    let has_served_kafka = backup.serves_kafka() && !backup.is_imported();
    check_latest(latest, backup.info.meta.incarnation, has_served_kafka)?;
    let found = match args.incarnation {
        Some(next) => find_begun(&root, next)?.map(|identity| (identity, false)),
        None => (backup.find_restored(&FileDisk, &root, latest)).map_err(rejected)?,
    };
    if let Some((identity, was_used)) = found {
        let place = root.display();
        // With `--identity-file`, the caller only needs the identity that the earlier run created.
        if was_used && args.identity_file.is_none() {
            return Err(rejected(format!(
                "{place} was already restored from this backup and has been used since; move it \
                 aside to restore again"
            )));
        }
        print(format_args!(
            "{place}: unchanged, already restored ({identity})"
        ))?;
        return report_result(args, &identity);
    }
    let mut identity = backup
        .first_member(&FileDisk, config.node_id, latest)
        .map_err(rejected)?;
    identity.incarnation = args.incarnation.unwrap_or(identity.incarnation);
    check_database(&config, &identity)?;
    let kept = args.incarnation.map(|next| set_aside(&root, next));
    let kept = kept.transpose()?.flatten();
    let is_imported = backup.is_imported();
    let view = progress::during("2/2 writing the data directory", || {
        backup.restore(&FileDisk, &root, &identity, &FormatOptions::default())
    });
    let view = view.map_err(|error| put_back(kept.as_deref(), &root, error))?;
    if let Some(kept) = kept {
        let kept = kept.display();
        print(format_args!("the old directory is kept as {kept}"))?;
    }
    print(format_args!("{}: restored ({identity})", root.display()))?;
    print(format_args!(
        "  the new incarnation begins at index {} (term {}) with state hash {}; partition epochs \
         were raised above those in the backup",
        view.last.index,
        view.last.term,
        view.image.state_hash()
    ))?;
    if view.image.serves_kafka() && !is_imported {
        print_kafka_guard()?;
    }
    report_result(args, &identity)
}

/// Validates `--incarnation`, and returns the last incarnation that it implies.
fn before(next: Incarnation, backup: &Backup) -> Result<Incarnation, Failure> {
    let found = backup.info.meta.incarnation;
    if next.number <= found.number || next.nonce == 0 {
        let message = format!(
            "invalid --incarnation={next}: expected <number>-<random hex digits>, with a number \
             above the backup's incarnation, {found}"
        );
        return Err(Failure::new(Exit::Usage, message));
    }
    Ok(Incarnation {
        number: next.number - 1,
        nonce: 0,
    })
}

/// Returns the node's identity if an earlier run has started the incarnation `next`.
fn find_begun(root: &Path, next: Incarnation) -> Result<Option<Identity>, Failure> {
    match DataDir::open(&FileDisk, root) {
        Ok(dir) => Ok(Some(dir.identity().clone()).filter(|it| it.incarnation == next)),
        Err(error @ DataDirError::Locked { .. }) => Err(rejected(error)),
        // Whatever is there will be set aside.
        Err(_) => Ok(None),
    }
}

/// Renames the old data directory, if there is one. Placing the new one syncs their parent.
fn set_aside(root: &Path, next: Incarnation) -> Result<Option<PathBuf>, Failure> {
    let kept = root.with_extension(format!("before-{next}"));
    match std::fs::rename(root, &kept) {
        Ok(()) => Ok(Some(kept)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(rejected(format!(
            "cannot rename {}: {error}",
            root.display()
        ))),
    }
}

/// Undoes [`set_aside`] after a failure. This may be the only member with data, so it must be able to
/// start as it was.
fn put_back(kept: Option<&Path>, root: &Path, error: impl std::fmt::Display) -> Failure {
    match kept {
        Some(kept) if std::fs::rename(kept, root).is_err() => {
            rejected(format!("{error}; the old directory is {}", kept.display()))
        }
        _ => rejected(error),
    }
}

/// Writes `--identity-file`, if requested, and prints the next steps.
fn report_result(args: &RestoreArgs, identity: &Identity) -> Result<(), Failure> {
    if let Some(file) = &args.identity_file {
        let text = json!({
            "clusterId": identity.cluster_id,
            "incarnation": identity.incarnation.to_string(),
            "nodeId": identity.node.0,
            "directoryId": identity.directory.to_string(),
        });
        std::fs::write(file, text.to_string()).map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", file.display()))
        })?;
    }
    if args.all_nodes {
        return print(
            "next: restore the same file with --all-nodes on every other node in \
             `dmq.kraft.cluster.nodes`, then start them all with `dmq-metadata serve`",
        );
    }
    print_next_steps(identity)
}

fn rejected<E: std::fmt::Display>(error: E) -> Failure {
    Failure::new(Exit::DataDirectory, error)
}

fn check_cluster(config: &RestoreConfig, backup: &Backup) -> Result<(), Failure> {
    if let Some(base) = config.kafka_id_base {
        let checked = backup.image().check_kafka_id_base(base);
        checked.map_err(|rejection| rejected(rejection.message))?;
    }
    let found = &backup.info.meta.cluster_id;
    match &config.cluster_id {
        Some(expected) if expected.as_str() != found => Err(rejected(format!(
            "`{CLUSTER_ID}` is `{expected}`, but the backup belongs to cluster `{found}`"
        ))),
        _ => Ok(()),
    }
}

/// Validates `--last-incarnation` for a backup of the incarnation `found`.
fn check_latest(
    latest: Option<Incarnation>,
    found: Incarnation,
    serves_kafka: bool,
) -> Result<(), Failure> {
    match latest {
        None if serves_kafka => {
            // The operator rewrites the last words in terms of the custom resource.
            let message = format!(
                "the quorum's last incarnation is required, because the backup serves Kafka and \
                 brokers must never see an offset reused. Pass the incarnation that `GET /quorum` \
                 last reported. If the quorum has not been restored or recovered since the backup \
                 was taken, add --last-incarnation={found}"
            );
            Err(Failure::new(Exit::Usage, message))
        }
        Some(latest) if latest.number > found.number + HISTORIES_MAX => {
            let rule = format!(
                "an incarnation of the same quorum as the backup, which has incarnation \
                     {found}"
            );
            let message = format!("invalid --last-incarnation={latest}: expected {rule}");
            Err(Failure::new(Exit::Usage, message))
        }
        _ => Ok(()),
    }
}

/// Fails early if the database belongs to another cluster or a later incarnation, since `serve`
/// would reject it.
fn check_database(config: &RestoreConfig, identity: &Identity) -> Result<(), Failure> {
    let (url, credentials) = (&config.store_url, &config.store_credentials);
    let mut store = dmq_store::open_as(url, &config.node_dir(), credentials).map_err(rejected)?;
    let place = store.describe();
    let found = tokio::runtime::Handle::current().block_on(store.position());
    match found {
        Ok(found) => match rejection(&found, identity)? {
            Some(reason) => Err(rejected(format!("{place}: {reason}"))),
            None => Ok(()),
        },
        Err(error) => {
            tracing::warn!(%error, "cannot reach the database; `serve` will check its owner at startup");
            Ok(())
        }
    }
}

/// Returns the reason why `member` cannot use this database, if there is one.
fn rejection(found: &DatabaseState, member: &Identity) -> Result<Option<String>, Failure> {
    let owner = Owner {
        cluster_id: ClusterId::parse(&member.cluster_id)
            .map_err(|error| rejected(error.message))?,
        incarnation: member.incarnation,
        node: member.node,
        directory: member.directory,
    };
    let log = LogView {
        changes_after: LogIndex::MAX,
        last: LogIndex::MAX,
        term_at: &|_| None,
    };
    Ok(match dmq_store::decide(found, &owner, &log) {
        Decision::Reject(rejection) => Some(rejection.to_string()),
        Decision::Stop(
            StopReason::HigherIncarnation { found: latest, .. }
            | StopReason::OtherHistory {
                incarnation: latest,
            },
        ) => Some(format!(
            "the database belongs to incarnation {latest}, which started after the backup was \
             taken; add --last-incarnation={latest}"
        )),
        Decision::Stop(stop) => Some(stop.to_string()),
        // `--all-nodes` derives the same incarnation every time, even though the log history is
        // new.
        Decision::Wipe(_) if incarnation_of(found) == Some(member.incarnation) => Some(format!(
            "the database belongs to incarnation {number}, from an earlier restore of this \
             backup. To restore the quorum again, add --last-incarnation={number} on every node. \
             If the quorum is still running, replace this member instead",
            number = member.incarnation.number
        )),
        Decision::Resume { .. } | Decision::Rebuild(_) | Decision::Wipe(_) => None,
    })
}

fn incarnation_of(found: &DatabaseState) -> Option<Incarnation> {
    match found {
        DatabaseState::At(position) => Some(position.owner.incarnation),
        DatabaseState::UnknownSchema { owner, .. } => owner.as_ref().map(|owner| owner.incarnation),
        DatabaseState::Empty | DatabaseState::Foreign(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{DirectoryId, NodeId};
    use dmq_store::{Checkpoint, Position};

    use super::*;

    const NUMBER: u64 = 3;

    fn member() -> Identity {
        Identity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation {
                number: NUMBER,
                nonce: 7,
            },
            node: NodeId(1),
            directory: DirectoryId::from_u128(1),
        }
    }

    /// Returns the rejection reason for a database owned by this cluster, node and incarnation.
    fn rejected(cluster: &str, node: u32, number: u64) -> Option<String> {
        let owner = Owner {
            cluster_id: ClusterId::parse(cluster).unwrap(),
            incarnation: Incarnation { number, nonce: 1 },
            node: NodeId(node),
            directory: DirectoryId::from_u128(9),
        };
        let at = Checkpoint {
            index: LogIndex(1 << 40),
            ..Checkpoint::default()
        };
        let position = Position {
            owner,
            at,
            owner_epoch: 1,
        };
        rejection(&DatabaseState::At(position), &member()).unwrap()
    }

    #[test]
    fn restore_requires_the_last_incarnation_only_for_kafka() {
        let first = Incarnation::FIRST;
        assert!(check_latest(None, first, false).is_ok());
        assert!(check_latest(Some(first), first, true).is_ok());
        let text = format!("{:?}", check_latest(None, first, true).unwrap_err());
        assert!(text.contains("add --last-incarnation=1"), "{text}");
    }

    #[test]
    fn restore_reuses_only_a_database_from_an_earlier_incarnation() {
        assert_eq!(rejection(&DatabaseState::Empty, &member()).unwrap(), None);
        assert_eq!(rejected("dmq", 1, NUMBER - 1), None);
        for (cluster, node, number, part) in [
            ("other", 1, 1, "belongs to cluster other"),
            ("dmq", 2, 1, "belongs to node 2"),
            ("dmq", 1, NUMBER, "add --last-incarnation=3"),
            ("dmq", 1, NUMBER + 1, "add --last-incarnation=4"),
        ] {
            let text = rejected(cluster, node, number).unwrap();
            assert!(text.contains(part), "expected `{part}` in: {text}");
        }
    }
}
