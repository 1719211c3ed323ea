//! When the operator backs a quorum up by itself.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use super::Destination;
use crate::rule::{Says, rule};

/// Backups of this quorum: the operator makes a `DmqMetadataBackup` at each time of `schedule`. `destination` is also that of
/// backups that users make.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = rules)]
pub struct BackupSettings {
    /// When backups are due, in UTC, as a cron line of minute, hour, day of month, month and day of week: `0 3 * * *` is 3 o'clock
    /// each night. A time that was missed is made up once. Left out: the operator makes no backups by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 9, max = 100))]
    pub schedule: Option<String>,
    /// Where the files go. `schedule` needs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<Destination>,
    /// How many completed backups of the schedule are kept, 1 to 1000. The operator deletes older ones with their files. It never
    /// deletes a backup that a user made.
    #[schemars(range(min = 1, max = 1000))]
    pub retention: i32,
}

impl Default for BackupSettings {
    fn default() -> Self {
        Self {
            schedule: None,
            destination: None,
            retention: 7,
        }
    }
}

fn rules(schema: &mut Schema) {
    rule(
        schema,
        "schedule",
        format!(
            "!has(self.schedule) || self.schedule.matches('{}')",
            cron_line()
        ),
        Says::Must(
            "be a cron line of minute, hour, day of month, month and day of week, such as 0 3 * * *",
        ),
    );
    rule(
        schema,
        "destination",
        "!has(self.schedule) || has(self.destination)",
        Says::Required("destination is needed for schedule: name s3, gcs or azure"),
    );
}

/// The syntax of a cron line with its ranges. Whether such a day exists, as the 30th of February does not, the operator finds out.
pub(crate) fn cron_line() -> String {
    let months = "JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC";
    let fields = [
        "[0-5]?[0-9]",
        "([01]?[0-9]|2[0-3])",
        "(0?[1-9]|[12][0-9]|3[01])",
        &format!("(0?[1-9]|1[0-2]|{months})"),
        "([0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)",
    ];
    let fields = fields.map(|value| {
        let step = "(/[1-9][0-9]?)?";
        let part = format!("([*]{step}|{value}(-{value}{step})?)");
        format!("{part}(,{part})*")
    });
    format!("^{}$", fields.join(" +"))
}
