//! The `recover` command: starts a new incarnation from the state of one surviving node.

use std::path::Path;

use dmq_log::{DataDir, DataDirError, FileDisk, Identity, Origin};
use dmq_metadata::Incarnation;
use dmq_raft::{Configuration, MemberId};
use dmq_replica::{INDEX_GAP, Recovery, RecoveryError, RecoveryOutcome, Survey, TERM_GAP};
use dmq_runtime::config::{IdentityConfig, Sources};
use dmq_runtime::exit::{Exit, Failure};

use super::dump::members;
use super::{print, print_kafka_guard, print_next_steps};
use crate::cli::{RecoverArgs, progress};

/// Prints the node's state and what may be lost, then recovers if `--force-cluster-id` is given.
pub fn recover(args: &RecoverArgs) -> Result<(), Failure> {
    let sources = Sources::of_process(args.node.config.clone(), args.node.keys());
    let root = IdentityConfig::load_node_dir(&sources)?;
    let mut found = progress::during("1/2 reading snapshot and log", || {
        Recovery::find(&FileDisk, &root)
    })
    .map_err(|error| data_dir_error(&error))?;
    print(format_args!("{}: {}", root.display(), found.identity()))?;
    if let Some(next) = args.incarnation {
        if is_begun(&found, next) {
            return print("the directory already has this incarnation; there is nothing to do");
        }
        begin(&mut found, next)?;
    }
    match &found {
        Recovery::Needed(survivor) => print_survey(&survivor.survey)?,
        Recovery::Interrupted(dir, origin) => print_interrupted(dir, origin)?,
        Recovery::Done(_, origin) => print_done(origin)?,
    }
    check_force(args, found.identity())?;
    let recovered = progress::during("2/2 writing the new incarnation", || found.finish())
        .map_err(|error| {
            give_up(&root);
            data_dir_error(&error)
        })?;
    print_recovered(&recovered)
}

/// Cleans up after a failed attempt so that the node can still start from its old data.
fn give_up(root: &Path) {
    if let Err(DataDirError::Unfinished {
        give_up: Some(staging),
        command: "recover",
        ..
    }) = DataDir::open(&FileDisk, root)
        && let Err(error) = std::fs::remove_dir_all(&staging)
    {
        tracing::warn!(%error, path = %staging.display(), "failed to clean up after the failed recovery");
    }
}

fn data_dir_error(error: &RecoveryError) -> Failure {
    Failure::new(Exit::DataDirectory, error)
}

/// Whether an earlier run already started this incarnation. The node may have been used since.
fn is_begun(found: &Recovery<FileDisk>, next: Incarnation) -> bool {
    found.identity().incarnation == next && !matches!(found, Recovery::Interrupted(..))
}

/// Validates `--incarnation` and records it as the incarnation to start.
fn begin(found: &mut Recovery<FileDisk>, next: Incarnation) -> Result<(), Failure> {
    if next.nonce == 0 {
        // Without a nonce, two survivors could start the same incarnation and mistake each other
        // for members of one quorum.
        let rule = "<number>-<nonce>, where the nonce is random hexadecimal digits unique to this \
             recovery";
        let message = format!("invalid --incarnation={next}: expected {rule}");
        return Err(Failure::new(Exit::Usage, message));
    }
    let current = found.identity().incarnation;
    match found {
        Recovery::Needed(survivor) if next.number == current.number + 1 => {
            survivor.next = Some(next);
        }
        Recovery::Interrupted(..) if next == current => {}
        _ => {
            let rule = format!("the number after the directory's current incarnation, {current}");
            let message = format!("invalid --incarnation={next}: expected {rule}");
            return Err(Failure::new(Exit::DataDirectory, message));
        }
    }
    Ok(())
}

/// Requires the cluster ID as confirmation, to guard against recovering the wrong directory.
fn check_force(args: &RecoverArgs, identity: &Identity) -> Result<(), Failure> {
    let id = &identity.cluster_id;
    match &args.force_cluster_id {
        None => Err(Failure::new(
            Exit::Usage,
            format!("nothing was changed; to proceed, add --force-cluster-id={id}"),
        )),
        Some(given) if given != id => Err(Failure::new(
            Exit::DataDirectory,
            format!(
                "nothing was changed: --force-cluster-id is `{given}`, but the directory belongs \
                 to cluster `{id}`"
            ),
        )),
        Some(_) => Ok(()),
    }
}

fn print_survey(survey: &Survey) -> Result<(), Failure> {
    let (index, configuration) = &survey.configuration;
    print(format_args!(
        "configuration at index {index}: {}; {}",
        members(configuration),
        describe_role(configuration, survey.identity.member())
    ))?;
    let (last, committed) = (survey.last, survey.committed);
    print(format_args!(
        "last entry: {last}; term: {}; known to be committed up to index {} (latest snapshot)",
        survey.term, committed.index
    ))?;
    for damaged in &survey.damaged_snapshots {
        print(format_args!(
            "skipping a corrupt snapshot and using an older one: {damaged}"
        ))?;
    }
    print_risks(survey)?;
    print_plan(survey)
}

fn describe_role(configuration: &Configuration, member: MemberId) -> &'static str {
    let is_only = configuration.voters.len() == 1 && !configuration.is_joint();
    match (configuration.is_voter(&member), is_only) {
        (true, true) => {
            "this node is the only voter and needs no recovery: just start it with `serve`"
        }
        (true, false) => "this node is a voter",
        (false, _) => {
            "this node is NOT a voter: recover a voter if you can, as its log is likely more \
             complete"
        }
    }
}

fn print_risks(survey: &Survey) -> Result<(), Failure> {
    let unproven = survey.last.index.0 - survey.committed.index.0;
    print("risks:")?;
    print(format_args!(
        "  - the {unproven} entries after index {} are kept even if they were never committed, \
         so a write that failed or timed out may take effect",
        survey.committed.index
    ))?;
    print(format_args!(
        "  - writes that the other members committed after index {} without this node are lost; \
         if another member's data is readable, compare the logs with `dmq-metadata log verify` \
         and recover the member whose last entry has the highest term, then the highest index",
        survey.last.index
    ))?;
    print("  - the other members of this incarnation cannot rejoin until they are reformatted")
}

fn print_plan(survey: &Survey) -> Result<(), Failure> {
    let incarnation = survey.identity.incarnation;
    print(format_args!(
        "plan: replace incarnation {incarnation} with incarnation {}, starting after index {} \
         and above term {}; this node becomes the only voter, with a new directory ID; the old \
         data directory is kept next to the new one",
        incarnation.number + 1,
        survey.last.index.0 + INDEX_GAP,
        survey.term.0 + TERM_GAP
    ))
}

fn print_interrupted(dir: &DataDir<FileDisk>, origin: &Origin) -> Result<(), Failure> {
    print(format_args!(
        "an earlier run was interrupted before its last step: {} (from incarnation {}, last \
         entry {}) is complete but has not been moved into place",
        dir.path().display(),
        origin.incarnation,
        origin.last
    ))
}

fn print_done(origin: &Origin) -> Result<(), Failure> {
    print(format_args!(
        "already recovered from incarnation {} (last entry {}) and not used since; there is \
         nothing to do",
        origin.incarnation, origin.last
    ))
}

fn print_recovered(recovered: &RecoveryOutcome) -> Result<(), Failure> {
    let RecoveryOutcome {
        identity,
        origin,
        kept,
        serves_kafka,
    } = recovered;
    print(format_args!("recovered: {identity}"))?;
    print(format_args!(
        "  incarnation {} ended at index {}; incarnation {} begins at index {} (term {})",
        origin.incarnation,
        origin.last.index,
        identity.incarnation,
        origin.begins.index,
        origin.begins.term
    ))?;
    if let Some(kept) = kept {
        print(format_args!(
            "  the old directory is kept as {}",
            kept.display()
        ))?;
    }
    if *serves_kafka {
        print_kafka_guard()?;
    }
    print_next_steps(identity)
}
