//! Interns entry payloads. Model logs store numbers instead of payloads, which makes them cheap to
//! copy.

use bytes::Bytes;
use dmq_raft::{Configuration, Entry, EntryKind, LogIndex, Term};

/// An entry in a model log. Its index is implied by its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot {
    pub(crate) term: Term,
    pub(crate) kind: EntryKind,
    /// The number of a command, or of a configuration in the [`Payloads`].
    pub(crate) content: u32,
}

/// Every configuration seen in a walk. Number 0 is the empty configuration.
#[derive(Clone, Debug)]
pub(crate) struct Payloads {
    configurations: Vec<(Bytes, Configuration)>,
    /// The number of the most recent command.
    command: u32,
}

/// The number of distinct command payloads. Higher command numbers wrap around.
const COMMANDS: usize = 4096;

/// Static storage for command payloads, which avoids allocations.
static NUMBERS: [u8; COMMANDS * 4] = numbers();

const fn numbers() -> [u8; COMMANDS * 4] {
    let mut bytes = [0; COMMANDS * 4];
    let mut at = 0;
    while at < COMMANDS {
        let [.., high, low] = at.to_be_bytes();
        bytes[at * 4 + 2] = high;
        bytes[at * 4 + 3] = low;
        at += 1;
    }
    bytes
}

/// Returns the payload of a command.
fn command(number: u32) -> Bytes {
    let at = (number as usize % COMMANDS) * 4;
    Bytes::from_static(&NUMBERS[at..at + 4])
}

/// Returns a payload that exceeds the entry size limit of every walk.
pub(crate) fn oversized() -> Bytes {
    Bytes::from_static(&NUMBERS)
}

impl Payloads {
    pub(crate) fn new() -> Self {
        let empty = Configuration::default();
        Self {
            configurations: vec![(empty.encode(), empty)],
            command: 0,
        }
    }

    /// Returns the payloads for `count` new commands.
    pub(crate) fn commands(&mut self, count: usize) -> Vec<Bytes> {
        let next = || {
            self.command += 1;
            command(self.command)
        };
        std::iter::repeat_with(next).take(count).collect()
    }

    /// Returns the number of a configuration, assigning one if it is new.
    pub(crate) fn intern(&mut self, configuration: &Configuration) -> u32 {
        let known = self
            .configurations
            .iter()
            .position(|(_, known)| known == configuration);
        let at = known.unwrap_or_else(|| {
            self.configurations
                .push((configuration.encode(), configuration.clone()));
            self.configurations.len() - 1
        });
        u32::try_from(at).unwrap_or(u32::MAX)
    }

    /// Returns the number of an encoded configuration, if it is known.
    pub(crate) fn find(&self, payload: &Bytes) -> Option<u32> {
        let known = self
            .configurations
            .iter()
            .position(|(bytes, _)| bytes == payload)?;
        u32::try_from(known).ok()
    }

    fn intern_bytes(&mut self, payload: &Bytes) -> u32 {
        if let Some(number) = self.find(payload) {
            return number;
        }
        // Invalid bytes map to the empty configuration, so the next check reports a mismatch with
        // the core.
        self.intern(&Configuration::decode(payload).unwrap_or_default())
    }

    pub(crate) fn configuration(&self, number: u32) -> &Configuration {
        &self.configurations[number as usize].1
    }

    pub(crate) fn slot(&mut self, entry: &Entry) -> Slot {
        let Entry {
            term,
            kind,
            ref payload,
            ..
        } = *entry;
        let content = match kind {
            EntryKind::Noop => 0,
            EntryKind::Command => payload
                .first_chunk()
                .map_or(u32::MAX, |b| u32::from_be_bytes(*b)),
            EntryKind::Configuration => self.intern_bytes(payload),
        };
        Slot {
            term,
            kind,
            content,
        }
    }

    pub(crate) fn entry(&self, index: LogIndex, slot: Slot) -> Entry {
        let payload = match slot.kind {
            EntryKind::Noop => Bytes::new(),
            EntryKind::Command => command(slot.content),
            EntryKind::Configuration => self.configurations[slot.content as usize].0.clone(),
        };
        Entry {
            index,
            term: slot.term,
            kind: slot.kind,
            payload,
        }
    }
}
