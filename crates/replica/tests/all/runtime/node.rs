//! A simulated node.

use std::collections::VecDeque;
use std::path::Path;

use dmq_log::sim::SimDisk;
use dmq_log::{DataDir, FormatOptions, Identity, Incarnation};
use dmq_raft::{DirectoryId, NodeId};
use dmq_replica::{Alarm, AlarmKind, DriverInput, ExitReason, FeedInput, LogInput, Member};

/// A node's disk and, while it is running, its process state.
pub struct Node {
    pub disk: SimDisk,
    pub identity: Identity,
    pub member: Option<Member<SimDisk>>,
    pub(super) dir: Option<DataDir<SimDisk>>,
    pub(super) inbox: VecDeque<DriverInput>,
    pub(super) log: Vec<LogInput>,
    pub feed: Vec<FeedInput>,
    pub alarms: Vec<Alarm>,
    pub exit: Option<ExitReason>,
    /// Whether the log writer is paused.
    pub log_held: bool,
    /// How often the driver asked to send a snapshot.
    pub snapshots_offered: u32,
    /// How often the driver asked to publish its status.
    pub statuses_published: u32,
    /// Whether the applier is paused.
    pub applier_held: bool,
}

impl Node {
    /// Whether the alarm is currently active.
    pub fn has_alarm(&self, kind: AlarmKind) -> bool {
        let alarm = self.alarms.iter().rev().find(|alarm| alarm.kind == kind);
        alarm.is_some_and(|alarm| alarm.raised)
    }

    pub(super) fn format(number: u32) -> Self {
        Self::format_as(number, DirectoryId::from_u128(u128::from(number) << 64))
    }

    pub(super) fn format_as(number: u32, directory: DirectoryId) -> Self {
        let disk = SimDisk::new(number.into());
        let identity = Identity {
            cluster_id: "dmq".into(),
            incarnation: Incarnation::FIRST,
            node: NodeId(number),
            directory,
        };
        let options = FormatOptions {
            segment_bytes: 64 << 10,
            ..FormatOptions::default()
        };
        DataDir::format(&disk, Path::new("/node"), &identity, &options).unwrap();
        Self {
            disk,
            identity,
            member: None,
            dir: None,
            inbox: VecDeque::new(),
            log: Vec::new(),
            feed: Vec::new(),
            alarms: Vec::new(),
            exit: None,
            log_held: false,
            snapshots_offered: 0,
            statuses_published: 0,
            applier_held: false,
        }
    }
}
