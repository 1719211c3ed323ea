//! Borderless tables with one line per row, in the style of `kubectl get`.

use console::{Style, measure_text_width, truncate_str};

use crate::escape::printable;

/// Number of spaces between columns.
const GAP: usize = 2;
/// Columns are dropped rather than truncated below this width.
const WIDTH_MIN: usize = 12;

pub(crate) struct Table {
    /// The first row holds the headings.
    rows: Vec<Vec<String>>,
    /// Number of columns shown without `--output wide`.
    default_columns: usize,
    /// Number of leading columns that identify a row in `--output name`.
    name_columns: usize,
}

impl Table {
    /// Creates a table from space-separated default and wide-only headings. The first column
    /// identifies a row.
    pub(crate) fn new(
        default_columns: &str,
        wide: &str,
        rows: impl Iterator<Item = Vec<String>>,
    ) -> Self {
        let headings = format!("{default_columns} {wide}")
            .split_whitespace()
            .map(str::to_owned)
            .collect();
        let rows = rows.map(|row| row.iter().map(|cell| printable(cell)).collect());
        Self {
            rows: std::iter::once(headings).chain(rows).collect(),
            default_columns: default_columns.split_whitespace().count(),
            name_columns: 1,
        }
    }

    /// Sets how many leading columns identify a row.
    pub(crate) fn named_by(self, name_columns: usize) -> Self {
        Self {
            name_columns,
            ..self
        }
    }

    /// Adds a last column to a table that has no wide-only ones.
    pub(crate) fn with_column(
        mut self,
        heading: &str,
        cells: impl Iterator<Item = String>,
    ) -> Self {
        let column = std::iter::once(heading.to_owned()).chain(cells);
        for (row, cell) in self.rows.iter_mut().zip(column) {
            row.push(printable(&cell));
        }
        self.default_columns += 1;
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.len() == 1
    }

    pub(crate) fn names(&self) -> String {
        self.rows[1..]
            .iter()
            .map(|row| row[..self.name_columns].join(":") + "\n")
            .collect()
    }

    /// Renders the table, keeping each line within `limit` characters.
    pub(crate) fn render(&self, is_wide: bool, limit: Option<usize>) -> String {
        if self.is_empty() {
            return String::new();
        }
        let columns = if is_wide {
            self.rows[0].len()
        } else {
            self.default_columns
        };
        let widest = |at: usize| {
            self.rows
                .iter()
                .map(|row| measure_text_width(&row[at]))
                .max()
        };
        let widths = fit(
            (0..columns).filter_map(widest).collect(),
            limit.unwrap_or(usize::MAX),
        );
        self.rows
            .iter()
            .map(|row| self.line(row, &widths))
            .collect()
    }

    fn line(&self, row: &[String], widths: &[usize]) -> String {
        let mut line = String::new();
        for ((cell, heading), &width) in row.iter().zip(&self.rows[0]).zip(widths) {
            let shown = if measure_text_width(cell) > width {
                truncate_str(cell, width, "…")
            } else {
                cell.into()
            };
            line += &style(heading, cell).apply_to(&shown).to_string();
            line += &" ".repeat(width.saturating_sub(measure_text_width(&shown)) + GAP);
        }
        line.trim_end().to_owned() + "\n"
    }
}

/// Fits the column widths into `limit`. Drops trailing columns that do not fit even when truncated,
/// then truncates the widest ones.
fn fit(mut widths: Vec<usize>, limit: usize) -> Vec<usize> {
    let fits = |widths: &[usize], most: usize| {
        widths
            .iter()
            .map(|width| most.min(*width) + GAP)
            .sum::<usize>()
            - GAP
            <= limit
    };
    while widths.len() > 1 && !fits(&widths, WIDTH_MIN) {
        widths.pop();
    }
    let widest = widths.iter().copied().max().unwrap_or(1);
    let most = (1..=widest)
        .rev()
        .find(|most| fits(&widths, *most))
        .unwrap_or(1);
    widths.into_iter().map(|width| width.min(most)).collect()
}

/// Returns the style of a cell. `console` disables colours in a pipe and when `NO_COLOR` is set.
fn style(heading: &str, cell: &str) -> Style {
    match (heading, cell) {
        ("STATE", "Offline" | "UnderMinIsr" | "Down" | "Quarantined") => Style::new().red(),
        ("STATE", "UnderReplicated" | "Fenced" | "Behind" | "Unhealthy" | "Probation") => {
            Style::new().yellow()
        }
        ("ROLE", "Controller") => Style::new().green(),
        _ => Style::new(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn widest_column_is_truncated_first() {
        let row = ["a-rather-long-topic-name", "3", "x"]
            .map(str::to_owned)
            .to_vec();
        let table = Table::new("NAME SIZE", "ID", [row].into_iter());
        assert_eq!(
            table.render(false, Some(20)),
            "NAME            SIZE\na-rather-long…  3\n"
        );
        assert_eq!(table.render(false, Some(15)), "NAME\na-rather-long-…\n");
        assert!(
            table
                .render(true, None)
                .ends_with("a-rather-long-topic-name  3     x\n")
        );
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn each_row_fits_on_one_line_within_the_width_limit(
            rows in prop::collection::vec(prop::collection::vec("[a-c é語\\n\\t\\x1b\\[m]{0,40}", 3), 1..5),
            limit in 1..120_usize,
        ) {
            let text = Table::new("A B C", "", rows.iter().cloned()).render(false, Some(limit));
            prop_assert_eq!(text.lines().count(), rows.len() + 1);
            for line in text.lines() {
                prop_assert!(measure_text_width(line) <= limit && !line.contains(char::is_control), "{line:?}");
            }
        }
    }
}
