//! Parses durations, sizes and rates that are written with units.

pub(crate) mod values;

use std::time::Duration;

use dmq_settings::units::{Decimal, milliseconds};

/// A lower rate is almost certainly a number whose unit was forgotten.
const RATE_MIN: u128 = 1_000;
const RATE_MAX: u128 = 1 << 50;
const EXPECTED_RATE: &str = "expected bytes per second, such as 50000000, 50MB, 50MiB or 1.5G/s";
/// Far enough below the limit of `Instant` that a caller can add it to the current time.
const DURATION_MAX: Duration = Duration::from_hours(3_650 * 24);

/// Parses a duration such as `90s`, `10m` or `7d`. A bare number is seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, &'static str> {
    let duration = match (text.parse(), Decimal::split(text.trim())) {
        (Ok(seconds), _) => Duration::from_secs(seconds),
        (_, Some((seconds, ""))) => Duration::from_millis(seconds.exactly(1_000)?),
        _ => Duration::from_millis(milliseconds(text)?),
    };
    Ok(duration.min(DURATION_MAX))
}

/// Parses bytes per second. `K`, `M` and `G` are powers of 1000, and `Ki`, `Mi` and `Gi` of 1024.
pub(crate) fn rate(text: &str) -> Result<u64, &'static str> {
    let (number, unit) = Decimal::split(text.trim()).ok_or(EXPECTED_RATE)?;
    if is_bits(unit) {
        return Err("the unit could mean bits; give the rate in bytes, as in 50MB");
    }
    let factor = bytes_in(without_per_second(&unit.to_ascii_lowercase())).ok_or(EXPECTED_RATE)?;
    let rate = number.digits.saturating_mul(factor.into()) / number.scale;
    if rate < RATE_MIN {
        return Err("the rate must be at least 1KB per second; add a unit, as in 50MB");
    }
    let rate = u64::try_from(rate).ok().filter(|_| rate <= RATE_MAX);
    rate.ok_or("the rate is too high; omit --throttle to copy at full speed")
}

fn bytes_in(unit: &str) -> Option<u64> {
    Some(match unit.strip_suffix('b').unwrap_or(unit) {
        "" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "t" => 1_000_000_000_000,
        "ki" => 1 << 10,
        "mi" => 1 << 20,
        "gi" => 1 << 30,
        "ti" => 1 << 40,
        _ => return None,
    })
}

fn is_bits(unit: &str) -> bool {
    let prefixes = ["Kb", "Mb", "Gb", "Tb"];
    prefixes.iter().any(|bits| unit.starts_with(bits))
        || unit.to_ascii_lowercase().contains("bit")
        || unit.ends_with("bps")
}

fn without_per_second(unit: &str) -> &str {
    let mut endings = ["/sec", "/s", "ps"].into_iter();
    let size = endings.find_map(|ending| unit.strip_suffix(ending));
    size.unwrap_or(unit).trim_end()
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    pub(crate) fn seeded() -> Config {
        Config {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..Config::default()
        }
    }

    #[test]
    fn duration_accepts_the_usual_spellings() {
        for text in [
            "5400", "5400s", "90m", " 90 MIN ", "1.5h", "1h30m", "1h 30m",
        ] {
            assert_eq!(duration(text).map(|it| it.as_secs()), Ok(5_400), "{text}");
        }
        assert_eq!(duration(&u64::MAX.to_string()), Ok(DURATION_MAX));
        assert_eq!(duration("7d"), duration("1w"));
        assert_eq!(duration("0.25"), Ok(Duration::from_millis(250)));
    }

    #[test]
    fn duration_that_is_ambiguous_or_out_of_range_is_rejected() {
        for (text, cause) in [
            ("1M", "months"),
            ("0.5ms", "whole number"),
            ("99999999999999999999d", "too large"),
            ("1h30", "expected"),
            ("1y", "expected"),
            ("-1", "expected"),
            ("", "expected"),
        ] {
            assert!(duration(text).unwrap_err().contains(cause), "{text}");
        }
    }

    #[test]
    fn rate_accepts_the_usual_spellings() {
        for text in ["50000000", "50MB", "50M/s", " 50 mb/s ", "0.05G", "50MBps"] {
            assert_eq!(rate(text), Ok(50_000_000), "{text}");
        }
        assert_eq!(rate("50MiB"), Ok(50 << 20));
        assert_eq!(rate("1.5Gi/sec"), Ok(3 << 29));
    }

    #[test]
    fn rate_that_is_ambiguous_or_out_of_range_is_rejected() {
        for (text, cause) in [
            ("50Mb", "bits"),
            ("50mbps", "bits"),
            ("1Gbit/s", "bits"),
            ("50", "add a unit"),
            ("0MB", "at least"),
            ("9999999999G", "too high"),
            ("1,5MB", "expected"),
            ("1.2.3MB", "expected"),
            ("-1", "expected"),
            ("MB", "expected"),
        ] {
            assert!(rate(text).unwrap_err().contains(cause), "{text}");
        }
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn rate_is_within_range_or_rejected(text in "[0-9.]{0,45}[ kKMGiBbé/s]{0,4}") {
            if let Ok(parsed) = rate(&text) {
                prop_assert!((RATE_MIN..=RATE_MAX).contains(&u128::from(parsed)));
                prop_assert_eq!(rate(&parsed.to_string()), Ok(parsed));
            }
        }

        #[test]
        fn duration_is_the_sum_of_its_terms(d in 0..3_000_u64, m in 0..9_999_u64, ms in 0..9_999_u64) {
            let expected = Duration::from_millis((d * 1_440 + m) * 60_000 + ms);
            prop_assert_eq!(duration(&format!("{d}d{m}m {ms}ms")), Ok(expected));
        }
    }
}
