//! Parses the durations in the flags of every binary.

const EXPECTED_DURATION: &str = "expected a duration in ms, s, m, h, d or w, such as 90s or 1h30m";
const DAY_MS: u64 = 86_400_000;

/// A non-negative decimal number, held exactly.
#[derive(Clone, Copy, Debug)]
pub struct Decimal {
    pub digits: u128,
    pub scale: u128,
}

/// Parses a duration as a whole number of units of `unit_ms`. A bare number counts those units.
pub fn duration_in(text: &str, unit_ms: u32) -> Result<u64, &'static str> {
    text.parse().or_else(|_| {
        let (digits, scale) = (milliseconds(text)?.into(), unit_ms.into());
        Decimal { digits, scale }.exactly(1)
    })
}

/// Adds up terms that each have a unit, such as `1h30m`.
pub fn milliseconds(text: &str) -> Result<u64, &'static str> {
    let (mut rest, mut total) = (text.trim(), 0_u64);
    loop {
        let (number, tail) = Decimal::split(rest).ok_or(EXPECTED_DURATION)?;
        let end = tail.find(|c: char| !c.is_ascii_alphabetic());
        let (unit, tail) = tail.split_at(end.unwrap_or(tail.len()));
        if unit == "M" {
            return Err("M could mean minutes or months; write m for minutes, or use days");
        }
        let factor = milliseconds_in(&unit.to_ascii_lowercase()).ok_or(EXPECTED_DURATION)?;
        let sum = total.checked_add(number.exactly(factor)?);
        (rest, total) = (tail.trim_start(), sum.ok_or(Decimal::TOO_LARGE)?);
        if rest.is_empty() {
            return Ok(total);
        }
    }
}

/// Returns the length of a unit, given in lower case.
pub fn milliseconds_in(unit: &str) -> Option<u64> {
    Some(match unit {
        "ms" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => DAY_MS,
        "w" | "week" | "weeks" => 7 * DAY_MS,
        _ => return None,
    })
}

impl Decimal {
    pub const TOO_LARGE: &str = "the value is too large";

    /// Splits text into the number that it starts with, and the rest.
    pub fn split(text: &str) -> Option<(Self, &str)> {
        let end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
        let (number, rest) = text.split_at(end.unwrap_or(text.len()));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        // With at most 18 decimals, a product that saturates is still too large for any caller.
        let scale = 10_i64.checked_pow(fraction.len().try_into().ok()?)?;
        let scale = scale.unsigned_abs().into();
        let digits = [whole, fraction].concat().parse().ok()?;
        Some((Self { digits, scale }, rest.trim_start()))
    }

    /// Multiplies the number by `factor`, without rounding.
    pub fn exactly(self, factor: u64) -> Result<u64, &'static str> {
        let product = self.digits.saturating_mul(factor.into());
        let whole = u64::try_from(product / self.scale).map_err(|_| Self::TOO_LARGE)?;
        let whole = product.is_multiple_of(self.scale).then_some(whole);
        whole.ok_or("the value is not a whole number of the unit in which it is stored")
    }
}
