//! Encodes and decodes the JSON columns with the state of Kafka brokers, with quarantines, and with
//! the subjects and topics of events.

use dmq_metadata::events::{Event, EventSubject, TopicDefinition};
use dmq_metadata::kafka::{BrokerFeature, Registration};
use dmq_metadata::quarantine::{Origin, Quarantine, Stage};
use dmq_metadata::{
    Broker, BrokerId, Departure, Directories, DirectoryId, LeaderEpoch, Partition, TopicConfigs,
    WallTime,
};
use serde_json::{Map, Value, json};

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

/// Encodes the `isr_departures` column of `partitions`.
pub(crate) fn departures_text(partition: &Partition) -> Option<String> {
    let shown = |it: &Departure| json!({"brokerId": it.broker.0, "leaderEpoch": it.leader_epoch.0});
    let departures = partition.departures.iter();
    (departures.len() > 0).then(|| departures.map(shown).collect::<Value>().to_string())
}

/// Encodes the `related` column of `cluster_events`.
pub(crate) fn related_text(event: &Event) -> Option<String> {
    let related = event.related.iter().map(ToString::to_string);
    (related.len() > 0).then(|| related.collect::<Value>().to_string())
}

/// Encodes the `topic_definition` column of `cluster_events`.
pub(crate) fn definition_text(event: &Event) -> Option<String> {
    let topic = event.topic.as_deref()?;
    let configs = topic.configs.iter();
    let configs = configs.map(|(name, value)| (name.to_owned(), value.into()));
    let definition = json!({
        "numPartitions": topic.partition_count,
        "replicationFactor": topic.replication_factor,
        "configs": configs.collect::<Map<_, _>>(),
    });
    Some(definition.to_string())
}

/// Encodes the `kafka` column of `brokers`.
pub(crate) fn kafka_text(broker: &Broker) -> Option<String> {
    let mut object = broker.kafka.as_deref().map(registration_object);
    if let Some(it) = &broker.quarantine {
        let stored = &mut object.get_or_insert_default()["quarantine"];
        *stored = json!({
            "probation": it.stage == Stage::Probation, "automatic": it.origin == Origin::Automatic,
            "reason": it.reason, "sinceMs": it.since.0, "strikes": it.strikes,
            "keepsPartitions": it.keeps_partitions,
        });
        if it.keeps_leaders {
            stored["keepsLeaders"] = Value::Bool(true);
        }
    }
    object.as_ref().map(Value::to_string)
}

fn registration_object(kafka: &Registration) -> Value {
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
    object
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

pub(super) fn departures(row: &impl SqlRow) -> Result<Box<[Departure]>, SqlError> {
    let number = |value: &Value| u32::try_from(value.as_u64()?).ok();
    let departure = |value: &Value| {
        Some(Departure {
            broker: BrokerId(number(&value["brokerId"])?),
            leader_epoch: LeaderEpoch(number(&value["leaderEpoch"])?),
        })
    };
    let parse = |value: &Value| value.as_array()?.iter().map(departure).collect();
    let expected = "expected a list of broker IDs with leader epochs";
    Ok(nullable(row, "isr_departures", expected, parse)?.unwrap_or_default())
}

pub(super) fn definition(row: &impl SqlRow) -> Result<Option<Box<TopicDefinition>>, SqlError> {
    let parse = |value: &Value| {
        let configs = value["configs"].as_object()?.iter();
        let configs = configs.map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        Some(Box::new(TopicDefinition {
            partition_count: value["numPartitions"].as_u64()?.try_into().ok()?,
            replication_factor: value["replicationFactor"].as_u64()?.try_into().ok()?,
            configs: TopicConfigs::from_stored(configs.collect::<Option<Vec<_>>>()?),
        }))
    };
    nullable(
        row,
        "topic_definition",
        "expected a topic's counts and configs",
        parse,
    )
}

pub(super) fn related(row: &impl SqlRow) -> Result<Vec<EventSubject>, SqlError> {
    let subject = |value: &Value| EventSubject::parse(value.as_str()?).ok();
    let parse = |value: &Value| value.as_array()?.iter().map(subject).collect();
    Ok(nullable(row, "related", "expected a list of subjects", parse)?.unwrap_or_default())
}

type KafkaColumn = (Option<Box<Registration>>, Option<Box<Quarantine>>);

pub(super) fn kafka(row: &impl SqlRow) -> Result<KafkaColumn, SqlError> {
    let parse = |value: &Value| {
        let (kafka, quarantine) = (registration(value), quarantine(&value["quarantine"]));
        let is_valid = (kafka.is_some() || quarantine.is_some())
            && kafka.is_none() == value["features"].is_null()
            && quarantine.is_none() == value["quarantine"].is_null();
        is_valid.then(|| (kafka.map(Box::new), quarantine.map(Box::new)))
    };
    let expected = "expected lists of features and log directories, a quarantine or both";
    Ok(nullable(row, "kafka", expected, parse)?.unwrap_or_default())
}

fn registration(value: &Value) -> Option<Registration> {
    let features = value["features"].as_array()?.iter();
    let directories = value["logDirectories"].as_array()?.iter();
    let cordoned = value["cordonedLogDirectories"].as_array();
    let cordoned = cordoned.into_iter().flatten();
    Some(Registration {
        features: features.map(feature).collect::<Option<_>>()?,
        directories: directories.map(directory).collect::<Option<_>>()?,
        cordoned: cordoned.map(directory).collect::<Option<_>>()?,
    })
}

fn quarantine(value: &Value) -> Option<Quarantine> {
    let probation = value["probation"].as_bool()?.then_some(Stage::Probation);
    let automatic = value["automatic"].as_bool()?.then_some(Origin::Automatic);
    Some(Quarantine {
        stage: probation.unwrap_or(Stage::Quarantined),
        origin: automatic.unwrap_or(Origin::Manual),
        reason: value["reason"].as_str()?.to_owned(),
        since: WallTime(value["sinceMs"].as_i64()?),
        strikes: value["strikes"].as_u64()?.try_into().ok()?,
        keeps_partitions: value["keepsPartitions"].as_bool()?,
        keeps_leaders: value["keepsLeaders"] == true,
    })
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
