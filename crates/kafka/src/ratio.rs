//! Ratios as Java prints them. The state machine has no floating point, and accepts only decimals.

use std::borrow::Cow;

use dmq_metadata::{ConfigKind, ConfigSpec, Scope};

/// Rewrites a ratio such as `1.0E-4` as a decimal. Any other config or value is returned unchanged.
pub(crate) fn without_exponent<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    let is_ratio = |scope: Option<&Scope>| {
        ConfigSpec::find(scope, name).is_ok_and(|spec| spec.kind == ConfigKind::Ratio)
    };
    match value.trim().parse::<f64>() {
        Ok(number)
            if value.contains(['e', 'E'])
                && (0.0..=1.0).contains(&number)
                && (is_ratio(None) || is_ratio(Some(&Scope::Broker(None)))) =>
        {
            Cow::Owned(number.to_string())
        }
        _ => Cow::Borrowed(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_ratios_lose_their_exponent() {
        for (name, given, expected) in [
            ("min.cleanable.dirty.ratio", "1.0E-4", "0.0001"),
            ("log.cleaner.min.cleanable.ratio", " 5e-1", "0.5"),
            ("min.cleanable.dirty.ratio", "1e3", "1e3"),
            ("retention.ms", "1e0", "1e0"),
            ("ssl.key.password", "1e-1", "1e-1"),
        ] {
            assert_eq!(without_exponent(name, given), expected);
        }
    }
}
