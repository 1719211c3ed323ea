//! How values become bytes. `proto/log.proto` declares the protobuf messages; [`Wire`] ties a value to its message.

use std::sync::Arc;

use dmq_ids::LogIndex;
use prost::Message;
use uuid::Uuid;

/// The messages, generated from `proto/log.proto` by `cargo xtask messages --write`.
#[allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    clippy::pedantic,
    reason = "generated code; its documentation is in the .proto file"
)]
pub(crate) mod message {
    include!("../proto/log.rs");
}

/// The format of everything that this version writes and reads.
pub(crate) const FORMAT: u32 = 1;

/// Why bytes were not understood. A node stops before a log entry that it does not understand (DESIGN 6.7).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// A newer version wrote them: this version does not know the format or the command.
    #[error("unknown entry: {0}; a newer version wrote it: upgrade this node")]
    UnknownEntry(String),
    /// They are damaged: no version writes such bytes.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// What was expected.
        what: &'static str,
        /// What is wrong with it.
        reason: String,
    },
}

/// A value that is written as a protobuf message, or as a field of a message.
pub(crate) trait Wire: Sized {
    /// The type of the message or field.
    type Message;

    /// What is written for the value.
    fn to_message(&self) -> Self::Message;

    /// The value that was written. The message may be damaged or come from a newer version, so everything is checked.
    fn from_message(message: Self::Message) -> Result<Self, DecodeError>;
}

/// `wire_struct! { Broker = Broker { id, host } }`: the struct is written as the message that has the same fields.
macro_rules! wire_struct {
    ($name:ident = $message:ident { $($field:ident),* $(,)? }) => {
        impl $crate::wire::Wire for $name {
            type Message = $crate::wire::message::$message;

            fn to_message(&self) -> Self::Message {
                $crate::wire::message::$message {
                    $($field: $crate::wire::Wire::to_message(&self.$field),)*
                }
            }

            fn from_message(message: Self::Message) -> Result<Self, $crate::wire::DecodeError> {
                Ok(Self {
                    $($field: $crate::wire::Wire::from_message(message.$field)?,)*
                })
            }
        }
    };
}

/// `wire_enum! { Change = change::Kind { PutTopic, DeleteTopic } }`: the enum is written as the `oneof` that has the same
/// variants. If the `oneof` has more variants, match arms follow that tell what to do with them.
macro_rules! wire_enum {
    ($name:ident = $module:ident::$oneof:ident { $($variant:ident),* $(,)? } $($arms:tt)*) => {
        impl $crate::wire::Wire for $name {
            type Message = $crate::wire::message::$module::$oneof;

            fn to_message(&self) -> Self::Message {
                use $crate::wire::message::$module::$oneof as Kind;
                match self {
                    $(Self::$variant(body) => Kind::$variant($crate::wire::Wire::to_message(body)),)*
                }
            }

            fn from_message(message: Self::Message) -> Result<Self, $crate::wire::DecodeError> {
                use $crate::wire::message::$module::$oneof as Kind;
                Ok(match message {
                    $(Kind::$variant(body) => Self::$variant($crate::wire::Wire::from_message(body)?),)*
                    $($arms)*
                })
            }
        }
    };
}

/// `wire_list!(Listener)`: a list is written as a repeated field.
macro_rules! wire_list {
    ($item:ty) => {
        impl $crate::wire::Wire for Vec<$item> {
            type Message = Vec<<$item as $crate::wire::Wire>::Message>;

            fn to_message(&self) -> Self::Message {
                self.iter().map($crate::wire::Wire::to_message).collect()
            }

            fn from_message(message: Self::Message) -> Result<Self, $crate::wire::DecodeError> {
                let items = message.into_iter();
                items.map($crate::wire::Wire::from_message).collect()
            }
        }
    };
}

/// `wire_choice! { "relation": Relation { Equal = 0, Less = 1 } }`: the enum is written as a number.
macro_rules! wire_choice {
    ($what:literal: $name:ident { $($variant:ident = $number:literal),* $(,)? }) => {
        impl $crate::wire::Wire for $name {
            type Message = u32;

            fn to_message(&self) -> u32 {
                match self {
                    $(Self::$variant => $number,)*
                }
            }

            fn from_message(number: u32) -> Result<Self, $crate::wire::DecodeError> {
                match number {
                    $($number => Ok(Self::$variant),)*
                    _ => Err($crate::wire::DecodeError::UnknownEntry(format!("{} {number}", $what))),
                }
            }
        }
    };
}

pub(crate) use {wire_choice, wire_enum, wire_list, wire_struct};

/// Reads the protobuf message, not yet what it says.
pub(crate) fn decode<M: Message + Default>(
    what: &'static str,
    bytes: &[u8],
) -> Result<M, DecodeError> {
    M::decode(bytes).map_err(|error| malformed(what, error.to_string()))
}

/// The error for bytes that no version writes.
pub(crate) fn malformed(what: &'static str, reason: impl Into<String>) -> DecodeError {
    let reason = reason.into();
    DecodeError::Malformed { what, reason }
}

/// A field that every version writes.
pub(crate) fn present<T>(what: &'static str, field: Option<T>) -> Result<T, DecodeError> {
    field.ok_or_else(|| malformed(what, "it is missing"))
}

/// The content of a `oneof`. It is missing if a newer version wrote a kind that this one does not know.
pub(crate) fn known<T>(what: &str, kind: Option<T>) -> Result<T, DecodeError> {
    kind.ok_or_else(|| DecodeError::UnknownEntry(format!("{what} of unknown kind")))
}

/// Refuses what a newer version wrote in another format.
pub(crate) fn check_format(what: &str, format: u32) -> Result<(), DecodeError> {
    if format == FORMAT {
        return Ok(());
    }
    let unknown = format!("{what} of format {format}");
    Err(DecodeError::UnknownEntry(unknown))
}

/// Implements [`Wire`] for types that protobuf has too.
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

/// A TCP port.
impl Wire for u16 {
    type Message = u32;

    fn to_message(&self) -> u32 {
        u32::from(*self)
    }

    fn from_message(message: u32) -> Result<Self, DecodeError> {
        Self::try_from(message).map_err(|_| malformed("port", format!("{message} is above 65535")))
    }
}

/// A hash or fingerprint.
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
            .map_err(|_| malformed("UUID or hash", format!("{length} bytes instead of 16")))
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
