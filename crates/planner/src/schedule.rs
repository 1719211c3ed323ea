//! The times of a cron line in UTC.

use chrono::{DateTime, Utc};
use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use jiff::Timestamp;

/// A cron line that was understood.
#[derive(Debug)]
pub struct Schedule(Cron);

impl Schedule {
    /// Reads five fields. The error says what is wrong with them.
    pub fn parse(line: &str) -> Result<Self, String> {
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .year(Year::Disallowed)
            .build();
        let cron = parser.parse(line).map_err(|error| error.to_string())?;
        Ok(Self(cron))
    }

    /// The last time that has come.
    pub fn last(&self, now: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_previous_occurrence(&convert(now)?, true);
        back(found.ok()?)
    }

    /// The first time that is still to come. `None`: there is none, as for the 30th of February.
    pub fn next(&self, now: Timestamp) -> Option<Timestamp> {
        let found = self.0.find_next_occurrence(&convert(now)?, false);
        back(found.ok()?)
    }
}

fn convert(time: Timestamp) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(time.as_second(), 0)
}

#[allow(
    clippy::needless_pass_by_value,
    reason = "a time is as small as a reference to it"
)]
fn back(time: DateTime<Utc>) -> Option<Timestamp> {
    Timestamp::from_second(time.timestamp()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn times_are_found_in_utc_on_both_sides() {
        let now = at("2026-12-21T03:00:00.5Z");
        for (line, last, next) in [
            ("0 3 * * *", "2026-12-21T03:00:00Z", "2026-12-22T03:00:00Z"),
            (
                "*/15 * * * *",
                "2026-12-21T03:00:00Z",
                "2026-12-21T03:15:00Z",
            ),
            // The 21st of December 2026 is a Monday.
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
    fn a_line_that_is_wrong_or_never_comes_is_known() {
        for line in ["", "0 3 * *", "0 25 * * *", "0 0 3 * * *", "0 9-3 * * *"] {
            assert!(Schedule::parse(line).is_err(), "{line}");
        }
        let never = Schedule::parse("0 0 30 2 *").unwrap();
        assert_eq!(never.next(at("2026-12-21T03:00:00Z")), None);
    }
}
