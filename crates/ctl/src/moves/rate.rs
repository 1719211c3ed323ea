//! Parses the value of `--throttle`.

/// A lower rate is almost certainly a number whose unit was forgotten.
const RATE_MIN: u128 = 1_000;
const RATE_MAX: u128 = 1 << 50;
const EXPECTED: &str = "expected bytes per second, such as 50000000, 50MB, 50MiB or 1.5G/s";

/// Parses bytes per second. `K`, `M` and `G` are powers of 1000, and `Ki`, `Mi` and `Gi` of 1024.
pub(super) fn parse(text: &str) -> Result<u64, &'static str> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = text.split_at(digits.unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let scale = u32::try_from(fraction.len()).map_err(|_| EXPECTED)?;
    let scale = 10_u128.checked_pow(scale).ok_or(EXPECTED)?;
    let scaled: u64 = [whole, fraction].concat().parse().map_err(|_| EXPECTED)?;
    let rate = u128::from(scaled) * factor(unit.trim())? / scale;
    if rate < RATE_MIN {
        return Err("the rate must be at least 1KB per second; add a unit, as in 50MB");
    }
    let rate = u64::try_from(rate).ok().filter(|_| rate <= RATE_MAX);
    rate.ok_or("the rate is too high; omit --throttle to copy at full speed")
}

fn factor(unit: &str) -> Result<u128, &'static str> {
    let lower = unit.to_ascii_lowercase();
    let is_bits = ["Kb", "Mb", "Gb"].iter().any(|bits| unit.starts_with(bits))
        || lower.contains("bit")
        || unit.ends_with("bps");
    if is_bits {
        return Err("the unit could mean bits; give the rate in bytes, as in 50MB");
    }
    let per_second = ["/sec", "/s", "ps"];
    let size = per_second.iter().find_map(|end| lower.strip_suffix(end));
    let size = size.unwrap_or(&lower).trim_end();
    Ok(match size.strip_suffix('b').unwrap_or(size) {
        "" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "ki" => 1 << 10,
        "mi" => 1 << 20,
        "gi" => 1 << 30,
        _ => return Err(EXPECTED),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::moves::tests::seeded;

    #[test]
    fn rate_accepts_the_usual_spellings() {
        for text in ["50000000", "50MB", "50M/s", " 50 mb/s ", "0.05G", "50MBps"] {
            assert_eq!(parse(text), Ok(50_000_000), "{text}");
        }
        assert_eq!(parse("50MiB"), Ok(50 << 20));
        assert_eq!(parse("1.5Gi/sec"), Ok(3 << 29));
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
            assert!(parse(text).unwrap_err().contains(cause), "{text}");
        }
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn rate_is_within_range_or_rejected(text in "[0-9.]{0,45}[ kKMGiBbé/s]{0,4}") {
            if let Ok(rate) = parse(&text) {
                prop_assert!((RATE_MIN..=RATE_MAX).contains(&u128::from(rate)));
                prop_assert_eq!(parse(&rate.to_string()), Ok(rate));
            }
        }
    }
}
