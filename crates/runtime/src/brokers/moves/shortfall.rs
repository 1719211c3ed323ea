//! Finds the copies that cannot finish, because producers write faster than a throttle allows.

use std::collections::BTreeMap;

use dmq_health::Shortfall;
use dmq_metadata::throttle::Side;
use dmq_metadata::{BrokerId, Image, Partition};

use super::{Copies, Meter, SMOOTHING_MS, Snapshot, adding};

/// A write rate counts against a throttle once it has this weight, which takes about half a minute.
const SUSTAINED_MS: i128 = SMOOTHING_MS * 3 / 4;

/// Measures how fast the leader's log grows.
#[derive(Clone, Copy, Default)]
pub(super) struct Writes {
    /// The leader and its size at the last sample.
    last: Option<(BrokerId, u64)>,
    meter: Meter,
}

impl Copies {
    /// Compares every throttle, including a user's, with the writes to the moves that it limits.
    pub fn shortfalls(&self, image: &Image) -> Vec<Shortfall> {
        let mut loads = BTreeMap::new();
        for row in image.moving_partitions() {
            let Some(written) = self.moves.find(row).and_then(|it| it.writes.rate()) else {
                continue;
            };
            let mut behind = adding(row);
            behind.retain(|id| image.is_active(*id) && !row.is_in_sync(*id));
            // A leader also counts what it sends to the ISR.
            let fetchers = (row.isr.len().saturating_sub(1) + behind.len()) as u64;
            let leader = row.leader.filter(|_| !behind.is_empty());
            let sender = leader.map(|id| (id, Side::Leader, written.saturating_mul(fetchers)));
            let receivers = behind.into_iter().map(|id| (id, Side::Follower, written));
            for (broker, side, bytes) in receivers.chain(sender) {
                if let Some(rate) = side.rate(image, broker)
                    && side.lists(image, row.key(), broker)
                {
                    let load = loads.entry((broker, side)).or_insert(Shortfall {
                        broker,
                        side,
                        rate,
                        needed: 0,
                        partitions: Vec::new(),
                    });
                    load.needed = load.needed.saturating_add(bytes);
                    load.partitions.push(row.key());
                }
            }
        }
        loads
            .into_values()
            .filter(|it| it.needed >= it.rate)
            .collect()
    }
}

impl Writes {
    pub(super) fn advance(&mut self, sizes: &Snapshot, partition: &Partition, elapsed: i128) {
        let sample = |id| Some((id, sizes.replica_bytes(id, partition.key())?));
        let now = partition.leader.and_then(sample);
        // Replicas differ in size, and a sample in which retention has struck hides the writes.
        if let Some(((old_leader, before), (leader, after))) = self.last.zip(now)
            && leader == old_leader
            && let Some(grown) = after.checked_sub(before)
        {
            let step = Meter {
                copied: grown.into(),
                ..Meter::default()
            };
            self.meter = self.meter.then(step, elapsed);
        }
        self.last = now;
    }

    fn rate(self) -> Option<u64> {
        let rate = self.meter.progress(None, None).bytes_per_second;
        rate.filter(|_| self.last.is_some() && self.meter.ms >= SUSTAINED_MS)
    }
}
