//! Bit rot. Unless the flipped bit is harmless, the member must refuse to start and report the file
//! and offset, after which it is replaced. It must never silently continue with less data than it
//! had.

use std::path::PathBuf;

use dmq_ids::Rng;
use dmq_log::sim::SimDisk;
use dmq_log::{DataDir, Log, LogOptions, RecoveredLog, Visit, verify};
use dmq_replica::Member;

use super::faults::FaultDescription;
use super::history::Violation;
use super::node::{SimNode, settings};
use super::params::{MS, Params, SECOND};
use super::world::{Event, World};

impl World {
    /// Shuts a node down and flips one bit on its disk. Does nothing if the quorum could not
    /// survive losing that disk.
    pub(super) fn rot(
        &mut self,
        node: usize,
        rng: &mut Rng,
    ) -> Result<FaultDescription, Violation> {
        if !self.can_lose(node) {
            return Ok(None);
        }
        self.disk_recovers(node);
        self.mark_exited(node);
        // Open and cleanly close the log first, so that it ends with an empty frame. Otherwise
        // damage to the last acknowledged frame would be indistinguishable from a torn write.
        let Ok(before) = self.nodes[node].inspect(&self.nodes[node].disk, &self.params) else {
            return Ok(None);
        };
        self.nodes[node].disk.kill();
        let Some((file, offset)) = self.nodes[node].place(rng) else {
            return Ok(None);
        };
        let bit = u8::try_from(rng.below(8)).unwrap_or(0);
        // The offset may be in unsynced data that never reached the disk.
        self.nodes[node].disk.damage(&file, |bytes| {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 1 << bit;
            }
        });
        self.faults.bit_flips += 1;
        let what = format!(
            "node {node}: flipped bit {bit} of {} at {offset}",
            file.display()
        );
        let after = self.nodes[node].inspect(&self.nodes[node].disk.fork(), &self.params);
        self.check_rot(node, &what, &before, after)
    }

    fn check_rot(
        &mut self,
        node: usize,
        what: &str,
        before: &RecoveredLog,
        after: Result<RecoveredLog, String>,
    ) -> Result<FaultDescription, Violation> {
        match after {
            Ok(after) if same(before, &after) => Ok(Some(format!("{what}, with no effect"))),
            Ok(after) => Err(format!(
                "{what}, and data was silently lost: {} -> {}, {:?} -> {:?}",
                before.last(),
                after.last(),
                before.hard_state,
                after.hard_state
            )),
            Err(error) if what.contains(".seg") && !error.contains("at offset") => Err(format!(
                "{what}, and the error does not include the offset: {error}"
            )),
            Err(error) => {
                self.faults.refused_disks += 1;
                self.nodes[node].damaged = true;
                let delay = self.nodes[node].rng.between(100 * MS, 2 * SECOND);
                self.after(delay, Event::Replace(node));
                Ok(Some(format!(
                    "{what}, and the node refuses to start: {error}"
                )))
            }
        }
    }
}

impl SimNode {
    /// Returns the log contents that this node recovers from `disk`, or the startup error. The
    /// member is opened first, because startup may complete a snapshot installation and so change
    /// the log.
    fn inspect(&self, disk: &SimDisk, params: &Params) -> Result<RecoveredLog, String> {
        let root = self.root();
        let options = LogOptions::default();
        let open = || DataDir::open(disk, &root).map_err(|error| error.to_string());
        let settings = settings(params, self.member(), 1);
        Member::open(&open()?, settings, options).map_err(|error| error.to_string())?;
        let (_, recovered) = Log::open(&open()?, options).map_err(|error| error.to_string())?;
        Ok(recovered)
    }

    /// Picks a file and offset to damage, usually in the live part of the log.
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
            // Aim near the start of the frame, where its header and records are.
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

/// Whether the term, vote, start point and entries are all unchanged.
fn same(before: &RecoveredLog, after: &RecoveredLog) -> bool {
    before.hard_state == after.hard_state
        && before.start == after.start
        && before.start_configuration == after.start_configuration
        && before.entries == after.entries
}
