//! The rules for bytes: when a step is worth taking, and when it does harm.
//!
//! The thresholds differ, so that growing partitions do not restart the search. A plan starts when
//! a broker is 10 % off the mean, aims for 5 %, and gives up even counts for 8 %. Counts are
//! restored within that 8 %, but a plan starts for them only if it can stay within 6 %.

/// Percentages refer to at least this many bytes, so that a nearly empty cluster counts as even.
const SCALE_MIN: i128 = 10_000_000;
/// No cluster is uneven on this scale.
const SCALE_MAX: i128 = 1 << 110;
/// Steps are sized to reach this percentage, so that one usually gets past [`AIM`].
const TARGET: i128 = 4;

/// What makes a step worth taking for the sake of bytes. Levels are percentages of the mean.
#[derive(Clone, Copy)]
pub(super) struct Bar {
    /// A broker must be further than this from the mean, and from the other broker.
    tolerance: i128,
    /// The receiver must stay this far below the giver's old level.
    margin: i128,
    /// The step must shift more than one in this many of the bytes that it copies, plus those of
    /// an average replica.
    one_in: i128,
}

/// Starts a plan.
pub(super) const PROBE: Bar = Bar {
    tolerance: 10,
    margin: 4,
    one_in: 32,
};
/// Justifies an inefficient swap, or uneven topics and counts.
pub(super) const HOLD: Bar = Bar {
    tolerance: 8,
    margin: 2,
    one_in: 64,
};
/// Justifies an efficient step that harms nothing.
pub(super) const AIM: Bar = Bar {
    tolerance: 5,
    margin: 2,
    one_in: 8,
};

/// What a step for another purpose may do to the bytes. It must meet one of these conditions.
#[derive(Clone, Copy)]
pub(super) struct Guard {
    /// Both brokers end up this close to the mean.
    tolerance: i128,
    /// The receiver stays this far below the giver's old level.
    margin: i128,
    /// For a swap that spreads two topics: the brokers end up this close to each other, and they
    /// are `remote` from the mean anyway. Other steps would use this to pass bytes round in circles.
    gap: i128,
    remote: i128,
    /// The step copies at most one in this many of the bytes of an average replica.
    one_in: i128,
}

/// Keeps the steps for topics and counts from undoing one for [`HOLD`].
pub(super) const GUARD: Guard = Guard {
    tolerance: 8,
    margin: 0,
    gap: 4,
    remote: 8,
    one_in: 64,
};
/// Applies to a step that starts a plan for the sake of topics or counts.
pub(super) const PROBE_GUARD: Guard = Guard {
    tolerance: 6,
    margin: 2,
    gap: 2,
    remote: 10,
    one_in: 128,
};
/// Keeps the steps that only save copies from undoing one for [`AIM`].
pub(super) const TRIM_GUARD: Guard = Guard {
    tolerance: 5,
    ..GUARD
};

/// The net effect of a step on two brokers.
#[derive(Clone, Copy)]
pub(super) struct Transfer {
    /// The bytes of the broker that shrinks, before the step.
    pub(super) giver: i128,
    pub(super) receiver: i128,
    /// The net amount, which is never negative.
    pub(super) shift: i128,
    /// The size of the replicas that move, in both directions.
    pub(super) traffic: i128,
}

/// The mean of the open brokers' bytes.
#[derive(Clone, Copy)]
pub(super) struct Band {
    pub(super) mean: i128,
    /// One percent of the mean.
    percent: i128,
    /// The size of an average replica.
    average: i128,
}

impl Band {
    /// Takes the totals of the open brokers. Without `bytes`, every broker is within the band.
    pub(super) fn new(bytes: Option<i128>, replicas: i128, brokers: i128) -> Self {
        let mean = bytes.unwrap_or(0) / brokers.max(1);
        Self {
            mean,
            percent: bytes.map_or(SCALE_MAX, |_| mean.max(SCALE_MIN)) / 100,
            average: bytes.unwrap_or(0) / replicas.max(1),
        }
    }

    /// Returns how far a broker is outside the bar's tolerance.
    pub(super) fn excess(self, bar: Bar, bytes: i128) -> i128 {
        self.beyond(bar.tolerance, bytes)
    }

    /// Whether two brokers need a transfer. Racks or a huge partition can keep many brokers outside
    /// the band, and those are left alone once they are close to each other.
    pub(super) fn is_uneven(self, bar: Bar, giver: i128, receiver: i128) -> bool {
        giver - receiver > bar.tolerance * self.percent
            && self.is_outside(bar.tolerance, giver, receiver)
    }

    /// Whether a transfer is a real gain for two brokers that need one.
    pub(super) fn is_gain(self, bar: Bar, step: Transfer) -> bool {
        step.shift * bar.one_in > step.traffic + self.average
            && self.narrows(bar.margin, step)
            && self.is_uneven(bar, step.giver, step.receiver)
    }

    pub(super) fn allows(self, guard: Guard, step: Transfer) -> bool {
        let (upper, lower) = (step.receiver + step.shift, step.giver - step.shift);
        !self.is_outside(guard.tolerance, upper, lower)
            || self.narrows(guard.margin, step)
            || step.traffic * guard.one_in <= self.average
    }

    /// Whether two brokers that are far from the mean anyway stay level with each other.
    pub(super) fn keeps_level(self, guard: Guard, step: Transfer) -> bool {
        let (upper, lower) = (step.receiver + step.shift, step.giver - step.shift);
        upper - lower <= guard.gap * self.percent
            && self.beyond(guard.remote, i128::midpoint(upper, lower)) > 0
    }

    /// Returns how many bytes can go between two brokers that would have to move anyway: they
    /// bring one broker towards the band, and take the other no further than the mean.
    pub(super) fn due(self, giver: i128, receiver: i128) -> i128 {
        let (surplus, deficit) = (giver - self.mean, self.mean - receiver);
        let aim = AIM.tolerance * self.percent;
        let due = (surplus - aim).min(deficit).max(surplus.min(deficit - aim));
        due.max(0)
    }

    /// Returns the best amount to shift between two brokers, one of which is outside the band.
    pub(super) fn wanted(self, giver: i128, receiver: i128) -> i128 {
        let (surplus, deficit) = (giver - self.mean, self.mean - receiver);
        let target = TARGET * self.percent;
        let needed = surplus.max(deficit) - target;
        // Taking the other broker past the mean would copy bytes that may have to move again.
        let spare = surplus.min(deficit).abs().max(target);
        needed.min(spare).min((giver - receiver) / 2)
    }

    /// Rates a transfer by how much closer it brings both brokers to the mean and to each other.
    pub(super) fn progress(self, step: Transfer, wanted: i128) -> i128 {
        let excess = |bytes| self.beyond(TARGET, bytes);
        let (giver, receiver) = (step.giver - step.shift, step.receiver + step.shift);
        let closer = step.shift.min(giver - step.receiver).min(wanted);
        excess(step.giver) + excess(step.receiver) - excess(giver) - excess(receiver) + closer
    }

    fn beyond(self, tolerance: i128, bytes: i128) -> i128 {
        ((bytes - self.mean).abs() - tolerance * self.percent).max(0)
    }

    /// Whether `upper` is too far above the mean, or `lower` too far below it.
    fn is_outside(self, tolerance: i128, upper: i128, lower: i128) -> bool {
        (upper - self.mean).max(self.mean - lower) > tolerance * self.percent
    }

    fn narrows(self, margin: i128, step: Transfer) -> bool {
        step.receiver + step.shift + margin * self.percent <= step.giver
    }
}
