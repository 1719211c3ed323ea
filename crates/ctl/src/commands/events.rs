//! The `events` subcommand, and the recent events at the end of a description.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Context as _, bail};
use dmq_api::rest::history::{ClusterEvent, HistoryPage};
use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::time::sleep;

use crate::connect::Connection;
use crate::hints::{explain, has_code};
use crate::output::{Format, counted, line, print_stderr, suppress_notice, time, write, yaml};
use crate::table::Table;
use crate::units;

const PAGE_MAX: usize = 1_000;
/// How many events a description ends with.
const RECENT: usize = 10;
const FOLLOW_INTERVAL: Duration = Duration::from_millis(500);

#[derive(clap::Args)]
pub(crate) struct Command {
    /// Only events since this time, such as 2h for two hours ago, 2027-01-03 or 2027-01-03T22:00.
    /// A time without an offset is in UTC. Unix time in seconds or milliseconds works too.
    #[arg(long, value_name = "TIME", value_parser = moment)]
    since: Option<Timestamp>,
    /// Only events before this time.
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "follow")]
    until: Option<Timestamp>,
    /// Only events about this topic, even if it was deleted.
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Only events about this broker.
    #[arg(long, value_name = "ID", conflicts_with = "topic")]
    broker: Option<u32>,
    /// Only events about this job or its moves.
    #[arg(long, value_name = "ID")]
    job: Option<u64>,
    /// Only events of these kinds, such as `CONFIG_CHANGED,TOPIC_DELETED`.
    #[arg(long, value_delimiter = ',')]
    kind: Vec<String>,
    /// Only events of this account or Kafka principal, such as User:alice, or of the controller.
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Show at most this many of the latest events. With 0, show all.
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    limit: usize,
    /// Keep printing new events. With `--output json`, each is one line.
    #[arg(long, short)]
    follow: bool,
}

impl Command {
    pub(crate) async fn run(self, connection: Connection, format: Format) -> anyhow::Result<()> {
        if matches!((self.since, self.until), (Some(since), Some(until)) if since >= until) {
            bail!("--since must be earlier than --until");
        }
        let filter = self.filter();
        let limit = Some(self.limit).filter(|limit| *limit > 0);
        let page = match latest(&connection, &filter, limit.unwrap_or(usize::MAX)).await {
            Err(error) if has_code(&error, "NOT_FOUND") => {
                bail!("the quorum has no event history; upgrade its nodes to 0.5.0 or later")
            }
            page => page.context("failed to read the events")?,
        };
        let Some(start) = page.starts_at_ms else {
            bail!("the event history needs feature level 9; see `features get`");
        };
        if matches!(format, Format::Table | Format::Wide) {
            self.explain_reach(&page, start);
        }
        if self.follow {
            return Box::pin(follow(connection, &filter, page.events, format)).await;
        }
        // A terminal must not cut the messages short.
        let format = if format == Format::Table {
            Format::Wide
        } else {
            format
        };
        format.list(&page, &table(&page.events), "events")
    }

    /// Only an admin gets the events of SCRAM credentials.
    pub(crate) fn asks_for_credentials(&self) -> bool {
        let mut kinds = self.kind.iter();
        kinds.any(|kind| kind.to_ascii_uppercase().contains("CREDENTIAL"))
    }

    /// Returns the query parameters, each with a leading `&`.
    fn filter(&self) -> String {
        let milliseconds = |time: Timestamp| time.as_millisecond().to_string();
        let kinds = (!self.kind.is_empty()).then(|| self.kind.join(","));
        let parameters = [
            ("sinceMs", self.since.map(milliseconds)),
            ("untilMs", self.until.map(milliseconds)),
            ("topic", self.topic.clone()),
            ("broker", self.broker.map(|id| id.to_string())),
            ("job", self.job.map(|id| id.to_string())),
            ("kind", kinds),
            ("actor", self.actor.clone()),
        ];
        let mut filter = String::new();
        for (name, value) in parameters {
            if let Some(value) = value {
                let value = utf8_percent_encode(&value, NON_ALPHANUMERIC);
                // Writing to a `String` cannot fail.
                let _ = write!(filter, "&{name}={value}");
            }
        }
        filter
    }

    /// Reports what may be missing from the requested time.
    fn explain_reach(&self, page: &HistoryPage, start: i64) {
        let since = self.since.map_or(i64::MIN, Timestamp::as_millisecond);
        let shown_since = match page.events.first() {
            Some(first) if page.has_more => {
                let shown = counted(page.events.len(), "event");
                print_stderr(&format!("Showing the latest {shown}; see --limit."));
                first.time_ms
            }
            _ => since,
        };
        if shown_since < start {
            print_stderr(&format!("The history starts at {}.", time(start)));
        }
        for kind in &page.truncated {
            if shown_since <= kind.starts_at_ms {
                let dropped = counted(kind.dropped, &format!("{} event", kind.kind));
                let until = time(kind.starts_at_ms);
                print_stderr(&format!("It has dropped {dropped} from before {until}."));
            }
        }
    }
}

/// Ends a description with the latest events that match `filter`, such as `broker=1`. They are only
/// an addition, so a node that fails to return them does not fail the command.
pub(crate) async fn print_recent(
    connection: &Connection,
    filter: &str,
    format: Format,
) -> anyhow::Result<()> {
    if !matches!(format, Format::Table | Format::Wide) {
        return Ok(());
    }
    match latest(connection, &format!("&{filter}"), RECENT).await {
        Ok(page) if page.events.is_empty() => Ok(()),
        Ok(page) => {
            line("")?;
            line("Recent events:")?;
            format.table(&table(&page.events))
        }
        Err(error) => {
            if !has_code(&error, "NOT_FOUND") {
                print_stderr(&format!("Failed to read the events: {}", explain(&error)));
            }
            Ok(())
        }
    }
}

/// Reads the latest events, page by page.
async fn latest(
    connection: &Connection,
    filter: &str,
    limit: usize,
) -> anyhow::Result<HistoryPage> {
    let path = |count: usize| format!("/events?limit={}{filter}", count.min(PAGE_MAX));
    let mut all: HistoryPage = Box::pin(connection.read(&path(limit))).await?;
    while all.has_more
        && all.events.len() < limit
        && let Some(first) = all.events.first()
    {
        let path = format!("{}&before={}", path(limit - all.events.len()), first.id);
        let mut earlier: HistoryPage = Box::pin(connection.read(&path)).await?;
        earlier.events.append(&mut all.events);
        all = earlier;
    }
    Ok(all)
}

/// Prints `events` and all later ones, until the user interrupts the process.
async fn follow(
    mut connection: Connection,
    filter: &str,
    mut events: Vec<ClusterEvent>,
    format: Format,
) -> anyhow::Result<()> {
    suppress_notice();
    let mut after = "0-0".to_owned();
    let mut is_failing = false;
    loop {
        for event in events.drain(..) {
            print(&event, format)?;
            after = event.id;
        }
        let path = format!("/events?limit={PAGE_MAX}&after={after}{filter}");
        match Box::pin(connection.read::<HistoryPage>(&path)).await {
            Ok(page) => {
                events = page.events;
                if std::mem::take(&mut is_failing) {
                    print_stderr("Resumed.");
                }
            }
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    print_stderr(&format!("Retrying: {}", explain(&error)));
                }
                connection = connection.reopen().await;
            }
        }
        if events.is_empty() {
            sleep(FOLLOW_INTERVAL).await;
        }
    }
}

/// The columns have fixed widths, because later events are not known yet.
fn print(event: &ClusterEvent, format: Format) -> anyhow::Result<()> {
    match format {
        Format::Json => write(&(serde_json::to_string(event)? + "\n")),
        Format::Yaml => write(&format!("---\n{}", yaml(&serde_json::to_value(event)?)?)),
        Format::Name => line(&event.id),
        Format::Table | Format::Wide => {
            let [id, time, kind, actor, text] = cells(event);
            line(&format!("{id:8}  {time}  {kind:22}  {actor:14}  {text}"))
        }
    }
}

fn table(events: &[ClusterEvent]) -> Table {
    let rows = events.iter().map(|event| cells(event).into());
    Table::new("ID TIME KIND ACTOR MESSAGE", "", rows)
}

fn cells(event: &ClusterEvent) -> [String; 5] {
    let is_about_job = event.subject.starts_with("jobs/");
    let job = event.job_id.filter(|_| !is_about_job);
    let job = job.map(|id| format!(", in job {id}")).unwrap_or_default();
    let evidence = event.evidence.as_ref().map(|text| format!(": {text}"));
    [
        event.id.clone(),
        time(event.time_ms),
        event.kind.clone(),
        event.actor.clone(),
        format!("{}{job}{}", event.message, evidence.unwrap_or_default()),
    ]
}

/// Parses a time, or how long ago it was.
fn moment(text: &str) -> Result<Timestamp, &'static str> {
    let text = text.trim();
    // No one means 30 years ago, and seconds reach 12 digits only in the year 5138.
    let since_epoch = || match text.parse().ok()? {
        milliseconds @ 100_000_000_000.. => Timestamp::from_millisecond(milliseconds).ok(),
        seconds @ 1_000_000_000.. => Timestamp::from_second(seconds).ok(),
        _ => None,
    };
    let in_utc = || {
        let time: civil::DateTime = text.parse().ok()?;
        TimeZone::UTC.to_timestamp(time).ok()
    };
    let ago = || {
        Timestamp::now()
            .checked_sub(units::duration(text).ok()?)
            .ok()
    };
    let expected = "expected a duration such as 2h, or a time such as 2027-01-03T22:00";
    text.parse()
        .ok()
        .or_else(since_epoch)
        .or_else(in_utc)
        .or_else(ago)
        .ok_or(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_may_be_absolute_or_relative() {
        let expected: Timestamp = "2027-01-03T00:00:00Z".parse().unwrap();
        for text in [
            "2027-01-03",
            " 2027-01-03 00:00 ",
            "2027-01-03t00:00:00z",
            "2027-01-03T01:00+01:00",
            "1798934400",
            "1798934400000",
        ] {
            assert_eq!(moment(text), Ok(expected), "{text}");
        }
        let earliest = Timestamp::now() - Duration::from_hours(2);
        let parsed = moment("2h").unwrap();
        assert!((earliest..=Timestamp::now() - Duration::from_hours(2)).contains(&parsed));
        for text in ["", "yesterday", "2027-13-01", "-2h"] {
            assert!(moment(text).is_err(), "{text}");
        }
    }
}
