//! Protobuf encoding. The messages are declared in `proto/log.proto`, and [`Wire`] converts values
//! to and from them.

use std::sync::Arc;

use dmq_ids::LogIndex;
use prost::Message;
use uuid::Uuid;

/// The messages, generated from `proto/log.proto` by `cargo xtask messages --write`.
#[allow(
    unreachable_pub,
    unused_qualifications,
    clippy::large_enum_variant,
    clippy::pedantic,
    reason = "generated code, documented in the .proto file"
)]
pub(crate) mod message {
    include!("../../proto/log.rs");
}

/// The format version that this release reads and writes.
pub(crate) const FORMAT: u32 = 1;

/// A decoding error. A node never skips a log entry that it cannot decode; it stops applying
/// entries instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The data was written by a newer version, using an unknown format or command.
    #[error("cannot decode {0}: it was written by a newer version; upgrade this node")]
    UnknownEntry(String),
    /// The data is corrupt.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// The kind of value being decoded.
        what: &'static str,
        reason: String,
    },
}

/// Converts a value to and from a protobuf message or field.
pub(crate) trait Wire: Sized {
    /// The protobuf representation.
    type Message;

    fn to_message(&self) -> Self::Message;

    /// Converts and fully validates a message, which may be corrupt or come from a newer version.
    fn from_message(message: Self::Message) -> Result<Self, DecodeError>;
}

/// Implements `Wire` for a struct, using a message with the same fields. For example:
/// `wire_struct! { Broker = Broker { id, host } }`. Fields that are messages themselves follow in
/// `required { .. }`, and those that the message lacks in `omitted { .. }`.
macro_rules! wire_struct {
    (
        $name:ident = $message:ident { $($field:ident),* $(,)? }
        $(required { $($required:ident),* })? $(omitted { $($omitted:ident),* })?
    ) => {
        impl $crate::rows::wire::Wire for $name {
            type Message = $crate::rows::wire::message::$message;

            fn to_message(&self) -> Self::Message {
                $crate::rows::wire::message::$message {
                    $($field: $crate::rows::wire::Wire::to_message(&self.$field),)*
                    $($($required: Some($crate::rows::wire::Wire::to_message(&self.$required)),)*)?
                }
            }

            fn from_message(message: Self::Message) -> Result<Self, $crate::rows::wire::DecodeError> {
                Ok(Self {
                    $($field: $crate::rows::wire::Wire::from_message(message.$field)?,)*
                    $($($required: $crate::rows::wire::Wire::from_message(
                        $crate::rows::wire::present(stringify!($required), message.$required)?,
                    )?,)*)?
                    $($($omitted: Default::default(),)*)?
                })
            }
        }
    };
}

/// Implements `Wire` for an enum, using a `oneof` with the same variants. For example:
/// `wire_enum! { Change = change::Kind { PutTopic, DeleteTopic } }`. If the `oneof` has extra
/// variants, add match arms for them after the list.
macro_rules! wire_enum {
    ($name:ident = $module:ident::$oneof:ident { $($variant:ident),* $(,)? } $($arms:tt)*) => {
        impl $crate::rows::wire::Wire for $name {
            type Message = $crate::rows::wire::message::$module::$oneof;

            fn to_message(&self) -> Self::Message {
                use $crate::rows::wire::message::$module::$oneof as Kind;
                match self {
                    $(Self::$variant(body) => Kind::$variant($crate::rows::wire::Wire::to_message(body)),)*
                }
            }

            fn from_message(message: Self::Message) -> Result<Self, $crate::rows::wire::DecodeError> {
                use $crate::rows::wire::message::$module::$oneof as Kind;
                Ok(match message {
                    $(Kind::$variant(body) => Self::$variant($crate::rows::wire::Wire::from_message(body)?),)*
                    $($arms)*
                })
            }
        }
    };
}

/// Implements `Wire` for `Vec<T>` as a repeated field. For example: `wire_list!(Listener)`.
macro_rules! wire_list {
    ($item:ty) => {
        impl $crate::rows::wire::Wire for Vec<$item> {
            type Message = Vec<<$item as $crate::rows::wire::Wire>::Message>;

            fn to_message(&self) -> Self::Message {
                self.iter()
                    .map($crate::rows::wire::Wire::to_message)
                    .collect()
            }

            fn from_message(
                message: Self::Message,
            ) -> Result<Self, $crate::rows::wire::DecodeError> {
                let items = message.into_iter();
                items.map($crate::rows::wire::Wire::from_message).collect()
            }
        }
    };
}

/// Implements `Wire` for a fieldless enum as an integer. For example:
/// `wire_choice! { "relation": Relation { Equal = 0, Less = 1 } }`.
macro_rules! wire_choice {
    ($what:literal: $name:ident { $($variant:ident = $number:literal),* $(,)? }) => {
        impl $crate::rows::wire::Wire for $name {
            type Message = u32;

            fn to_message(&self) -> u32 {
                match self {
                    $(Self::$variant => $number,)*
                }
            }

            fn from_message(number: u32) -> Result<Self, $crate::rows::wire::DecodeError> {
                match number {
                    $($number => Ok(Self::$variant),)*
                    _ => Err($crate::rows::wire::DecodeError::UnknownEntry(format!("{} {number}", $what))),
                }
            }
        }
    };
}

pub(crate) use {wire_choice, wire_enum, wire_list, wire_struct};

/// Decodes a protobuf message without validating its contents.
pub(crate) fn decode<M: Message + Default>(
    what: &'static str,
    bytes: &[u8],
) -> Result<M, DecodeError> {
    M::decode(bytes).map_err(|error| malformed(what, error.to_string()))
}

pub(crate) fn to_hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    digits
        .filter_map(|digit| char::from_digit(u32::from(digit), 16))
        .collect()
}

pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok())
        .collect()
}

/// Creates the error for corrupt data.
pub(crate) fn malformed(what: &'static str, reason: impl Into<String>) -> DecodeError {
    let reason = reason.into();
    DecodeError::Malformed { what, reason }
}

/// Unwraps a required field.
pub(crate) fn present<T>(what: &'static str, field: Option<T>) -> Result<T, DecodeError> {
    field.ok_or_else(|| malformed(what, "required field is missing"))
}

/// Unwraps a `oneof`. It is empty if a newer version wrote a variant that this version does not
/// know.
pub(crate) fn known<T>(what: &str, kind: Option<T>) -> Result<T, DecodeError> {
    kind.ok_or_else(|| DecodeError::UnknownEntry(format!("{what} of unknown kind")))
}

/// Rejects data that was written in a different format version.
pub(crate) fn check_format(what: &str, format: u32) -> Result<(), DecodeError> {
    if format == FORMAT {
        return Ok(());
    }
    let unknown = format!("{what} in format {format}");
    Err(DecodeError::UnknownEntry(unknown))
}

/// Implements [`Wire`] for types that protobuf supports natively.
macro_rules! same {
    ($($name:ty),*) => {$(
        impl Wire for $name {
            type Message = Self;

            fn to_message(&self) -> Self {
                self.clone()
            }

            fn from_message(message: Self) -> Result<Self, DecodeError> {
                Ok(message)
            }
        }
    )*};
}

same!(bool, u32, u64, i64, String);

/// Encodes the base of Kafka IDs. Its released field is unsigned, so -1 is the highest value.
impl Wire for i32 {
    type Message = u32;

    fn to_message(&self) -> u32 {
        self.cast_unsigned()
    }

    fn from_message(message: u32) -> Result<Self, DecodeError> {
        Ok(message.cast_signed())
    }
}

/// Encodes a TCP port.
impl Wire for u16 {
    type Message = u32;

    fn to_message(&self) -> u32 {
        u32::from(*self)
    }

    fn from_message(message: u32) -> Result<Self, DecodeError> {
        Self::try_from(message).map_err(|_| malformed("port", format!("{message} exceeds 65535")))
    }
}

/// Encodes the level of a Kafka feature.
impl Wire for i16 {
    type Message = i32;

    fn to_message(&self) -> i32 {
        i32::from(*self)
    }

    fn from_message(message: i32) -> Result<Self, DecodeError> {
        Self::try_from(message)
            .map_err(|_| malformed("level", format!("{message} exceeds 16 bits")))
    }
}

/// Encodes a hash or fingerprint as 16 big-endian bytes.
impl Wire for u128 {
    type Message = Vec<u8>;

    fn to_message(&self) -> Vec<u8> {
        self.to_be_bytes().to_vec()
    }

    fn from_message(message: Vec<u8>) -> Result<Self, DecodeError> {
        Uuid::from_message(message).map(|uuid| uuid.as_u128())
    }
}

impl Wire for Uuid {
    type Message = Vec<u8>;

    fn to_message(&self) -> Vec<u8> {
        self.as_bytes().to_vec()
    }

    fn from_message(message: Vec<u8>) -> Result<Self, DecodeError> {
        let length = message.len();
        Self::from_slice(&message)
            .map_err(|_| malformed("UUID or hash", format!("expected 16 bytes, found {length}")))
    }
}

impl Wire for LogIndex {
    type Message = u64;

    fn to_message(&self) -> u64 {
        self.0
    }

    fn from_message(message: u64) -> Result<Self, DecodeError> {
        Ok(Self(message))
    }
}

impl<T: Wire> Wire for Option<T> {
    type Message = Option<T::Message>;

    fn to_message(&self) -> Self::Message {
        self.as_ref().map(T::to_message)
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        message.map(T::from_message).transpose()
    }
}

impl<T: Wire> Wire for Arc<T> {
    type Message = T::Message;

    fn to_message(&self) -> T::Message {
        self.as_ref().to_message()
    }

    fn from_message(message: T::Message) -> Result<Self, DecodeError> {
        T::from_message(message).map(Self::new)
    }
}

impl<T: Wire> Wire for Box<T> {
    type Message = T::Message;

    fn to_message(&self) -> T::Message {
        self.as_ref().to_message()
    }

    fn from_message(message: T::Message) -> Result<Self, DecodeError> {
        T::from_message(message).map(Self::new)
    }
}
