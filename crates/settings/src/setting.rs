//! The definition of a setting, from which its help text, validation and environment variable are
//! derived.

use std::fmt;

use crate::log_filter;

#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Dotted path in the YAML file. The flag is the same path prefixed with `--`.
    pub path: &'static str,
    pub kind: Kind,
    /// Default value, or empty if there is none.
    pub default: &'static str,
    /// Description for `--help`, without the range and default, which are appended automatically.
    pub help: &'static str,
}

/// The type of a setting's value.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// An integer in this inclusive range.
    Number(u64, u64),
    /// An integer in this inclusive range, which includes negative numbers.
    Signed(i64, i64),
    /// One of a fixed set of keywords.
    OneOf(&'static [&'static str]),
    /// A log filter; see [`log_filter`].
    LogFilter,
    /// A list of `name=number`, separated by commas.
    PoolSizes,
    /// Any non-empty string.
    Text,
    /// Strings with this separator. In YAML, they may also be a list.
    List(char),
    /// A list of `{id, host, port}`. Flags and environment variables use YAML flow syntax.
    Nodes,
}

impl Kind {
    /// Returns the character between the items, if the value is a list of strings.
    pub fn separator(self) -> Option<char> {
        match self {
            Self::List(separator) => Some(separator),
            Self::LogFilter | Self::PoolSizes => Some(','),
            Self::Number(..) | Self::Signed(..) | Self::OneOf(_) | Self::Text | Self::Nodes => None,
        }
    }
}

impl Setting {
    /// Returns the one-line help text, including the range and default.
    pub fn about(&self) -> String {
        let default = match self.default {
            "" => String::new(),
            default => format!("default {default}"),
        };
        let parts = [self.help.to_owned(), self.range(), default];
        let non_empty: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        non_empty.join("; ")
    }

    /// Returns the range of a numeric setting, or an empty string for other kinds.
    pub fn range(&self) -> String {
        match self.kind {
            Kind::Number(least, most) => format!("{least}-{most}"),
            Kind::Signed(least, most) => format!("{least} to {most}"),
            _ => String::new(),
        }
    }

    /// Returns the milliseconds in the unit of a duration, or `None` for any other setting.
    pub fn unit_ms(&self) -> Option<u32> {
        match self.path.rsplit('-').next()? {
            "ms" => Some(1),
            "seconds" => Some(1_000),
            _ => None,
        }
    }

    /// Describes a valid value, for error messages.
    pub fn rule(&self) -> String {
        match self.kind {
            Kind::Number(least, most) => format!("a whole number from {least} to {most}"),
            Kind::Signed(..) => format!("a whole number from {}", self.range()),
            Kind::OneOf(words) => words.join(" or "),
            Kind::LogFilter => log_filter::RULE.to_owned(),
            Kind::PoolSizes => "a list such as num.io.threads=32,num.replica.fetchers=4".to_owned(),
            Kind::List(separator) => {
                format!("a list of strings, or one string with `{separator}` between them")
            }
            Kind::Text | Kind::Nodes => "a non-empty string".to_owned(),
        }
    }

    /// Parses a number. Returns `None` if it is invalid or out of range.
    pub fn number(&self, text: &str) -> Option<u64> {
        let Kind::Number(least, most) = self.kind else {
            return None;
        };
        let number = text.trim().parse().ok();
        number.filter(|number| (least..=most).contains(number))
    }

    /// Like [`Self::number`], for a signed setting.
    pub fn signed(&self, text: &str) -> Option<i64> {
        let Kind::Signed(least, most) = self.kind else {
            return None;
        };
        let number = text.trim().parse().ok();
        number.filter(|number| (least..=most).contains(number))
    }

    /// Parses a list of sizes, ignoring spaces and letter case. Returns `None` if it is invalid.
    pub fn pool_sizes(&self, text: &str) -> Option<Vec<(String, u64)>> {
        let Kind::PoolSizes = self.kind else {
            return None;
        };
        let size = |item: &str| {
            let (name, size) = item.split_once('=')?;
            let (name, size) = (name.trim().to_ascii_lowercase(), size.trim().parse().ok()?);
            (!name.is_empty() && size > 0).then_some((name, size))
        };
        let items = text.split(',').filter(|item| !item.trim().is_empty());
        items.map(size).collect()
    }

    /// Whether `text` is a valid value. The node applies additional checks to strings and lists.
    pub fn accepts(&self, text: &str) -> bool {
        match self.kind {
            Kind::Number(..) => self.number(text).is_some(),
            Kind::Signed(..) => self.signed(text).is_some(),
            Kind::OneOf(words) => words.iter().any(|word| word.eq_ignore_ascii_case(text)),
            Kind::LogFilter => log_filter::parse(text, &log_filter::NODE_MODULES).is_some(),
            Kind::PoolSizes => self.pool_sizes(text).is_some(),
            Kind::Text | Kind::List(_) | Kind::Nodes => !text.trim().is_empty(),
        }
    }

    /// Returns the environment variable name, such as `DMQ_KRAFT_NODE_ID` for `dmq.kraft.node-id`.
    /// Kafka settings and those without a section get the prefix `DMQ_`, because other software
    /// sets variables such as `KAFKA_PORT` and `INSECURE`.
    pub fn environment_variable(&self) -> String {
        let is_kafka = self.path.split('.').any(|word| word == "kafka");
        let needs_prefix = is_kafka || !self.path.contains('.');
        let prefix = if needs_prefix { "DMQ_" } else { "" };
        format!("{prefix}{}", self.path.replace(['.', '-'], "_")).to_uppercase()
    }
}

/// Displays the setting's path.
impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.path)
    }
}
