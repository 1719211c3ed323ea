//! `events --follow` polls the history, and reports the events that it has missed.

use std::time::Duration;

use dmq_api::rest::history::{ClusterEvent, HistoryPage};
use jiff::Timestamp;
use tokio::time::sleep;

use super::{cells, describe_gap, page_after};
use crate::connect::Connection;
use crate::hints::{explain, has_code};
use crate::output::{Format, line, print_stderr, suppress_notice, write, yaml};

const INTERVAL: Duration = Duration::from_millis(500);
/// Allows for the nodes loading a changed accounts file at different times.
const DENIALS_MAX: u32 = 20;
const DENIAL_CODES: [&str; 3] = ["UNAUTHENTICATED", "FORBIDDEN", "TOO_MANY_WRONG_TOKENS"];

/// Prints `page`, which comes after the event `after`, and all later events. It ends when the user
/// interrupts the process, or its token stays rejected.
pub(super) async fn run(
    mut connection: Connection,
    filter: &str,
    after: &str,
    mut page: HistoryPage,
    format: Format,
) -> anyhow::Result<()> {
    suppress_notice();
    let mut position = after.to_owned();
    loop {
        if page.missed > 0 {
            print_gap(page.missed, id_of(&position), format)?;
        }
        for event in &page.events {
            print(event, format)?;
        }
        if let Some(end) = &page.cursor {
            position.clone_from(end);
        }
        if page.events.is_empty() {
            sleep(INTERVAL).await;
        }
        (connection, page) = Box::pin(next_page(connection, filter, &position)).await?;
    }
}

async fn next_page(
    mut connection: Connection,
    filter: &str,
    position: &str,
) -> anyhow::Result<(Connection, HistoryPage)> {
    let (mut is_failing, mut denials) = (false, 0);
    loop {
        let error = match page_after(&connection, filter, position).await {
            Ok(page) => {
                if is_failing {
                    print_stderr("Resumed.");
                }
                return Ok((connection, page));
            }
            Err(error) => error,
        };
        denials += u32::from(DENIAL_CODES.iter().any(|code| has_code(&error, code)));
        if denials == DENIALS_MAX {
            let id = id_of(position);
            return Err(error.context(format!("stopped following; resume with --after {id}")));
        }
        if !std::mem::replace(&mut is_failing, true) {
            print_stderr(&format!("Retrying: {}", explain(&error)));
        }
        connection = connection.reopen().await;
        sleep(INTERVAL).await;
    }
}

/// Returns the event ID with which a cursor starts.
fn id_of(position: &str) -> &str {
    position.split_once('.').map_or(position, |(id, _)| id)
}

/// A gap has the shape of an event, so that it is saved with the rest and breaks no parser.
fn print_gap(missed: u64, after: &str, format: Format) -> anyhow::Result<()> {
    let mut gap = ClusterEvent::default();
    after.clone_into(&mut gap.id);
    let index = after.split_once('-').and_then(|it| it.0.parse().ok());
    gap.index = index.unwrap_or_default();
    gap.time_ms = Timestamp::now().as_millisecond();
    gap.kind = "EVENTS_MISSED".into();
    gap.subject = "cluster".into();
    gap.actor = "dmqctl".into();
    gap.message = describe_gap(missed, after);
    if !matches!(format, Format::Table | Format::Wide) {
        print_stderr(&format!("warning: {}", gap.message));
    }
    match format {
        Format::Name => Ok(()),
        _ => print(&gap, format),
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
