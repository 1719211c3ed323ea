//! Reads and writes plans in the JSON format of `kafka-reassign-partitions`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use dmq_api::rest::plans::{Assignment, Move, Plan};
use dmq_files::text;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::output::listed;

/// Enough for a million partitions with long topic names.
const BYTES_MAX: u64 = 256 << 20;
const ANY_LOG_DIR: &str = "any";
/// The headings that Kafka's tool prints around its plans.
const HEADINGS: [&str; 2] = [
    "Current partition replica",
    "Proposed partition reassignment",
];

/// Like Kafka, this ignores unknown keys, which people use for comments.
#[derive(Deserialize)]
#[serde(expecting = "an object with \"partitions\"")]
struct Document {
    version: Option<Number>,
    partitions: Option<Vec<Entry>>,
    /// Identifies the input of Kafka's `--generate`, which is easily mistaken for a plan.
    topics: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with \"topic\", \"partition\" and \"replicas\"")]
struct Entry {
    topic: String,
    partition: Number,
    replicas: Vec<Number>,
    log_dirs: Option<Vec<String>>,
}

/// A non-negative Java `int`, with or without quotes.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
struct Number(u32);

impl TryFrom<Value> for Number {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let text = match value {
            Value::String(text) => text,
            other => other.to_string(),
        };
        let number = text.trim().parse::<i32>().ok();
        let number = number.and_then(|number| u32::try_from(number).ok());
        let invalid =
            || format!("expected a whole number from 0 to 2147483647, found `{text:.40}`");
        number.map(Self).ok_or_else(invalid)
    }
}

/// Reads a plan from a file, or from standard input if the path is `-`.
pub(crate) fn read(path: &Path, ignores_log_dirs: bool) -> anyhow::Result<Vec<Assignment>> {
    let bytes = if path == Path::new("-") {
        read_at_most(io::stdin().lock(), BYTES_MAX)
    } else {
        let file = File::open(path).map_err(anyhow::Error::from);
        file.and_then(|file| read_at_most(file, BYTES_MAX))
    };
    let plan = bytes.and_then(|bytes| parse(&bytes, ignores_log_dirs));
    plan.with_context(|| format!("failed to read the plan {}", path.display()))
}

fn read_at_most(reader: impl Read, limit: u64) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let length = reader.take(limit + 1).read_to_end(&mut bytes)?;
    ensure!(
        length as u64 <= limit,
        "it is larger than {} MiB; split it into several plans",
        limit >> 20
    );
    Ok(bytes)
}

fn parse(bytes: &[u8], ignores_log_dirs: bool) -> anyhow::Result<Vec<Assignment>> {
    let text = &text::decode(bytes).map_err(anyhow::Error::msg)?;
    ensure!(!text.trim().is_empty(), "it is empty");
    ensure!(
        !text.trim_start().starts_with('['),
        "it is a list; wrap it in an object, as in {{\"partitions\":[...]}}"
    );
    let is_heading = |line: &str| HEADINGS.iter().any(|it| line.trim_start().starts_with(it));
    ensure!(
        !text.lines().any(is_heading),
        "it contains the whole output of kafka-reassign-partitions; keep only one plan, usually \
         the JSON below \"Proposed partition reassignment configuration\""
    );
    ensure!(
        text.trim_start().starts_with('{'),
        "it does not start with `{{`; remove any comment or Markdown fence around the JSON"
    );
    let document: Document = serde_json::from_str(text)?;
    if let Some(Number(version)) = document.version {
        ensure!(
            version == 1,
            "version {version} is not supported; expected 1"
        );
    }
    ensure!(
        document.topics.is_none() || document.partitions.is_some(),
        "it lists \"topics\" to move, not \"partitions\"; use `rebalance --topic` to plan those"
    );
    let entries = document.partitions.context("it has no \"partitions\"")?;
    let (mut assignments, mut problems) = (Vec::new(), Vec::new());
    for entry in entries {
        let (topic, partition) = (entry.topic.trim().to_owned(), entry.partition.0);
        let replicas: Vec<u32> = entry.replicas.iter().map(|number| number.0).collect();
        if let Some(log_dirs) = entry.log_dirs.filter(|_| !ignores_log_dirs)
            && let Err(problem) = check_log_dirs(&log_dirs, &replicas)
        {
            problems.push(format!("{topic}:{partition}: {problem}"));
        }
        assignments.push(Assignment::new(topic, partition, replicas));
    }
    ensure!(
        problems.is_empty(),
        "invalid entries:\n{}",
        listed(problems)
    );
    Ok(assignments)
}

fn check_log_dirs(log_dirs: &[String], replicas: &[u32]) -> anyhow::Result<()> {
    let is_real = |dir: &&String| !dir.trim().eq_ignore_ascii_case(ANY_LOG_DIR);
    if let Some(dir) = log_dirs.iter().find(is_real) {
        bail!(
            "dmqctl cannot choose the log directory '{dir}'; add --ignore-log-dirs to let the \
             brokers choose, or use kafka-reassign-partitions"
        );
    }
    ensure!(
        log_dirs.len() == replicas.len(),
        "\"log_dirs\" and \"replicas\" differ in length; remove \"log_dirs\""
    );
    Ok(())
}

/// Formats a plan with one partition per line.
pub(super) fn render(assignments: Vec<Assignment>) -> String {
    let line = |it: Assignment| {
        let log_dirs = Value::from(vec![ANY_LOG_DIR; it.replicas.len()]);
        format!(
            "\n  {{\"topic\":{},\"partition\":{},\"replicas\":{},\"log_dirs\":{log_dirs}}}",
            Value::from(it.topic),
            it.partition,
            Value::from(it.replicas)
        )
    };
    let lines: Vec<String> = assignments.into_iter().map(line).collect();
    format!("{{\"version\":1,\"partitions\":[{}\n]}}\n", lines.join(","))
}

/// Returns the partitions of a plan, each with its old or its new replicas.
pub(super) fn assignments(plan: &Plan, replicas: fn(&Move) -> &Vec<u32>) -> Vec<Assignment> {
    let assign = |step: &Move| {
        Assignment::new(
            step.topic_name.clone(),
            step.partition_id,
            replicas(step).clone(),
        )
    };
    plan.moves.iter().map(assign).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::moves::tests::seeded;

    fn with_entries(entries: &str) -> String {
        format!(r#"{{"version":1,"partitions":[{entries}]}}"#)
    }

    #[test]
    fn rollback_plan_of_kafka_is_read_if_its_log_directories_are_ignored() {
        let entry = r#"{"topic":"a","partition":0,"replicas":[1,2],"log_dirs":["/data/1","any"]}"#;
        let text = format!(r#"{{"version":1,"partitions":[{entry}]}}"#);
        let error = parse(text.as_bytes(), false).unwrap_err();
        assert!(error.to_string().contains("--ignore-log-dirs"), "{error}");
        assert_eq!(parse(text.as_bytes(), true).unwrap()[0].replicas, [1, 2]);
    }

    #[test]
    fn plan_may_have_quoted_numbers_stray_spaces_and_no_version() {
        let text = r#"{"partitions":[{"topic":" a ","partition":"3","replicas":[" 2",1],"log_dirs":["ANY","any"]}]}"#;
        let expected = Assignment::new("a".to_owned(), 3, vec![2, 1]);
        assert_eq!(parse(text.as_bytes(), false).unwrap(), [expected]);
    }

    #[test]
    fn plan_may_have_unknown_keys() {
        let text = r#"{"note":"Proposed partition reassignment","topics":[],"partitions":[
            {"topic":"a","partition":0,"replicas":[1],"observers":[2],"_why":{"ticket":7}}]}"#;
        let expected = Assignment::new("a".to_owned(), 0, vec![1]);
        assert_eq!(parse(text.as_bytes(), false).unwrap(), [expected]);
    }

    #[test]
    fn plan_error_names_the_cause() {
        let good = r#"{"topic":"a","partition":0,"replicas":[1]}"#;
        let entry = |rest: &str| with_entries(&format!(r#"{{"topic":"a","partition":0,{rest}}}"#));
        let generated = format!(
            "Current partition replica assignment\n{}",
            with_entries(good)
        );
        for (text, cause) in [
            (" \r\n".to_owned(), "empty"),
            (generated, "whole output"),
            (format!(" [{good}]"), "wrap it in an object"),
            (r#"{"version":2,"partitions":[]}"#.to_owned(), "version 2"),
            (
                r#"{"topics":[{"topic":"a"}]}"#.to_owned(),
                "rebalance --topic",
            ),
            ("```json\n{}\n```".to_owned(), "Markdown fence"),
            ("{}".to_owned(), "no \"partitions\""),
            (
                with_entries(&format!("{good},")),
                "trailing comma at line 1",
            ),
            (entry(r#""replicas":[-1]"#), "found `-1`"),
            (entry(r#""replicas":[1],"replicas":[2]"#), "duplicate field"),
            (
                entry(r#""replicas":[1],"log_dirs":["/data/1"]"#),
                "'/data/1'",
            ),
            (entry(r#""replicas":[1],"log_dirs":[]"#), "differ in length"),
            (entry(r#""replica":[1]"#), "missing field `replicas`"),
        ] {
            let error = format!("{:#}", parse(text.as_bytes(), false).unwrap_err());
            assert!(error.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn plan_above_the_size_limit_is_rejected_without_reading_it_all() {
        let error = read_at_most(io::repeat(b' '), 1 << 20).unwrap_err();
        assert!(error.to_string().contains("larger than 1 MiB"));
        assert_eq!(read_at_most(&b"{}"[..], 2).unwrap(), b"{}");
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn plan_survives_a_round_trip_in_every_encoding(
            drawn in prop::collection::btree_map(
                ("[a-zA-Z0-9._\"é-]{1,8}", 0..0x8000_0000_u32),
                prop::sample::subsequence(vec![0_u32, 1, 2, 101, 0x7fff_ffff], 1..5).prop_shuffle(),
                0..6,
            ),
            newline in "\r?\n",
        ) {
            let assignment = |((topic, number), replicas)| Assignment::new(topic, number, replicas);
            let plan: Vec<Assignment> = drawn.into_iter().map(assignment).collect();
            let plain = render(plan.clone()).replace('\n', &newline);
            let text = format!("\u{feff}{plain}");
            for bytes in [
                plain.into_bytes(),
                text.as_bytes().to_vec(),
                text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            ] {
                prop_assert_eq!(&parse(&bytes, false).unwrap(), &plan);
            }
        }

        #[test]
        fn damaged_plan_is_rejected_or_still_valid(at in 0..60_usize, byte in any::<u8>()) {
            let entry = r#"{"topic":"a","partition":0,"replicas":[1,2]}"#;
            let mut bytes = with_entries(entry).into_bytes();
            bytes[at] = byte;
            if let Ok(plan) = parse(&bytes, false) {
                prop_assert_eq!(&parse(render(plan.clone()).as_bytes(), false).unwrap(), &plan);
            }
        }
    }
}
