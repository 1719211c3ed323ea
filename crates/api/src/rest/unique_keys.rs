//! Deserialises the maps of requests. Serde rejects a duplicate field, but in a map it would keep
//! the last value, and silently drop one of two changes.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

type Map<V> = BTreeMap<String, V>;

#[derive(Deserialize)]
#[serde(bound = "V: Deserialize<'de>")]
struct Unique<V>(#[serde(deserialize_with = "required")] Map<V>);

pub(super) fn required<'de, D, V>(deserializer: D) -> Result<Map<V>, D::Error>
where
    D: Deserializer<'de>,
    V: Deserialize<'de>,
{
    deserializer.deserialize_map(Entries(PhantomData))
}

pub(super) fn optional<'de, D, V>(deserializer: D) -> Result<Option<Map<V>>, D::Error>
where
    D: Deserializer<'de>,
    V: Deserialize<'de>,
{
    let given = Option::<Unique<V>>::deserialize(deserializer)?;
    Ok(given.map(|Unique(map)| map))
}

struct Entries<V>(PhantomData<V>);

impl<'de, V: Deserialize<'de>> Visitor<'de> for Entries<V> {
    type Value = Map<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Map<V>, A::Error> {
        let mut map = Map::new();
        while let Some((key, value)) = entries.next_entry::<String, V>()? {
            if map.contains_key(&key) {
                return Err(A::Error::custom(format_args!("duplicate field `{key}`")));
            }
            map.insert(key, value);
        }
        Ok(map)
    }
}
