//! Deserialises JSON bodies, query strings and path parameters, with errors that report the field,
//! its value and what was expected.

use std::collections::BTreeSet;
use std::fmt;
use std::iter::Enumerate;
use std::slice;

use dmq_api::status::Code;
use serde::de::{
    self, Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer,
    MapAccess, SeqAccess, Visitor,
};

use super::decode_error::{DecodeError, one_of};
use crate::error::ApiError;

/// Maximum number of characters of a string that an error message quotes.
const QUOTED_CHARS_MAX: usize = 100;

/// An untyped request value.
#[derive(Debug)]
pub(super) enum Value {
    Null,
    Bool(bool),
    Integer(i128),
    Float(f64),
    Text(String),
    /// A query or path parameter, which can also be parsed as a number or a boolean.
    Param(String),
    List(Vec<Self>),
    /// Fields in request order, including duplicates.
    Object(Vec<(String, Self)>),
}

impl Value {
    /// Deserialises a request body.
    pub(super) fn read<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        Ok(T::deserialize(self).map_err(|error| error.in_body(self))?)
    }
}

/// Deserialises path or query parameters.
pub(super) fn parameters<T, S>(given: impl IntoIterator<Item = (S, S)>) -> Result<T, ApiError>
where
    T: DeserializeOwned,
    S: Into<String>,
{
    let words = given
        .into_iter()
        .map(|(name, word)| (name.into(), Value::Param(word.into())));
    Ok(T::deserialize(&Value::Object(words.collect())).map_err(DecodeError::in_parameters)?)
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let truncated = |text: &str| text.chars().take(QUOTED_CHARS_MAX).collect::<String>();
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(flag) => flag.fmt(f),
            Self::Integer(number) => number.fmt(f),
            Self::Float(number) => write!(f, "{number:?}"),
            Self::Text(text) => write!(f, "{:?}", truncated(text)),
            Self::Param(text) => write!(f, "'{}'", truncated(text).escape_debug()),
            Self::List(_) => f.write_str("an array"),
            Self::Object(_) => f.write_str("an object"),
        }
    }
}

/// Generates integer deserialisers whose errors state the range of the type.
macro_rules! deserialize_integers {
    ($($read:ident $visit:ident $number:ident),*) => {$(
        fn $read<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            let given = match self {
                Value::Integer(number) => Some(*number),
                Value::Param(word) => word.parse().ok(),
                _ => None,
            };
            let rule = || format!("an integer from {} to {}", $number::MIN, $number::MAX);
            match given.map($number::try_from) {
                Some(Ok(number)) => visitor.$visit(number),
                Some(Err(_)) => Err(DecodeError::here(Code::InvalidRequest, rule())),
                None => Err(DecodeError::here(Code::InvalidType, rule())),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for &'de Value {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self {
            Value::Null => visitor.visit_unit(),
            Value::Bool(flag) => visitor.visit_bool(*flag),
            Value::Integer(number) => match i64::try_from(*number) {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => visitor.visit_u64(u64::try_from(*number).unwrap_or(u64::MAX)),
            },
            Value::Float(number) => visitor.visit_f64(*number),
            Value::Text(text) | Value::Param(text) => visitor.visit_borrowed_str(text),
            Value::List(items) => visitor.visit_seq(Items(items.iter().enumerate())),
            Value::Object(fields) => visitor.visit_map(Fields {
                left: fields.iter(),
                field: None,
            }),
        }
    }

    deserialize_integers! {
        deserialize_u16 visit_u16 u16,
        deserialize_u32 visit_u32 u32,
        deserialize_u64 visit_u64 u64,
        deserialize_i64 visit_i64 i64
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let given = match self {
            Value::Bool(flag) => Some(*flag),
            Value::Param(word) => word.parse().ok(),
            _ => None,
        };
        let wrong = || DecodeError::here(Code::InvalidType, "true or false");
        visitor.visit_bool(given.ok_or_else(wrong)?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self {
            Value::List(_) => self.deserialize_any(visitor),
            _ => Err(DecodeError::here(Code::InvalidType, "an array")),
        }
    }

    /// Rejects arrays, which the UUID visitor would otherwise accept as a list of bytes.
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self {
            Value::List(_) => Err(de::Error::invalid_type(de::Unexpected::Seq, &visitor)),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let Value::Object(fields) = self else {
            return Err(DecodeError::here(Code::InvalidType, "an object"));
        };
        let mut seen = BTreeSet::new();
        if let Some((name, _)) = fields.iter().find(|(name, _)| !seen.insert(name)) {
            return Err(DecodeError::duplicate(name));
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        match self {
            // Structs detect duplicates of their own fields, and may ignore unknown fields.
            Value::Object(_) => self.deserialize_any(visitor),
            _ => Err(DecodeError::here(Code::InvalidType, "an object")),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        match self {
            Value::Text(text) | Value::Param(text) => {
                visitor.visit_enum(text.as_str().into_deserializer())
            }
            _ => Err(DecodeError::here(Code::InvalidType, one_of(variants))),
        }
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i128 u8 u128 f32 f64 char string bytes byte_buf unit unit_struct newtype_struct tuple
        tuple_struct identifier ignored_any
    }
}

struct Items<'de>(Enumerate<slice::Iter<'de, Value>>);

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, DecodeError> {
        let Some((index, item)) = self.0.next() else {
            return Ok(None);
        };
        let read = seed.deserialize(item);
        read.map(Some)
            .map_err(|error| error.within(&format!("[{index}]"), item))
    }
}

struct Fields<'de> {
    left: slice::Iter<'de, (String, Value)>,
    /// The field whose key was read most recently.
    field: Option<&'de (String, Value)>,
}

impl<'de> MapAccess<'de> for Fields<'de> {
    type Error = DecodeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, DecodeError> {
        self.field = self.left.next();
        let Some((name, _)) = self.field else {
            return Ok(None);
        };
        seed.deserialize(name.as_str().into_deserializer())
            .map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<T::Value, DecodeError> {
        let Some((name, value)) = self.field else {
            return Err(de::Error::custom(
                "next_value_seed was called before next_key_seed",
            ));
        };
        seed.deserialize(value)
            .map_err(|error| error.within(name, value))
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(Value::Bool(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Float(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut fields = Vec::new();
        while let Some(field) = access.next_entry()? {
            fields.push(field);
        }
        Ok(Value::Object(fields))
    }
}
