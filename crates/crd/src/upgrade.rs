//! How an upgrade goes on: approval, maintenance window, feature level.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::backup::cron_line;
use crate::rule::{Says, rule};

/// Whether a roll waits for an approval.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpdateType {
    /// All pods, one after the other.
    #[default]
    RollingUpdate,
    /// One pod, and the others after an approval.
    Supervised,
}

/// Whether the operator or the user raises the feature level after an upgrade.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FeatureLevelRaise {
    /// The operator, when every pod has the new release.
    #[default]
    Automatic,
    /// The user.
    Manual,
}

/// A time that comes again and again.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = rules)]
pub struct MaintenanceWindow {
    /// When it begins, in UTC, as a cron line of minute, hour, day of month, month and day of week: `0 3 * * SUN` is 3 o'clock each
    /// Sunday.
    #[schemars(length(min = 9, max = 100))]
    pub schedule: String,
    /// How long it lasts, in minutes; 1 to 10080, which is a week. A roll that has begun goes on after it.
    #[serde(default = "hour")]
    #[schemars(range(min = 1, max = 10_080))]
    pub duration_minutes: i32,
}

fn hour() -> i32 {
    60
}

fn rules(schema: &mut Schema) {
    rule(
        schema,
        "schedule",
        format!("self.schedule.matches('{}')", cron_line()),
        Says::Must(
            "be a cron line of minute, hour, day of month, month and day of week, such as 0 3 * * SUN",
        ),
    );
}
