//! `recover`: one survivor of a quorum begins a new log history with its own state (DESIGN 6.1).

use std::path::Path;

use dmq_log::{DataDir, DataDirError, FileDisk, Identity, Origin};
use dmq_metadata::Incarnation;
use dmq_raft::{Configuration, MemberId};
use dmq_replica::{INDEX_GAP, Recovered, Recovery, RecoveryError, Survey, TERM_GAP};

use super::dump::members;
use super::{print, tell_next};
use crate::cli::{RecoverArgs, progress};
use crate::config::{IdentityConfig, Sources};
use crate::exit::{Exit, Failure};

/// Says what the node knows and what may be lost; with the cluster id it goes on and does it.
pub fn recover(args: &RecoverArgs) -> Result<(), Failure> {
    let sources = Sources::of_process(args.node.config.clone(), args.node.keys());
    let root = IdentityConfig::load_node_dir(&sources)?;
    let mut found = progress::during("1/2 reading snapshot and log", || {
        Recovery::find(&FileDisk, &root)
    })
    .map_err(|error| refused(&error))?;
    print(format_args!("{}: {}", root.display(), found.identity()))?;
    if let Some(next) = args.incarnation {
        if is_begun(&found, next) {
            return print("the directory has this incarnation already: there is nothing to do");
        }
        begin(&mut found, next)?;
    }
    match &found {
        Recovery::Needed(survivor) => tell_survey(&survivor.survey)?,
        Recovery::Interrupted(dir, origin) => tell_interrupted(dir, origin)?,
        Recovery::Done(_, origin) => tell_done(origin)?,
    }
    check_force(args, found.identity())?;
    let recovered =
        progress::during("2/2 writing the new history", || found.finish()).map_err(|error| {
            give_up(&root);
            refused(&error)
        })?;
    tell_recovered(&recovered)
}

/// Removes what an attempt left that failed, so that the node can still start with its old data.
fn give_up(root: &Path) {
    if let Err(DataDirError::Unfinished {
        give_up: Some(staging),
        command: "recover",
        ..
    }) = DataDir::open(&FileDisk, root)
        && let Err(error) = std::fs::remove_dir_all(&staging)
    {
        tracing::warn!(%error, path = %staging.display(), "what the attempt left cannot be removed");
    }
}

fn refused(error: &RecoveryError) -> Failure {
    Failure::new(Exit::DataDirectory, error)
}

/// An earlier run has begun this incarnation, and the node may have been used since.
fn is_begun(found: &Recovery<FileDisk>, next: Incarnation) -> bool {
    found.identity().incarnation == next && !matches!(found, Recovery::Interrupted(..))
}

/// Notes which incarnation is to begin.
fn begin(found: &mut Recovery<FileDisk>, next: Incarnation) -> Result<(), Failure> {
    if next.nonce == 0 {
        // Two survivors that both began it would take each other for members of one quorum.
        let rule = "a number, `-` and random hexadecimal digits that no other survivor gets";
        let message = format!("--incarnation={next}; the rule: {rule}");
        return Err(Failure::new(Exit::Usage, message));
    }
    let present = found.identity().incarnation;
    match found {
        Recovery::Needed(survivor) if next.number == present.number + 1 => {
            survivor.next = Some(next);
        }
        Recovery::Interrupted(..) if next == present => {}
        _ => {
            let rule = format!("the number after that of the directory, which is {present}");
            let message = format!("--incarnation={next}; the rule: {rule}");
            return Err(Failure::new(Exit::DataDirectory, message));
        }
    }
    Ok(())
}

/// The cluster id is asked for so that nobody forces the wrong directory.
fn check_force(args: &RecoverArgs, identity: &Identity) -> Result<(), Failure> {
    let id = &identity.cluster_id;
    match &args.force_cluster_id {
        None => Err(Failure::new(
            Exit::Usage,
            format!("nothing was changed; to do it, add --force-cluster-id={id}"),
        )),
        Some(given) if given != id => Err(Failure::new(
            Exit::DataDirectory,
            format!(
                "nothing was changed: --force-cluster-id names cluster `{given}`, and the directory belongs to \
                 cluster `{id}`"
            ),
        )),
        Some(_) => Ok(()),
    }
}

fn tell_survey(survey: &Survey) -> Result<(), Failure> {
    let (index, configuration) = &survey.configuration;
    print(format_args!(
        "configuration of index {index}: {}; {}",
        members(configuration),
        standing(configuration, survey.identity.member())
    ))?;
    let (last, committed) = (survey.last, survey.committed);
    print(format_args!(
        "last entry: {last}; term: {}; known to be committed, by the newest snapshot: up to index {}",
        survey.term, committed.index
    ))?;
    for damaged in &survey.damaged_snapshots {
        print(format_args!("damaged, an older one is used: {damaged}"))?;
    }
    tell_losses(survey)?;
    tell_intention(survey)
}

fn standing(configuration: &Configuration, member: MemberId) -> &'static str {
    let is_only = configuration.voters.len() == 1 && !configuration.is_joint();
    match (configuration.is_voter(&member), is_only) {
        (true, true) => {
            "this node is the only voter: it needs no recovery, `serve` makes it lead again"
        }
        (true, false) => "this node is a voter",
        (false, _) => {
            "this node is NOT a voter: a voter that can still be recovered knows more than it"
        }
    }
}

fn tell_losses(survey: &Survey) -> Result<(), Failure> {
    let unproven = survey.last.index.0 - survey.committed.index.0;
    print("what may be lost, and what may turn out to be done:")?;
    print(format_args!(
        "  - {unproven} entries behind index {} are taken over, whether they were committed or not: a write \
         among them that failed or timed out may turn out to be done",
        survey.committed.index
    ))?;
    print(format_args!(
        "  - every write that the other members acknowledged behind index {} without this node is lost; if \
         another member can still be read, compare (`dmq-metadata log verify`), and recover the one whose last \
         entry has the highest term, then the highest index",
        survey.last.index
    ))?;
    print(
        "  - no other member of this history can come back: they are refused, and are to be formatted anew",
    )
}

fn tell_intention(survey: &Survey) -> Result<(), Failure> {
    let incarnation = survey.identity.incarnation;
    print(format_args!(
        "what is done: incarnation {incarnation} ends, and {} begins behind index {}, above term {}, with this node \
         under a fresh directory id as the only voter; the old directory is kept beside the new one",
        incarnation.number + 1,
        survey.last.index.0 + INDEX_GAP,
        survey.term.0 + TERM_GAP
    ))
}

fn tell_interrupted(dir: &DataDir<FileDisk>, origin: &Origin) -> Result<(), Failure> {
    print(format_args!(
        "an earlier run was interrupted before its last step: {} (from incarnation {}, last entry {}) is whole \
         and not in its place yet",
        dir.path().display(),
        origin.incarnation,
        origin.last
    ))
}

fn tell_done(origin: &Origin) -> Result<(), Failure> {
    print(format_args!(
        "recovered already, from incarnation {}, last entry {}, and not used since: there is nothing to do",
        origin.incarnation, origin.last
    ))
}

fn tell_recovered(recovered: &Recovered) -> Result<(), Failure> {
    let Recovered {
        identity,
        origin,
        kept,
    } = recovered;
    print(format_args!("recovered: {identity}"))?;
    print(format_args!(
        "  incarnation {} ended at {}; incarnation {} begins at {}",
        origin.incarnation, origin.last, identity.incarnation, origin.begins
    ))?;
    if let Some(kept) = kept {
        print(format_args!(
            "  the old directory is kept as {}",
            kept.display()
        ))?;
    }
    tell_next(identity)
}
