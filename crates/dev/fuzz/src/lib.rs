//! Fuzz targets for every decoder: no input may cause a panic, use unbounded memory or fail a
//! round trip.
//!
//! Two runners share them: `tests/fuzz_decoders.rs` uses proptest in the ordinary test build, and
//! `main.rs` uses libFuzzer. Both run in the directory of this package.

mod targets;

use std::fmt::{self, Debug, Display, Write as _};

use peak_alloc::PeakAlloc;
pub use targets::TARGETS;

/// The longest input: enough to reach every length limit of the decoders.
const INPUT_BYTES_MAX: usize = 16 << 10;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// A decoder and the checks to run on its output.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of the target and of its directory in `corpus`.
    pub name: &'static str,
    /// Decodes the input, and panics if a check fails.
    pub run: fn(&[u8]) -> Verdict,
    /// Inputs that the real encoders produce. The decoder must accept each of them.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Peak memory allowed for any input, in bytes.
    pub memory_base: usize,
    /// Additional bytes allowed for each byte of input.
    pub memory_factor: usize,
}

impl Target {
    /// Runs the first 16 KiB of `input`, and panics if a check fails or the memory limit is
    /// exceeded. Memory is measured for the whole process, so calls must not overlap.
    pub fn check(&self, input: &[u8]) -> Verdict {
        let input = &input[..input.len().min(INPUT_BYTES_MAX)];
        MEMORY.reset_peak_usage();
        let before = MEMORY.current_usage();
        let verdict = (self.run)(input);
        let used = MEMORY.peak_usage().saturating_sub(before);
        let limit = self.memory_base + self.memory_factor * input.len();
        assert!(
            used <= limit,
            "an input of {} bytes used {used} bytes of memory; the limit is {limit}",
            input.len()
        );
        verdict
    }
}

/// The result of decoding one input. The constructors format their argument, as a log line or an
/// error response would, because that must not panic either.
#[derive(Clone, Copy, Debug)]
pub struct Verdict {
    /// Whether the decoder accepted the input.
    pub accepted: bool,
}

impl Verdict {
    /// The input was decoded to `value`.
    pub fn accepted(value: &impl Debug) -> Self {
        let _ = write!(Discard, "{value:?}");
        Self { accepted: true }
    }

    /// The input was rejected for `reason`.
    pub fn refused(reason: &impl Display) -> Self {
        let _ = write!(Discard, "{reason}");
        Self { accepted: false }
    }

    /// Combines the results of two decoders: the input is accepted if either accepted it.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        let accepted = self.accepted || other.accepted;
        Self { accepted }
    }
}

/// A `String` would count against the memory limit, and `io::Sink` skips the formatting.
struct Discard;

impl fmt::Write for Discard {
    fn write_str(&mut self, _: &str) -> fmt::Result {
        Ok(())
    }
}
