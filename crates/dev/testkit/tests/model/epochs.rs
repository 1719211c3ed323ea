//! Leader epochs, reduced to their order.
//!
//! Each order of fences leads to other numbers, but only the epochs in which a broker leads or a
//! record was written can matter. The brokers therefore know an epoch by its position among those.

use dmq_metadata::LeaderEpoch;

/// A position in [`Epochs`]. The position after the last stands for any later epoch.
pub(crate) type Epoch = u8;

/// The real epochs that brokers refer to, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Epochs(Vec<LeaderEpoch>);

impl Epochs {
    pub(crate) fn add(&mut self, latest: LeaderEpoch) {
        if !self.0.contains(&latest) {
            self.0.push(latest);
        }
    }

    pub(crate) fn remove(&mut self, epoch: Epoch) {
        self.0.remove(epoch.into());
    }

    pub(crate) fn count(&self) -> u8 {
        u8::try_from(self.0.len()).expect("a few epochs")
    }

    pub(crate) fn real(&self, epoch: Epoch) -> LeaderEpoch {
        self.0[usize::from(epoch)]
    }

    pub(crate) fn position(&self, epoch: LeaderEpoch) -> Epoch {
        let earlier = self.0.partition_point(|other| *other < epoch);
        u8::try_from(earlier).expect("a few epochs")
    }

    /// Returns the smallest number that compares with these epochs as `epoch` does.
    pub(crate) fn rank(&self, epoch: LeaderEpoch) -> LeaderEpoch {
        LeaderEpoch(2 * u32::from(self.position(epoch)) + u32::from(self.0.contains(&epoch)))
    }
}
