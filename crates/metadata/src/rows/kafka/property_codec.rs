//! Stores several fields in the name or value of one property, as for ACLs and quotas.
//!
//! Fields are separated by `|`. Within a field, `|` is written as `%7C` and `%` as `%25`. The SQL
//! views decode this format too.

use crate::rows::rejection::{Rejection, RejectionCode};

/// The maximum length in bytes of a resource name, principal, SCRAM user or quota entity name, once
/// it is escaped. Two of them and a host fit in a PostgreSQL index entry, which has 2,704 bytes.
pub const NAME_LENGTH_MAX: usize = 1_024;

const SEPARATOR: char = '|';

pub(crate) fn join(fields: &[&str]) -> String {
    let mut text = String::with_capacity(fields.iter().map(|field| field.len() + 1).sum());
    for (position, field) in fields.iter().enumerate() {
        if position > 0 {
            text.push(SEPARATOR);
        }
        for character in field.chars() {
            match character {
                SEPARATOR => text.push_str("%7C"),
                '%' => text.push_str("%25"),
                other => text.push(other),
            }
        }
    }
    text
}

/// Reverses [`join`]. Returns `None` unless there are exactly `N` fields.
pub(super) fn split<const N: usize>(text: &str) -> Option<[String; N]> {
    fields(text).collect::<Vec<_>>().try_into().ok()
}

pub(super) fn fields(text: &str) -> impl Iterator<Item = String> {
    let unescape = |field: &str| field.replace("%7C", "|").replace("%25", "%");
    text.split(SEPARATOR).map(unescape)
}

/// Checks that `value` can be stored in at most `length_max` bytes.
pub(super) fn check(field: &str, value: &str, length_max: usize) -> Result<(), Rejection> {
    if value.len() + 2 * value.matches([SEPARATOR, '%']).count() > length_max {
        let rule = format!("must be at most {length_max} bytes, counting each | and % as three");
        return Err(invalid(field, value, &rule));
    }
    // PostgreSQL cannot store this character.
    if value.contains('\0') {
        return Err(invalid(field, value, "must not contain a NUL character"));
    }
    Ok(())
}

/// Checks a name that must not be empty.
pub(super) fn check_name(field: &str, name: &str) -> Result<(), Rejection> {
    if name.is_empty() {
        return Err(invalid(field, name, "must not be empty"));
    }
    check(field, name, NAME_LENGTH_MAX)
}

pub(super) fn invalid(field: &str, value: impl std::fmt::Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidRequest, field, value, rule)
}

/// Defines an enum whose variants have Kafka's codes and names. The log stores the code.
macro_rules! coded {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $code:literal $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($variant,)*
        }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the number that Kafka's protocol uses.
            pub const fn code(self) -> i8 {
                match self {
                    $(Self::$variant => $code,)*
                }
            }

            /// Returns `None` for unknown codes, and for those that only filters may use.
            pub const fn from_code(code: i8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$variant),)*
                    _ => None,
                }
            }

            /// Returns the name that Kafka's tools print.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }

            /// Reverses [`Self::as_str`].
            pub fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|known| known.as_str() == name)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl $crate::rows::wire::Wire for $name {
            type Message = i32;

            fn to_message(&self) -> i32 {
                i32::from(self.code())
            }

            fn from_message(code: i32) -> Result<Self, $crate::rows::wire::DecodeError> {
                let known = i8::try_from(code).ok().and_then(Self::from_code);
                known.ok_or_else(|| {
                    let what = stringify!($name);
                    $crate::rows::wire::DecodeError::UnknownEntry(format!("{what} {code}"))
                })
            }
        }
    };
}

pub(super) use coded;
