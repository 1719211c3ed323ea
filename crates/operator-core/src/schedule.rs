//! Evaluates cron expressions in UTC.

use chrono::{DateTime, Utc};
use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use jiff::Timestamp;

/// A parsed cron expression.
#[derive(Debug)]
pub struct Schedule(Cron);

impl Schedule {
    /// Parses a five-field cron expression.
    pub fn parse(line: &str) -> Result<Self, String> {
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .year(Year::Disallowed)
            .build();
        let cron = parser.parse(line).map_err(|error| error.to_string())?;
        Ok(Self(cron))
    }

    /// Returns the latest occurrence at or before `now`.
    pub fn last(&self, now: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_previous_occurrence(&to_chrono(now)?, true);
        to_timestamp(found.ok()?)
    }

    /// Returns the first occurrence after `now`, or `None` if there is none (for example, 30
    /// February).
    pub fn next(&self, now: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_next_occurrence(&to_chrono(now)?, false);
        to_timestamp(found.ok()?)
    }
}

fn to_chrono(time: Timestamp) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(time.as_second(), 0)
}

#[allow(
    clippy::needless_pass_by_value,
    reason = "a DateTime is small and cheap to copy"
)]
fn to_timestamp(time: DateTime<Utc>) -> Option<Timestamp> {
    Timestamp::from_second(time.timestamp()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn previous_and_next_occurrences_are_found_in_utc() {
        let now = at("2026-12-21T03:00:00.5Z");
        for (line, last, next) in [
            ("0 3 * * *", "2026-12-21T03:00:00Z", "2026-12-22T03:00:00Z"),
            (
                "*/15 * * * *",
                "2026-12-21T03:00:00Z",
                "2026-12-21T03:15:00Z",
            ),
            // 21 December 2026 is a Monday.
            (
                "30 2 * * SUN",
                "2026-12-20T02:30:00Z",
                "2026-12-27T02:30:00Z",
            ),
            ("0 0 31 * *", "2026-10-31T00:00:00Z", "2026-12-31T00:00:00Z"),
            ("0 0 29 2 *", "2024-02-29T00:00:00Z", "2028-02-29T00:00:00Z"),
        ] {
            let schedule = Schedule::parse(line).unwrap();
            assert_eq!(schedule.last(now), Some(at(last)), "{line}");
            assert_eq!(schedule.next(now), Some(at(next)), "{line}");
        }
    }

    #[test]
    fn invalid_and_impossible_schedules_are_detected() {
        for line in ["", "0 3 * *", "0 25 * * *", "0 0 3 * * *", "0 9-3 * * *"] {
            assert!(Schedule::parse(line).is_err(), "{line}");
        }
        let never = Schedule::parse("0 0 30 2 *").unwrap();
        assert_eq!(never.next(at("2026-12-21T03:00:00Z")), None);
    }
}
