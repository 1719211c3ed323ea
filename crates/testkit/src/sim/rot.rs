//! Rot: a bit of what lies on a disk is another one. A member must refuse what it cannot vouch for, naming
//! file and offset, and is then replaced; it must never go on with less than it had (DESIGN 6.2).

use std::path::PathBuf;

use dmq_ids::Rng;
use dmq_log::sim::SimDisk;
use dmq_log::{DataDir, Log, LogOptions, Recovered, Visit, verify};
use dmq_replica::Member;

use super::faults::Done;
use super::history::Violation;
use super::node::{SimNode, settings};
use super::params::{MS, Params, SECOND};
use super::world::{Event, World};

impl World {
    /// A node is switched off, and a bit of its disk flips. It is never done where the quorum would not
    /// survive the loss of that disk.
    pub(super) fn rot(&mut self, node: usize, rng: &mut Rng) -> Result<Done, Violation> {
        if !self.can_lose(node) {
            return Ok(None);
        }
        self.disk_recovers(node);
        self.bury(node);
        // A start and an orderly end: so the last frame is an empty one, and the window of DESIGN 6.2 shut.
        let Ok(before) = self.nodes[node].inspect(&self.nodes[node].disk, &self.params) else {
            return Ok(None);
        };
        self.nodes[node].disk.kill();
        let Some((file, offset)) = self.nodes[node].place(rng) else {
            return Ok(None);
        };
        let bit = u8::try_from(rng.below(8)).unwrap_or(0);
        // What was written and not synced has no such byte on the disk itself.
        self.nodes[node].disk.damage(&file, |bytes| {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 1 << bit;
            }
        });
        self.faults.bit_flips += 1;
        let what = format!(
            "node {node}: bit {bit} of {} at {offset} flips",
            file.display()
        );
        let after = self.nodes[node].inspect(&self.nodes[node].disk.fork(), &self.params);
        self.judge_rot(node, &what, &before, after)
    }

    fn judge_rot(
        &mut self,
        node: usize,
        what: &str,
        before: &Recovered,
        after: Result<Recovered, String>,
    ) -> Result<Done, Violation> {
        match after {
            Ok(after) if same(before, &after) => Ok(Some(format!("{what}, where it does no harm"))),
            Ok(after) => Err(format!(
                "{what}, and data is lost silently: {} -> {}, {:?} -> {:?}",
                before.last(),
                after.last(),
                before.hard_state,
                after.hard_state
            )),
            Err(refusal) if what.contains(".seg") && !refusal.contains("at offset") => Err(
                format!("{what}, and the refusal does not say where: {refusal}"),
            ),
            Err(refusal) => {
                self.faults.refused_disks += 1;
                self.nodes[node].damaged = true;
                let delay = self.nodes[node].rng.between(100 * MS, 2 * SECOND);
                self.after(delay, Event::Replace(node));
                Ok(Some(format!("{what}, and it refuses to start: {refusal}")))
            }
        }
    }
}

impl SimNode {
    /// What a start finds on a disk of this node: what the log holds, if a member comes up with it. The member starts
    /// first, because a start completes the installation of a snapshot and so changes the log.
    fn inspect(&self, disk: &SimDisk, params: &Params) -> Result<Recovered, String> {
        let root = self.root();
        let options = LogOptions::default();
        let open = || DataDir::open(disk, &root).map_err(|error| error.to_string());
        let settings = settings(params, self.member(), 1);
        Member::open(&open()?, settings, options).map_err(|error| error.to_string())?;
        let (_, recovered) = Log::open(&open()?, options).map_err(|error| error.to_string())?;
        Ok(recovered)
    }

    /// A byte of the disk, most often one of the log that is in use.
    fn place(&self, rng: &mut Rng) -> Option<(PathBuf, usize)> {
        let disk = &self.disk;
        if rng.chance(600) {
            let mut frames = Vec::new();
            let visited = verify(disk, &self.root(), &mut |visit| {
                if let Visit::Frame { file, offset, .. } = visit {
                    frames.push((file.to_path_buf(), offset));
                }
            });
            let (file, offset) = rng.pick(&frames)?.clone();
            visited.ok()?;
            let offset = usize::try_from(offset).ok()?;
            // Near the beginning of a frame is its header, then its records.
            let within = if rng.chance(500) { 300 } else { 4_096 };
            return Some((file, offset + rng.below(within)));
        }
        let mut files = disk.files();
        files.retain(|file| disk.contents(file).is_some_and(|bytes| !bytes.is_empty()));
        let file = rng.pick(&files)?.clone();
        let len = disk.contents(&file)?.len();
        Some((file, rng.below(len)))
    }
}

/// Whether nothing is lost: term, vote and entries are what they were.
fn same(before: &Recovered, after: &Recovered) -> bool {
    before.hard_state == after.hard_state
        && before.start == after.start
        && before.start_configuration == after.start_configuration
        && before.entries == after.entries
}
