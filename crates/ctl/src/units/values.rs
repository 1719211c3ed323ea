//! Converts config and quota values with units, such as `7d`, to the numbers that Kafka stores.

use anyhow::anyhow;
use dmq_settings::units::{Decimal, milliseconds, milliseconds_in};

use super::{bytes_in, is_bits, without_per_second};
use crate::output::print_stderr;

/// The topic configs that have a unit. A node lists the configs of a topic only once it exists.
const TOPIC_CONFIGS: [&str; 21] = [
    "delete.retention.ms",
    "file.delete.delay.ms",
    "flush.ms",
    "index.interval.bytes",
    "internal.segment.bytes",
    "local.retention.bytes",
    "local.retention.ms",
    "max.compaction.lag.ms",
    "max.decompressed.message.bytes",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "min.compaction.lag.ms",
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.index.bytes",
    "segment.jitter.ms",
    "segment.ms",
];

/// How Kafka's names end for each unit.
const ENDINGS: [(&str, Unit); 7] = [
    (".ms", Unit::Milliseconds),
    (".seconds", Unit::Seconds),
    (".bytes", Unit::Bytes),
    (".buffer.size", Unit::Bytes),
    (".bytes.per.second", Unit::BytesPerSecond),
    (".throttled.rate", Unit::BytesPerSecond),
    ("_byte_rate", Unit::BytesPerSecond),
];

/// What the number in a config or quota counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Milliseconds,
    Seconds,
    Bytes,
    BytesPerSecond,
}

/// Returns the value to store, and reports it if it differs from the given one.
pub(crate) fn stored(key: &str, unit: Option<Unit>, value: String) -> anyhow::Result<String> {
    let converted = unit.map_or(Ok(None), |unit| unit.convert(&value));
    let Some(number) = converted.map_err(|cause| anyhow!("{key}={value}: {cause}"))? else {
        return Ok(value);
    };
    print_stderr(&format!("{key}={value} means {key}={number}"));
    Ok(number.to_string())
}

impl Unit {
    /// Returns the unit of one of Kafka's own configs or quotas. A plugin's name proves nothing.
    pub(crate) fn of_builtin(name: &str) -> Option<Self> {
        let found = ENDINGS.iter().find(|(ending, _)| name.ends_with(*ending));
        found.map(|(_, unit)| *unit)
    }

    /// Returns the unit of a topic config, however its name is spelt.
    pub(crate) fn of_topic_config(key: &str) -> Option<Self> {
        let letters = |name: &str| name.replace(['.', '_', '-'], "").to_ascii_lowercase();
        let mut names = TOPIC_CONFIGS.into_iter();
        Self::of_builtin(names.find(|name| letters(name) == letters(key))?)
    }

    /// Converts a number that is followed by a unit. Any other text is for the node to judge.
    fn convert(self, text: &str) -> Result<Option<i64>, &'static str> {
        let text = text.trim();
        let has_unit = |rest: &str| rest.starts_with(char::is_alphabetic);
        let split = Decimal::split(text).filter(|(_, rest)| has_unit(rest));
        // `1e6` is a plain number.
        let Some((number, unit)) = split.filter(|_| text.parse::<f64>().is_err()) else {
            return Ok(None);
        };
        let converted = match self {
            Self::Milliseconds => duration(text, unit)?,
            Self::Seconds => {
                let (digits, scale) = (duration(text, unit)?.into(), 1_000);
                Decimal { digits, scale }.exactly(1)?
            }
            Self::Bytes | Self::BytesPerSecond => number.exactly(self.byte_factor(unit)?)?,
        };
        let converted = i64::try_from(converted).map_err(|_| Decimal::TOO_LARGE)?;
        Ok(Some(converted))
    }

    fn byte_factor(self, unit: &str) -> Result<u64, &'static str> {
        if is_bits(unit) {
            return Err("the unit could mean bits; give the value in bytes, as in 10MB");
        }
        let lower = unit.to_ascii_lowercase();
        let size = without_per_second(&lower);
        if size != lower && self == Self::Bytes {
            return Err("expected a size, not a rate");
        }
        if ["k", "m", "g", "t"].contains(&size) {
            let rule = "the unit is ambiguous; write KB, MB, GB or TB for powers of 1000, or KiB, \
                        MiB, GiB or TiB for powers of 1024";
            return Err(rule);
        }
        bytes_in(size).ok_or(if milliseconds_in(size).is_some() {
            "expected bytes, not a duration"
        } else {
            "expected bytes in B, KB, MB, GB, TB, KiB, MiB, GiB or TiB"
        })
    }
}

fn duration(text: &str, unit: &str) -> Result<u64, &'static str> {
    let lower = unit.to_ascii_lowercase();
    if milliseconds_in(&lower).is_none() && bytes_in(&lower).is_some() {
        return Err("expected a duration such as 7d, not a size");
    }
    milliseconds(text)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::units::tests::seeded;

    fn convert(setting: &str) -> anyhow::Result<String> {
        let (key, value) = setting.split_once('=').unwrap();
        stored(key, Unit::of_builtin(key), value.to_owned())
    }

    #[test]
    fn value_with_a_unit_becomes_a_number_in_the_unit_of_its_key() {
        for (setting, expected) in [
            ("retention.ms=7d", "604800000"),
            ("retention.ms=1m", "60000"),
            ("segment.ms=1.5 Hours", "5400000"),
            ("leader.imbalance.check.interval.seconds=1h30m", "5400"),
            ("segment.bytes=1GiB", "1073741824"),
            ("retention.bytes=1.5tb", "1500000000000"),
            ("log.cleaner.io.buffer.size=512Ki", "524288"),
            ("producer_byte_rate=10MB", "10000000"),
            ("leader.replication.throttled.rate=1MiB/s", "1048576"),
        ] {
            assert_eq!(convert(setting).unwrap(), expected, "{setting}");
        }
    }

    #[test]
    fn value_with_a_wrong_or_ambiguous_unit_is_rejected() {
        for (setting, cause) in [
            ("retention.ms=10MB", "not a size"),
            ("retention.ms=1M", "minutes or months"),
            ("retention.ms=1y", "ms, s, m, h, d or w"),
            ("retention.ms=0.5ms", "whole number"),
            ("retention.ms=200000000000d", "too large"),
            ("a.seconds=1500ms", "whole number"),
            ("segment.bytes=7d", "not a duration"),
            ("segment.bytes=1M", "ambiguous"),
            ("segment.bytes=1MB/s", "not a rate"),
            ("segment.bytes=0.1KiB", "whole number"),
            ("segment.bytes=9999999TB", "too large"),
            ("segment.bytes=1GB2MB", "expected bytes in"),
            ("producer_byte_rate=10Mb", "bits"),
            ("producer_byte_rate=10mbps", "bits"),
            ("producer_byte_rate=10M/s", "ambiguous"),
        ] {
            let message = convert(setting).unwrap_err().to_string();
            assert!(
                message.starts_with(setting) && message.contains(cause),
                "{message}"
            );
        }
    }

    #[test]
    fn unit_is_known_only_for_kafkas_own_topic_configs() {
        let has_unit = |key| Unit::of_topic_config(key).is_some();
        assert!(TOPIC_CONFIGS.into_iter().all(has_unit) && has_unit("RETENTION_MS"));
        assert!(!has_unit("my.plugin.timeout.ms") && !has_unit("flush.messages"));
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn value_without_a_unit_is_untouched(
            (ending, _) in select(ENDINGS.to_vec()),
            value in r"([-+]?[0-9]{1,45}(\.[0-9]{0,3})?([eE][0-9])?|[-a-zé\[*].{0,8})?",
        ) {
            prop_assert_eq!(convert(&format!("a{ending}={value}")).unwrap(), value);
        }

        #[test]
        fn size_is_exact_or_rejected(
            thousandths in any::<u64>(),
            shift in 0..64_u32,
            (unit, factor) in select(vec![("B", 1_u128), ("kB", 1_000), ("MiB", 1 << 20), ("TB", 1_000_000_000_000)]),
        ) {
            let thousandths = u128::from(thousandths >> shift);
            let text = format!("{}.{:03}{unit}", thousandths / 1_000, thousandths % 1_000);
            let exact = Some(thousandths * factor).filter(|it| it.is_multiple_of(1_000));
            let expected = exact.and_then(|it| i64::try_from(it / 1_000).ok());
            prop_assert_eq!(Unit::Bytes.convert(&text).ok(), expected.map(Some));
        }

        #[test]
        fn converted_value_is_never_converted_again(
            (_, unit) in select(ENDINGS.to_vec()),
            text in "([0-9.]{1,22} ?[dhmsKMGiBé/]{0,3}){1,2}",
        ) {
            if let Ok(Some(number)) = unit.convert(&text) {
                prop_assert!(number >= 0);
                prop_assert_eq!(unit.convert(&number.to_string()), Ok(None));
            }
        }
    }
}
