//! Limits the shape of a JSON body before it is parsed. Its size alone is not enough, because a
//! value of two bytes can take hundreds in memory. The limits know no request type, so they also
//! cover unknown fields and whatever `serde` buffers.
//!
//! `serde_json` has no such limits, and copies a string before a visitor can see its length.

use dmq_api::problem::Problem;
use dmq_api::status::Code;

use crate::error::ApiError;

/// The parser recurses for each level. The deepest valid request has 6 levels.
const DEPTH_MAX: usize = 32;
/// Maximum number of bytes of a key that an error quotes.
const QUOTED_BYTES_MAX: usize = 100;

/// What a body may contain.
#[derive(Clone, Copy)]
pub(super) struct ShapeLimits {
    /// The total of objects and of array items other than numbers, which take the most memory.
    /// Also the length of any one array or object.
    items: usize,
    /// The total of values of any type.
    values: usize,
    /// The length of a string or key, as it was sent.
    string_bytes: usize,
}

impl ShapeLimits {
    /// Fits a transaction that assigns 100,000 replicas to 10,000 partitions in each branch.
    pub(super) const ORDINARY: Self = Self {
        items: 50_000,
        values: 300_000,
        string_bytes: usize::MAX,
    };

    /// Also fits a plan that names every topic, and moves every partition from 16 replicas to 16.
    pub(super) fn of_plan(topics: usize, partitions: usize) -> Self {
        Self {
            items: Self::ORDINARY.items + topics + partitions,
            values: Self::ORDINARY.values + 40 * partitions,
            // Fits the longest pattern, even if every character is escaped.
            string_bytes: 2048,
        }
    }

    /// Stops at the first value over a limit. Syntax errors are left to the parser, which reads
    /// nothing after the first one.
    pub(super) fn check(self, body: &[u8]) -> Result<(), ApiError> {
        let mut scan = Scan {
            limits: self,
            open: Vec::new(),
            items: 0,
            values: 0,
        };
        let mut expects_value = true;
        let mut rest = body;
        while let [byte, tail @ ..] = rest {
            rest = tail;
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' => continue,
                b']' | b'}' => drop(scan.open.pop()),
                _ if expects_value => scan.count(*byte)?,
                _ => {}
            }
            match byte {
                b'"' => rest = scan.skip_string(rest, !expects_value)?,
                b'[' | b'{' => scan.enter(*byte == b'[')?,
                _ => {}
            }
            expects_value = matches!(byte, b'[' | b':') || (*byte == b',' && scan.is_in_array());
        }
        Ok(())
    }
}

struct Scan<'a> {
    limits: ShapeLimits,
    /// The arrays and objects around the current position, outermost first.
    open: Vec<Container<'a>>,
    items: usize,
    values: usize,
}

struct Container<'a> {
    is_array: bool,
    length: usize,
    /// An object's latest key.
    key: &'a [u8],
}

impl<'a> Scan<'a> {
    fn is_in_array(&self) -> bool {
        self.open.last().is_some_and(|it| it.is_array)
    }

    fn enter(&mut self, is_array: bool) -> Result<(), ApiError> {
        if self.open.len() == DEPTH_MAX {
            let detail = format!("the body is nested deeper than {DEPTH_MAX} levels");
            return Err(ApiError::new(Code::MalformedJson, detail));
        }
        self.open.push(Container {
            is_array,
            length: 0,
            key: &[],
        });
        Ok(())
    }

    /// Counts the value that starts with the byte `first`.
    fn count(&mut self, first: u8) -> Result<(), ApiError> {
        let Some(parent) = self.open.last_mut() else {
            return Ok(());
        };
        let is_number = matches!(first, b'-' | b'0'..=b'9');
        parent.length += 1;
        self.items += usize::from(first == b'{' || (parent.is_array && !is_number));
        self.values += 1;
        if parent.length > self.limits.items || self.items > self.limits.items {
            return Err(self.exceeded(self.limits.items, "items"));
        }
        if self.values > self.limits.values {
            return Err(self.exceeded(self.limits.values, "values"));
        }
        Ok(())
    }

    /// Takes what follows an opening quote, and returns what follows the closing one.
    fn skip_string(&mut self, text: &'a [u8], is_key: bool) -> Result<&'a [u8], ApiError> {
        let mut end = 0;
        while end < text.len() && text[end] != b'"' {
            end += if text[end] == b'\\' { 2 } else { 1 };
            if end > self.limits.string_bytes {
                return Err(self.exceeded(self.limits.string_bytes, "bytes per string"));
            }
        }
        if is_key && let Some(parent) = self.open.last_mut() {
            parent.key = text.get(..end.min(QUOTED_BYTES_MAX)).unwrap_or_default();
        }
        Ok(text.get(end + 1..).unwrap_or_default())
    }

    /// Names the innermost array or object as the field.
    fn exceeded(&self, limit: usize, unit: &str) -> ApiError {
        let step = |outer: &Container<'_>| {
            if outer.is_array {
                format!("[{}]", outer.length.saturating_sub(1))
            } else {
                format!(".{}", String::from_utf8_lossy(outer.key))
            }
        };
        let outer = &self.open[..self.open.len().saturating_sub(1)];
        let path: String = outer.iter().map(step).collect();
        let field = path.strip_prefix('.').unwrap_or("body");
        let detail = format!("{field} is too large: this request may have at most {limit} {unit}");
        Problem::new(Code::InvalidRequest, detail)
            .with_field(field)
            .into()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};

    use super::*;

    const TIGHT: ShapeLimits = ShapeLimits {
        items: 3,
        values: 8,
        string_bytes: 4,
    };
    const SYNTAX: &str = r#"[\[\]{}",:\\ a1é]{0,12}"#;

    fn documents() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<i16>().prop_map(Value::from),
            SYNTAX.prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 60, 6, |inner| {
            prop_oneof![
                vec(inner.clone(), 0..6).prop_map(Value::from),
                vec((SYNTAX, inner), 0..6).prop_map(Value::from_iter),
            ]
        })
    }

    /// Returns the items and values in `parent`, and the greatest length of an array or object.
    fn measure(parent: &Value) -> [usize; 3] {
        let children: Vec<&Value> = match parent {
            Value::Array(items) => items.iter().collect(),
            Value::Object(fields) => fields.values().collect(),
            _ => Vec::new(),
        };
        children.iter().fold([0, 0, children.len()], |sum, child| {
            let [items, values, longest] = measure(child);
            let own = usize::from(child.is_object() || (parent.is_array() && !child.is_number()));
            [
                sum[0] + items + own,
                sum[1] + values + 1,
                sum[2].max(longest),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn limits_are_exact_for_any_document(document in documents()) {
            let document = json!([document]);
            let [items, values, longest] = measure(&document);
            let items = items.max(longest);
            for text in [format!("{document}"), format!("{document:#}")] {
                let fits = |items, values| {
                    let limits = ShapeLimits { items, values, ..ShapeLimits::ORDINARY };
                    limits.check(text.as_bytes()).is_ok()
                };
                prop_assert!(fits(items, values));
                prop_assert!(!fits(items - 1, values));
                prop_assert!(!fits(items, values - 1));
            }
        }

        #[test]
        fn malformed_text_cannot_undo_a_rejection(text in SYNTAX, tail in SYNTAX) {
            let fits = TIGHT.check(text.as_bytes()).is_ok();
            prop_assert!(fits || TIGHT.check((text + tail.as_str()).as_bytes()).is_err());
        }
    }

    #[test]
    fn rejection_names_the_field_and_the_limit() {
        for (body, field, limit) in [
            ("[1,2,3,4]", "body", "3 items"),
            (
                r#"{"a":[{},{"b":"c","to":[1,2,3,4]}]}"#,
                "a[1].to",
                "3 items",
            ),
            (r#"{"a":[1,2,3],"b":[1,2],"c":[1]}"#, "c", "8 values"),
            (r#"{"a":["1234"],"b":["12345"]}"#, "b", "4 bytes"),
            (r#"{"a":{"12345":1}}"#, "a", "4 bytes"),
        ] {
            let error = TIGHT.check(body.as_bytes()).unwrap_err();
            assert_eq!(error.field(), Some(field), "{body}");
            assert!(format!("{error:?}").contains(limit), "{error:?}");
        }
    }

    #[test]
    fn largest_valid_requests_fit() {
        let topic = json!({"createTopic": {"topicName": "a", "assignments": vec![[1; 10]; 10]}});
        let branch = vec![topic; 1_000];
        let transaction = json!({"then": branch, "else": branch}).to_string();
        ShapeLimits::ORDINARY.check(transaction.as_bytes()).unwrap();

        let count = 60_000;
        let replicas = [1; 16];
        let step = json!({
            "topicName": "a", "topicId": "b", "partitionId": 0, "bytes": 0,
            "from": replicas, "to": replicas,
        });
        let moves = vec![step.to_string(); count].join(",");
        let plan = json!({"topics": vec!["a"; count]});
        let job = format!(r#"{{"plan":{plan},"moves":[{moves}]}}"#);
        ShapeLimits::of_plan(count, count)
            .check(job.as_bytes())
            .unwrap();
    }
}
