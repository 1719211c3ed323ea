//! Generates values from JSON schemas. Most are valid and refer to existing resources; a few are
//! invalid.

use dmq_ids::SeededRng;
use serde_json::{Map, Value, json};

use super::schema::{Document, fields, items, types};

const UUID: &str = "7d444840-9dc0-41d1-b245-5ffdce74fad2";
/// Map keys: configs of every value type and resource type, plus a feature flag that is not a
/// config.
const KEYS: [&str; 9] = [
    "retention.ms",
    "cleanup.policy",
    "min.insync.replicas",
    "min.cleanable.dirty.ratio",
    "unclean.leader.election.enable",
    "log.retention.ms",
    "ssl.key.password",
    "controller_mutation_rate",
    "flag",
];

/// Generates the values for one request at a time.
pub(super) struct Generator<'a> {
    pub(super) document: &'a Document,
    pub(super) rng: SeededRng,
    /// The current broker epochs.
    pub(super) epochs: Vec<u64>,
    /// Whether the current request may contain invalid values.
    pub(super) is_faulty: bool,
    /// Whether the current request prefers examples and likely values, so that it can succeed.
    pub(super) is_plain: bool,
}

impl Generator<'_> {
    /// Generates a value for the field or parameter called `name`.
    pub(super) fn value(&mut self, name: &str, schema: &Value) -> Value {
        let schema = self.document.resolve(schema);
        if self.is_faulty && self.rng.once_in(6) {
            return self.invalid();
        }
        let choices = items(&schema["oneOf"]).iter();
        let choices: Vec<&Value> = choices.filter(|one| one["type"] != "null").collect();
        if !choices.is_empty() {
            let choice = choices[self.rng.below(choices.len())];
            return self.value(name, choice);
        }
        if schema["enum"].is_array() {
            return self.pick(&schema["enum"]);
        }
        match types(schema).next() {
            Some("boolean") => self.rng.once_in(2).into(),
            Some("integer") if self.is_faulty && self.rng.once_in(4) => self.pick(&json!([
                i32::MAX,
                1_u32 << 31,
                u32::MAX,
                i64::MAX,
                u64::MAX
            ])),
            Some("integer") if self.is_plain && schema["example"].is_number() => {
                schema["example"].clone()
            }
            Some("integer") => self.number(name),
            Some("string") if schema["format"] == "uuid" => UUID.into(),
            Some("string") => self.text(name, schema),
            Some("array") => (0..=self.rng.below(2))
                .map(|_| self.value(name, &schema["items"]))
                .collect(),
            _ => self.object(schema),
        }
    }

    fn object(&mut self, schema: &Value) -> Value {
        let mut object = Map::new();
        let count = fields(&schema["properties"]).count();
        let rarity = 1 + self.rng.below(count.max(1));
        for (name, field) in fields(&schema["properties"]) {
            let is_given = if items(&schema["required"]).contains(&json!(name)) {
                !(self.is_faulty && self.rng.once_in(10))
            } else if self.is_plain && !field["example"].is_null() {
                true
            } else {
                self.rng.once_in(rarity + 1)
            };
            if is_given {
                object.insert(name.clone(), self.value(name, field));
            }
        }
        let others = &schema["additionalProperties"];
        if others.is_object() || (self.is_faulty && self.rng.once_in(10)) {
            let key = KEYS[self.rng.below(KEYS.len())];
            object.insert(key.to_owned(), self.value("value", others));
        }
        object.into()
    }

    fn number(&mut self, name: &str) -> Value {
        self.likely(&match name {
            "timeoutMs" => json!([60_000]),
            "brokerEpoch" | "previousBrokerEpoch" | "isrEpochs" => json!(self.epochs),
            "id" | "brokerId" | "brokers" | "heartbeat" => json!([101, 102, 102, 103, 104, 1]),
            "isr" | "replicas" | "assignments" => json!([101, 102, 103]),
            "count" => json!([4, 5, 6, 1]),
            _ => json!([0, 0, 1, 1, 2, 3]),
        })
    }

    fn text(&mut self, name: &str, schema: &Value) -> Value {
        let id = format!("id:{UUID}");
        let texts = match name {
            // The node never connects to a broker, but use only loopback addresses to be safe.
            "host" => json!(["127.0.0.1"]),
            "topicName" if self.rng.once_in(3) => json!(["new"]),
            "topic" | "topics" | "topicName" => json!(["orders", "orders", "audit", "new", id]),
            "configs" => json!(["topics", "brokers"]),
            "{type}" => json!(["orders", "default", "101"]),
            // A default quota for all users would throttle the other requests.
            "users" => json!(["alice"]),
            "requests" | "Idempotency-Key" => json!(["key-1", "key-2", "key-3"]),
            "If-Match" => json!(["\"0\"", "\"1\""]),
            "kinds" => json!(["topics,partitions", "brokers", "configs,features,groups"]),
            "clusterId" => json!(["dmq"]),
            "value" => json!(["compact", "1", "0.5", "true"]),
            "delete" | "flags" => json!(KEYS),
            _ if schema["example"].is_string() => json!([schema["example"]]),
            _ => json!(["orders", "o", "orders:1"]),
        };
        self.likely(&texts)
    }

    /// Returns a value that most schemas reject. None of the candidates is a valid hostname.
    fn invalid(&mut self) -> Value {
        let long = "x ".repeat(150);
        self.pick(&json!([
            null, true, -1, 0, 1.5, 65_536, u64::MAX, i64::MIN, 1e300,
            "", " ", "a b", "é€", "../ ..", "id: x", "\u{0}", "%", long,
            [], [[]], [null], {}, {"a": {}},
        ]))
    }

    /// Picks from `list`, favouring the first value if the request is meant to succeed.
    fn likely(&mut self, list: &Value) -> Value {
        if self.is_plain && !self.rng.once_in(8) {
            list[0].clone()
        } else {
            self.pick(list)
        }
    }

    fn pick(&mut self, list: &Value) -> Value {
        let list = items(list);
        let picked = list.get(self.rng.below(list.len().max(1)));
        picked.cloned().unwrap_or_default()
    }
}
