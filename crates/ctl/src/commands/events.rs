//! The `events` subcommand, and the recent events at the end of a description.

mod follow;

use std::fmt::Write as _;

use anyhow::{Context as _, bail};
use dmq_api::rest::history::{ClusterEvent, HistoryPage};
use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::connect::Connection;
use crate::hints::explain;
use crate::output::{Format, counted, line, print_stderr, time};
use crate::table::Table;
use crate::units;

const PAGE_MAX: usize = 1_000;
/// How many events a description ends with.
const RECENT: usize = 10;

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
    /// Show all events after the one with this ID, such as 812-0, instead of the latest ones.
    #[arg(long, value_name = "ID", conflicts_with = "limit")]
    after: Option<String>,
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
        let page = match &self.after {
            Some(id) => all_after(&connection, &filter, id.trim()).await,
            None => latest(&connection, &filter, limit.unwrap_or(usize::MAX)).await,
        };
        let page = page.context("failed to read the events")?;
        // The page itself has these facts.
        let is_whole = matches!(format, Format::Json | Format::Yaml) && !self.follow;
        if !is_whole && self.after.is_none() {
            self.explain_reach(&page);
        }
        let after = self.after.as_deref().map_or("0-0", str::trim);
        if self.follow {
            return Box::pin(follow::run(connection, &filter, after, page, format)).await;
        }
        if page.missed > 0 {
            print_stderr(&format!("warning: {}", describe_gap(page.missed, after)));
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
    fn explain_reach(&self, page: &HistoryPage) {
        let since = self.since.map_or(i64::MIN, Timestamp::as_millisecond);
        let shown_since = match page.events.first() {
            Some(first) if page.has_more => {
                let shown = counted(page.events.len(), "event");
                print_stderr(&format!("Showing the latest {shown}; see --limit."));
                first.time_ms
            }
            _ => since,
        };
        if let Some(start) = page.starts_at_ms
            && shown_since < start
        {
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
            print_stderr(&format!("Failed to read the events: {}", explain(&error)));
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
        earlier.cursor = all.cursor;
        all = earlier;
    }
    Ok(all)
}

/// Reads all events after an ID, page by page.
async fn all_after(connection: &Connection, filter: &str, id: &str) -> anyhow::Result<HistoryPage> {
    let mut all = page_after(connection, filter, id).await?;
    while all.has_more
        && let Some(position) = &all.cursor
    {
        let mut later = page_after(connection, filter, position).await?;
        all.events.append(&mut later.events);
        (later.events, later.missed) = (all.events, all.missed + later.missed);
        all = later;
    }
    Ok(all)
}

async fn page_after(
    connection: &Connection,
    filter: &str,
    position: &str,
) -> anyhow::Result<HistoryPage> {
    let position = utf8_percent_encode(position, NON_ALPHANUMERIC);
    let path = format!("/events?limit={PAGE_MAX}&after={position}{filter}");
    Box::pin(connection.read(&path)).await
}

fn describe_gap(missed: u64, after: &str) -> String {
    let events = counted(missed, "event");
    format!("the history dropped up to {events} after {after} before they were read")
}

fn table(events: &[ClusterEvent]) -> Table {
    let rows = events.iter().map(|event| cells(event).into());
    Table::new("ID TIME KIND ACTOR MESSAGE", "", rows)
}

fn cells(event: &ClusterEvent) -> [String; 5] {
    let is_about_job = event.subject.starts_with("jobs/");
    let job = event.job_id.filter(|_| !is_about_job);
    let job = job.map_or_default(|id| format!(", in job {id}"));
    let evidence = event.evidence.as_ref().map(|text| format!(": {text}"));
    let topic = event.topic.as_ref().map_or_default(|topic| {
        let configs = topic
            .configs
            .iter()
            .map(|(name, value)| format!(", {name}={value:?}"));
        format!(
            ", replication factor {}{}",
            topic.replication_factor,
            configs.collect::<String>()
        )
    });
    [
        event.id.clone(),
        time(event.time_ms),
        event.kind.clone(),
        event.actor.clone(),
        format!(
            "{}{job}{}{topic}",
            event.message,
            evidence.unwrap_or_default()
        ),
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
    use std::time::Duration;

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
