//! Under load, the driver lets small pieces of work gather. Each group of entries costs every node a sync and several changes
//! of threads, however few entries the group has. Nothing waits longer than a tick, and a command waits only behind other entries.

use dmq_replica::{ApplierInput, DriverInput};

use super::TURN_INPUTS_MAX;

/// Most groups that wait for their commit. With a second group, disk and processor work at the same time.
const GROUPS_MAX: usize = 2;
/// A smaller second group costs more in syncs than it gains in time. The commands do not wake the driver: the second group
/// starts with the next input of the log, a peer or the clock.
const SECOND_GROUP_COMMANDS_MIN: usize = 16;
/// After a read that waits for the image, a follower applies at once for this number of ticks.
const READ_TICKS: u32 = 100;

/// The commands that gather for the controller's next group.
#[derive(Default)]
pub(super) struct NextGroup(Vec<DriverInput>);

impl NextGroup {
    /// Takes the commands out of the inputs if `groups` wait for their commit, or if earlier commands wait here.
    pub(super) fn gather(&mut self, inputs: &mut Vec<DriverInput>, groups: usize) {
        if groups > 0 || !self.0.is_empty() {
            self.0
                .extend(inputs.extract_if(.., |input| is_command(input)));
        }
    }

    /// The commands that go to the driver now.
    pub(super) fn due(&mut self, groups: usize, ticks: u32) -> Vec<DriverInput> {
        let commands_min = match groups {
            0 => 0,
            1..GROUPS_MAX => SECOND_GROUP_COMMANDS_MIN,
            GROUPS_MAX.. => TURN_INPUTS_MAX,
        };
        if ticks == 0 && self.0.len() < commands_min {
            return Vec::new();
        }
        std::mem::take(&mut self.0)
    }
}

pub(super) const fn is_command(input: &DriverInput) -> bool {
    matches!(input, DriverInput::Propose(..))
}

/// The work that gathers for a follower's applier. No write waits for that applier, so it gets work once in a tick.
#[derive(Default)]
pub(super) struct NextApply {
    inputs: Vec<ApplierInput>,
    /// The applier has got work since the last tick.
    is_served: bool,
    /// Ticks in which all work is still passed on at once.
    read_ticks: u32,
}

impl NextApply {
    /// Notes the ticks and the reads of a turn.
    pub(super) fn observe(&mut self, inputs: &[DriverInput], ticks: u32) {
        self.is_served &= ticks == 0;
        self.read_ticks = self.read_ticks.saturating_sub(ticks);
        if inputs
            .iter()
            .any(|input| matches!(input, DriverInput::Read(..)))
        {
            self.read_ticks = READ_TICKS;
        }
    }

    /// Adds new work, and returns the work that goes to the applier now.
    pub(super) fn due(&mut self, new: Vec<ApplierInput>, leads: bool) -> Vec<ApplierInput> {
        self.inputs.extend(new);
        if self.is_served && !leads && self.read_ticks == 0 {
            return Vec::new();
        }
        self.is_served |= !self.inputs.is_empty();
        std::mem::take(&mut self.inputs)
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{Command, Envelope, FeatureLevel, LogTime, Principal, RequestId, WallTime};
    use dmq_replica::{Ack, Proposal, ReadRequest, Reply};

    use super::*;

    fn command(seed: u64) -> DriverInput {
        let envelope = Envelope {
            request_id: RequestId::default(),
            principal: Principal::parse("client").unwrap(),
            idempotency: None,
            log_time: LogTime::default(),
            wall_clock: WallTime::default(),
            seed,
            command: Command::SetFeatureLevel(FeatureLevel::MIN),
        };
        let ack = Ack::Applied;
        DriverInput::Propose(Proposal { envelope, ack }, Reply::new(drop))
    }

    fn seeds(inputs: &[DriverInput]) -> Vec<u64> {
        let seed = |input: &DriverInput| match input {
            DriverInput::Propose(proposal, _) => Some(proposal.envelope.seed),
            _ => None,
        };
        inputs.iter().filter_map(seed).collect()
    }

    #[test]
    fn commands_wait_only_for_a_busy_controller_and_keep_their_order() {
        let mut group = NextGroup::default();
        let mut inputs = vec![command(1), DriverInput::Stop];
        group.gather(&mut inputs, 0);
        assert_eq!(inputs.len(), 2);
        group.gather(&mut inputs, GROUPS_MAX);
        assert!(matches!(inputs[..], [DriverInput::Stop]));
        assert!(group.due(GROUPS_MAX, 0).is_empty());
        group.gather(&mut vec![command(2)], 0);
        assert_eq!(seeds(&group.due(0, 0)), [1, 2]);
    }

    #[test]
    fn a_tick_or_a_full_turn_ends_the_wait() {
        let mut group = NextGroup::default();
        group.gather(&mut vec![command(1)], GROUPS_MAX);
        assert_eq!(seeds(&group.due(GROUPS_MAX, 1)), [1]);
        group.gather(
            &mut (0..TURN_INPUTS_MAX).map(|_| command(2)).collect(),
            GROUPS_MAX,
        );
        assert_eq!(group.due(GROUPS_MAX, 0).len(), TURN_INPUTS_MAX);
    }

    #[test]
    fn a_second_group_needs_enough_commands() {
        let mut group = NextGroup::default();
        for _ in 1..SECOND_GROUP_COMMANDS_MIN {
            group.gather(&mut vec![command(1)], 1);
            assert!(group.due(1, 0).is_empty());
        }
        group.gather(&mut vec![command(1)], 1);
        assert!(group.due(GROUPS_MAX, 0).is_empty());
        assert_eq!(group.due(1, 0).len(), SECOND_GROUP_COMMANDS_MIN);
    }

    #[test]
    fn a_follower_applies_once_in_a_tick_unless_it_has_readers() {
        let mut next = NextApply::default();
        let offer =
            |next: &mut NextApply, leads| next.due(vec![ApplierInput::HoldImage], leads).len();
        assert_eq!(
            [false, false, true].map(|leads| offer(&mut next, leads)),
            [1, 0, 2]
        );
        assert_eq!(offer(&mut next, false), 0);
        next.observe(&[], 1);
        assert_eq!(next.due(Vec::new(), false).len(), 1);

        let read = ReadRequest {
            linearizable: true,
            min_index: None,
            wait: None,
        };
        next.observe(&[DriverInput::Read(read, Reply::new(drop))], 0);
        assert_eq!([offer(&mut next, false), offer(&mut next, false)], [1, 1]);
        next.observe(&[], READ_TICKS);
        assert_eq!([offer(&mut next, false), offer(&mut next, false)], [1, 0]);
    }
}
