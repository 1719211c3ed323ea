//! Parses the result lines printed by the Rust test runner, `lint` and `mutants`.

use std::ops::AddAssign;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) passed: usize,
    pub(super) failed: usize,
    pub(super) skipped: usize,
}

impl Counts {
    /// Parses a line such as `test result: ok. 3 passed; 0 failed; 1 ignored; ...`, `lint fmt: ok`
    /// or `mutant x: ok, 2 s`. Returns `None` for any other line.
    pub(super) fn of_line(line: &str) -> Option<Self> {
        if let Some((_, verdict)) = ["lint ", "mutant "]
            .iter()
            .find_map(|command| line.strip_prefix(command))
            .and_then(|rest| rest.split_once(": "))
        {
            return Some(Self {
                passed: usize::from(verdict.starts_with("ok")),
                failed: usize::from(verdict.starts_with("FAILED")),
                skipped: usize::from(verdict.starts_with("not run")),
            });
        }
        let (_, rest) = line.strip_prefix("test result: ")?.split_once(". ")?;
        let number = |unit: &str| {
            let part = rest
                .split(';')
                .map(str::trim)
                .find(|part| part.ends_with(unit))?;
            part.split(' ').next()?.parse().ok()
        };
        Some(Self {
            passed: number("passed")?,
            failed: number("failed")?,
            skipped: number("ignored")?,
        })
    }

    /// Returns the number of tests that ran.
    pub(super) fn ran(self) -> usize {
        self.passed + self.failed
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_lines_are_counted() {
        let line = "test result: FAILED. 12 passed; 3 failed; 1 ignored; 0 measured; 7 filtered out; finished in 0.05s";
        let counts = Counts::of_line(line).unwrap();
        assert_eq!(
            counts,
            Counts {
                passed: 12,
                failed: 3,
                skipped: 1
            }
        );
        assert_eq!(counts.ran(), 15);
        let lints = [
            "lint fmt: ok",
            "lint tidy: FAILED",
            "lint clippy: not run: no",
            "mutant x: ok, 0.1 s, walker",
        ];
        let mut counts = Counts::default();
        for line in lints {
            counts += Counts::of_line(line).unwrap();
        }
        assert_eq!((counts.passed, counts.failed, counts.skipped), (2, 1, 1));
    }

    #[test]
    fn other_lines_are_ignored() {
        assert_eq!(Counts::of_line("running 3 tests"), None);
        assert_eq!(Counts::of_line("test a ... ok"), None);
        assert_eq!(Counts::of_line("test result: ok"), None);
    }
}
