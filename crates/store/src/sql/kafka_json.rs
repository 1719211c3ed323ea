//! Encodes and decodes the JSON columns that only Kafka brokers fill.

use dmq_metadata::kafka::{BrokerFeature, Registration};
use dmq_metadata::{Broker, Directories, DirectoryId, Partition};
use serde_json::{Value, json};

use super::{SqlError, SqlRow};

/// Encodes the `log_directories` column of `partitions`.
pub(crate) fn directories_text(partition: &Partition) -> Option<String> {
    let directories = &partition.directories;
    if directories.is_empty() {
        return None;
    }
    let shown = |id: Option<DirectoryId>| Value::from(id.as_ref().map(DirectoryId::to_string));
    Some(directories.iter().map(shown).collect::<Value>().to_string())
}

/// Encodes the `kafka` column of `brokers`.
pub(crate) fn kafka_text(broker: &Broker) -> Option<String> {
    let kafka = broker.kafka.as_ref()?;
    let shown = |range: &BrokerFeature| {
        json!({
            "name": range.name, "min": range.min, "max": range.max,
        })
    };
    let features: Vec<Value> = kafka.features.iter().map(shown).collect();
    let ids = |ids: &[DirectoryId]| ids.iter().map(ToString::to_string).collect::<Value>();
    let mut object = json!({"features": features, "logDirectories": ids(&kafka.directories)});
    if !kafka.cordoned.is_empty() {
        object["cordonedLogDirectories"] = ids(&kafka.cordoned);
    }
    Some(object.to_string())
}

pub(super) fn directories(row: &impl SqlRow) -> Result<Directories, SqlError> {
    let parse = |value: &Value| {
        let replica = |id: &Value| match id {
            Value::Null => Some(None),
            id => directory(id).map(Some),
        };
        value.as_array()?.iter().map(replica).collect()
    };
    let expected = "expected a list of UUIDs and nulls";
    let found: Option<Directories> = nullable(row, "log_directories", expected, parse)?;
    Ok(found.unwrap_or_default())
}

pub(super) fn kafka(row: &impl SqlRow) -> Result<Option<Box<Registration>>, SqlError> {
    let parse = |value: &Value| {
        let features = value["features"].as_array()?.iter();
        let directories = value["logDirectories"].as_array()?.iter();
        let cordoned = value["cordonedLogDirectories"].as_array();
        let cordoned = cordoned.into_iter().flatten();
        Some(Box::new(Registration {
            features: features.map(feature).collect::<Option<_>>()?,
            directories: directories.map(directory).collect::<Option<_>>()?,
            cordoned: cordoned.map(directory).collect::<Option<_>>()?,
        }))
    };
    let expected = "expected lists of features and log directories";
    nullable(row, "kafka", expected, parse)
}

fn feature(value: &Value) -> Option<BrokerFeature> {
    Some(BrokerFeature {
        name: value["name"].as_str()?.to_owned(),
        min: value["min"].as_i64()?.try_into().ok()?,
        max: value["max"].as_i64()?.try_into().ok()?,
    })
}

fn directory(value: &Value) -> Option<DirectoryId> {
    value.as_str()?.parse().ok().map(DirectoryId)
}

/// Reads a JSON column that may be NULL.
fn nullable<T>(
    row: &impl SqlRow,
    column: &str,
    expected: &str,
    parse: impl Fn(&Value) -> Option<T>,
) -> Result<Option<T>, SqlError> {
    let Some(text) = row.value::<Option<String>>(column)? else {
        return Ok(None);
    };
    let found = parse(&super::json(column, &text)?).map(Some);
    found.ok_or_else(|| SqlError::invalid(column, &text, expected))
}
