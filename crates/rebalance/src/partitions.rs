//! The partitions that the solver may change, and their choices.

use crate::brokers::Slot;

/// A partition's freedom: it needs `size` brokers, including all the `fixed` ones.
#[derive(Default)]
pub(crate) struct Choice {
    pub(crate) size: usize,
    pub(crate) fixed: Vec<Slot>,
    pub(crate) options: Vec<Slot>,
    /// The number of leading `options` that cost nothing to choose. Any other broker costs one.
    pub(crate) homes: usize,
    /// Whether every open broker is an option too.
    pub(crate) is_open: bool,
    /// The exceptions to `is_open`, such as a broker that would keep its failed replica.
    pub(crate) barred: Vec<Slot>,
}

impl Choice {
    pub(crate) fn reset(&mut self, size: usize) {
        self.fixed.clear();
        self.options.clear();
        self.barred.clear();
        (self.size, self.homes, self.is_open) = (size, 0, false);
    }
}

/// A stored [`Choice`], with the brokers that it has chosen so far.
pub(crate) struct Part<'a> {
    /// The chosen brokers, starting with the fixed ones.
    pub(crate) members: &'a [Slot],
    pub(crate) fixed: usize,
    pub(crate) options: &'a [Slot],
    pub(crate) homes: &'a [Slot],
    pub(crate) is_open: bool,
    pub(crate) barred: &'a [Slot],
}

/// Refers to a [`Part`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Handle {
    start: usize,
    topic: u32,
    /// A Bloom filter of the options, which lets most searches skip the part without loading it.
    filter: u32,
}

impl Handle {
    pub(crate) fn topic(self) -> usize {
        self.topic as usize
    }

    pub(crate) fn passes(self, filter: u32) -> bool {
        self.filter & filter == filter
    }
}

/// Returns a filter that every part with this option passes.
pub(crate) fn filter_for(option: Slot) -> u32 {
    (1 << (option % 32)) | (1 << ((option / 32 * 7 + option * 3 + 1) % 32))
}

const HEADER: usize = 6;

/// Stores each part as a header, its members, its options and its barred brokers. Cache misses
/// dominate the solver's time, and this layout costs one per part.
#[derive(Default)]
pub(crate) struct Parts(Vec<u16>);

impl Parts {
    pub(crate) fn add(&mut self, topic: usize, choice: &Choice) -> Handle {
        let start = self.0.len();
        let header: [usize; HEADER] = [
            choice.size,
            choice.fixed.len(),
            choice.options.len(),
            choice.homes,
            usize::from(choice.is_open),
            choice.barred.len(),
        ];
        // No count exceeds `MAX_BROKERS`.
        self.0
            .extend(header.map(|count| u16::try_from(count).unwrap_or(u16::MAX)));
        self.0.extend(&choice.fixed);
        self.0.resize(start + HEADER + choice.size, Slot::MAX);
        self.0.extend(&choice.options);
        self.0.extend(&choice.barred);
        Handle {
            start,
            topic: u32::try_from(topic).unwrap_or(u32::MAX),
            filter: choice
                .options
                .iter()
                .fold(0, |filter, slot| filter | filter_for(*slot)),
        }
    }

    /// Stores the parts again in the order of `handles`, so that visiting them in it is fast.
    pub(crate) fn reorder<'a>(&mut self, handles: impl Iterator<Item = &'a mut Handle>) {
        let mut data = Vec::with_capacity(self.0.len());
        for handle in handles {
            let part = self.get(*handle);
            let len = HEADER + part.members.len() + part.options.len() + part.barred.len();
            let start = std::mem::replace(&mut handle.start, data.len());
            data.extend_from_slice(&self.0[start..start + len]);
        }
        self.0 = data;
    }

    #[inline]
    pub(crate) fn get(&self, handle: Handle) -> Part<'_> {
        let (header, rest) = self.0[handle.start..].split_at(HEADER);
        let (members, rest) = rest.split_at(usize::from(header[0]));
        Part {
            members,
            fixed: usize::from(header[1]),
            options: &rest[..usize::from(header[2])],
            homes: &rest[..usize::from(header[3])],
            is_open: header[4] == 1,
            barred: &rest[usize::from(header[2])..][..usize::from(header[5])],
        }
    }

    pub(crate) fn members_mut(&mut self, handle: Handle) -> &mut [Slot] {
        let size = usize::from(self.0[handle.start]);
        &mut self.0[handle.start + HEADER..][..size]
    }
}

/// Like `contains`, which is tuned for long slices and is not inlined.
pub(crate) fn holds(slots: &[Slot], slot: Slot) -> bool {
    for other in slots {
        if *other == slot {
            return true;
        }
    }
    false
}
