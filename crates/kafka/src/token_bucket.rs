//! Token buckets for mutation quotas (KIP-599), which the Kafka listener and the REST API share. A
//! bucket admits a charge of any size until it is overdrawn, so no request is too large for it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Clients choose their IDs, so the number of buckets needs a bound.
const BUCKETS_MAX: usize = 16_384;

/// How fast a bucket refills, and how much it holds.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    /// Tokens per second. Must be positive.
    pub rate: f64,
    /// The time in which an empty bucket fills up.
    pub burst: Duration,
}

/// One bucket for each key. A key without an entry has a full bucket. All times count from the same
/// arbitrary start.
#[derive(Debug)]
pub struct TokenBuckets<K>(Mutex<BTreeMap<K, Bucket>>);

#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    /// The tokens that were missing at `at`.
    spent: f64,
    at: Duration,
    /// Only decides which buckets to forget first.
    full_at: Duration,
}

impl<K: Ord + Clone> TokenBuckets<K> {
    /// Takes `cost` tokens.
    ///
    /// # Errors
    /// If the bucket is overdrawn, takes nothing and returns how long it stays so.
    pub fn take(&self, key: &K, limit: Limit, cost: u32, now: Duration) -> Result<(), Duration> {
        let mut buckets = self.buckets();
        let bucket = refilled(&mut buckets, key, limit, now);
        let wait = bucket.overdrawn_for(limit);
        if !wait.is_zero() {
            return Err(wait);
        }
        bucket.spend(limit, cost);
        Ok(())
    }

    /// Takes `cost` tokens even if the bucket is overdrawn, and returns how long it then stays so.
    pub fn overdraw(&self, key: &K, limit: Limit, cost: u32, now: Duration) -> Duration {
        let mut buckets = self.buckets();
        let bucket = refilled(&mut buckets, key, limit, now);
        bucket.spend(limit, cost);
        bucket.overdrawn_for(limit)
    }

    /// Returns the tokens of a request that had no effect.
    pub fn refund(&self, key: &K, cost: u32) {
        if let Some(bucket) = self.buckets().get_mut(key) {
            bucket.spent -= f64::from(cost);
        }
    }

    fn buckets(&self) -> MutexGuard<'_, BTreeMap<K, Bucket>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K> Default for TokenBuckets<K> {
    fn default() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }
}

impl Bucket {
    fn spend(&mut self, limit: Limit, cost: u32) {
        self.spent += f64::from(cost);
        self.full_at = self.at.saturating_add(self.refill_time(limit));
    }

    fn overdrawn_for(&self, limit: Limit) -> Duration {
        self.refill_time(limit).saturating_sub(limit.burst)
    }

    fn refill_time(&self, limit: Limit) -> Duration {
        Duration::try_from_secs_f64(self.spent / limit.rate).unwrap_or(Duration::MAX)
    }
}

fn refilled<'a, K: Ord + Clone>(
    buckets: &'a mut BTreeMap<K, Bucket>,
    key: &K,
    limit: Limit,
    now: Duration,
) -> &'a mut Bucket {
    if buckets.len() >= BUCKETS_MAX && !buckets.contains_key(key) {
        // Forgetting a bucket fills it, so keep the half that is furthest from being full.
        let mut times: Vec<Duration> = buckets.values().map(|it| it.full_at).collect();
        let median = *times.select_nth_unstable(BUCKETS_MAX / 2).1;
        buckets.retain(|_, bucket| bucket.full_at > median);
    }
    let bucket = buckets.entry(key.clone()).or_default();
    let refill = now.saturating_sub(bucket.at).as_secs_f64() * limit.rate;
    bucket.spent = (bucket.spent - refill).max(0.0);
    // Concurrent requests can arrive out of order, and no time may count twice.
    bucket.at = bucket.at.max(now);
    bucket
}

#[cfg(test)]
mod tests {
    use dmq_ids::Rng;

    use super::*;

    const LIMIT: Limit = Limit {
        rate: 2.0,
        burst: Duration::from_secs(10),
    };

    #[test]
    fn admitted_tokens_exceed_the_rate_by_at_most_the_burst_and_one_charge() {
        for seed in 0..50 {
            let (mut rng, buckets) = (Rng::new(seed), TokenBuckets::default());
            let (mut seconds, mut admitted) = (0, 0);
            for _ in 0..200 {
                seconds += rng.scaled(3);
                let (cost, now) = (rng.scaled(30), Duration::from_secs(seconds.into()));
                let Err(wait) = buckets.take(&0, LIMIT, cost, now) else {
                    assert!(admitted <= 2 * (seconds + 10), "seed {seed}");
                    admitted += cost;
                    continue;
                };
                let later = TokenBuckets(Mutex::new(buckets.buckets().clone()));
                assert_eq!(later.take(&0, LIMIT, cost, now + wait), Ok(()));
            }
        }
    }

    #[test]
    fn flood_of_keys_is_bounded_and_forgives_no_large_debt() {
        let (buckets, now) = (TokenBuckets::default(), Duration::ZERO);
        let wait = buckets.overdraw(&0, LIMIT, 100, now);
        assert_eq!(wait, Duration::from_secs(40));
        for key in 1..2 * BUCKETS_MAX {
            assert_eq!(buckets.take(&key, LIMIT, 1, now), Ok(()));
        }
        assert!(buckets.buckets().len() <= BUCKETS_MAX);
        assert_eq!(buckets.take(&0, LIMIT, 1, now), Err(wait));
    }

    #[test]
    fn extreme_rates_do_not_overflow() {
        for (rate, is_overdrawn) in [(f64::MIN_POSITIVE, true), (f64::MAX, false)] {
            let (buckets, limit) = (TokenBuckets::default(), Limit { rate, ..LIMIT });
            let wait = buckets.overdraw(&0, limit, u32::MAX, Duration::from_secs(9));
            assert_eq!(!wait.is_zero(), is_overdrawn);
        }
    }
}
