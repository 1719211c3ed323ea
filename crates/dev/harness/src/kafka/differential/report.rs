//! Collects differences, and checks them against the table in the manual.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::{Context as _, bail, ensure};

const TABLE_START: &str = "<!-- differences:begin -->";
const TABLE_END: &str = "<!-- differences:end -->";
/// The number of request types that the sequences contain.
const REQUEST_TYPES: usize = 21;

/// What makes two differences the same.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub(super) request: &'static str,
    pub(super) case: &'static str,
    /// A field, or two errors as `KRAFT → OURS`.
    pub(super) what: String,
}

#[derive(Debug)]
pub(super) struct Difference {
    pub(super) kind: Kind,
    pub(super) example: String,
}

/// The result of a comparison.
#[derive(Debug, Default)]
pub struct Report {
    /// How often each kind occurred, and its first example.
    differences: BTreeMap<Kind, (usize, String)>,
    /// How many requests of each type were sent, and how many of them KRaft accepted.
    requests: BTreeMap<&'static str, (usize, usize)>,
    /// How many forwarded requests of each type KRaft allowed and denied by its ACLs.
    decisions: BTreeMap<&'static str, [usize; 2]>,
    /// The steps that could not be completed.
    failures: Vec<String>,
}

/// A row of the table. Each list holds the code spans of a cell, and an empty one matches anything.
#[derive(Debug)]
struct Row<'a> {
    requests: Vec<&'a str>,
    cases: Vec<&'a str>,
    what: Vec<&'a str>,
}

impl Report {
    pub(super) fn count(&mut self, request: &'static str, succeeded: bool) {
        let (sent, accepted) = self.requests.entry(request).or_default();
        *sent += 1;
        *accepted += usize::from(succeeded);
    }

    pub(super) fn count_decision(&mut self, request: &'static str, is_denied: bool) {
        self.decisions.entry(request).or_default()[usize::from(is_denied)] += 1;
    }

    pub(super) fn add(&mut self, difference: Difference) {
        let entry = self.differences.entry(difference.kind);
        entry.or_insert((0, difference.example)).0 += 1;
    }

    pub(super) fn fail(&mut self, error: &anyhow::Error) {
        self.failures.push(format!("{error:#}"));
    }

    /// Fails with every difference that the table in `page` does not list. Otherwise returns a
    /// summary, which includes the rows that this run did not reproduce.
    pub fn check(&self, page: &str) -> anyhow::Result<String> {
        let rows = rows(page)?;
        let mut summary = format!("requests (sent, accepted): {:?}\n", self.requests);
        writeln!(summary, "forwarded [allowed, denied]: {:?}", self.decisions)?;
        for row in &rows {
            let seen = self.differences.iter().filter(|(kind, _)| row.lists(kind));
            let times: usize = seen.map(|(_, (times, _))| times).sum();
            let cells = [&row.requests, &row.cases, &row.what].map(|cell| cell.join(", "));
            writeln!(summary, "{times:>5} times: {}", cells.join(" | "))?;
        }
        let mut unlisted = String::new();
        for (kind, (times, example)) in &self.differences {
            if !rows.iter().any(|row| row.lists(kind)) {
                let Kind {
                    request,
                    case,
                    what,
                } = kind;
                writeln!(
                    unlisted,
                    "| `{request}` | `{case}` | `{what}` | ({times} times)\n{example}"
                )?;
            }
        }
        // If the run was cut short, the last failure is the reason.
        let count = self.failures.len();
        for (number, failure) in (1..).zip(&self.failures) {
            if number <= 3 || number == count {
                writeln!(unlisted, "failure {number} of {count}: {failure}")?;
            }
        }
        ensure!(
            unlisted.is_empty(),
            "the quorum differs from KRaft; fix each difference, or list it with its reason\n\n\
             {unlisted}\n{summary}"
        );
        let accepted = self.requests.values().filter(|(_, accepted)| *accepted > 0);
        ensure!(
            accepted.count() == REQUEST_TYPES,
            "a type of request never succeeded\n{summary}"
        );
        ensure!(
            !self.decisions.is_empty() && !self.decisions.values().any(|it| it.contains(&0)),
            "a type of forwarded request was never allowed, or never denied\n{summary}"
        );
        Ok(summary)
    }
}

impl Row<'_> {
    fn lists(&self, kind: &Kind) -> bool {
        let allows = |list: &[&str], value: &str| list.is_empty() || list.contains(&value);
        allows(&self.requests, kind.request)
            && allows(&self.cases, kind.case)
            && self.what.contains(&kind.what.as_str())
    }
}

fn rows(page: &str) -> anyhow::Result<Vec<Row<'_>>> {
    let table = page
        .split_once(TABLE_START)
        .and_then(|(_, rest)| rest.split_once(TABLE_END));
    let (table, _) = table.context("the page has no table of differences")?;
    // The first two lines are the header.
    table.trim().lines().skip(2).map(row).collect()
}

fn row(line: &str) -> anyhow::Result<Row<'_>> {
    let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
    match cells[..] {
        [requests, cases, what, reason] if what.contains('`') && !reason.is_empty() => Ok(Row {
            requests: code_spans(requests),
            cases: code_spans(cases),
            what: code_spans(what),
        }),
        _ => bail!("a row must have requests, cases, differences and a reason: {line}"),
    }
}

fn code_spans(cell: &str) -> Vec<&str> {
    cell.split('`').skip(1).step_by(2).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_fails_with_exactly_the_unlisted_differences() {
        let page = format!(
            "{TABLE_START}\n| a | b | c | d |\n|---|---|---|---|\n\
             | `Elect` | Any | `leader`, `ISR` | Because |\n{TABLE_END}"
        );
        let mut report = Report::default();
        for (request, what) in [("Elect", "ISR"), ("Elect", "epochs"), ("Create", "leader")] {
            let (case, what) = ("valid", what.to_owned());
            report.add(Difference {
                example: format!("example of {request} {what}"),
                kind: Kind {
                    request,
                    case,
                    what,
                },
            });
        }
        let message = report.check(&page).unwrap_err().to_string();
        assert!(!message.contains("example of Elect ISR"), "{message}");
        assert!(message.contains("example of Elect epochs"), "{message}");
        assert!(message.contains("example of Create leader"), "{message}");
    }
}
