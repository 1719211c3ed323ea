//! A seeded random number generator that makes walks, fault plans and clients reproducible.

use crate::Rng;

/// Wraps [`Rng`] with the helpers that walks and fault plans need.
#[derive(Clone, Debug)]
pub struct SeededRng(Rng);

impl SeededRng {
    pub fn new(seed: u64) -> Self {
        // Scramble the seed, so that consecutive seeds do not produce similar walks.
        let mut rng = Self(Rng::new(seed ^ 0x6a09_e667_f3bc_c908));
        rng.roll();
        rng
    }

    /// Returns a random `u64`.
    #[inline]
    pub fn roll(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number in `[0, bound)`. Scales by multiplication, because a division would
    /// dominate the cost.
    #[inline]
    pub fn below(&mut self, bound: usize) -> usize {
        debug_assert!(bound > 0, "bound must be greater than 0");
        self.0.scaled(u32::try_from(bound).unwrap_or(u32::MAX)) as usize
    }

    /// Returns `true` with probability `1 / times`.
    #[inline]
    pub fn once_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    /// Picks an index with probability proportional to its weight. At least one weight must be
    /// non-zero.
    pub fn weighted(&mut self, weights: &[usize]) -> usize {
        let mut left = self.below(weights.iter().sum());
        for (at, weight) in weights.iter().enumerate() {
            if left < *weight {
                return at;
            }
            left -= weight;
        }
        weights.len() - 1
    }
}
