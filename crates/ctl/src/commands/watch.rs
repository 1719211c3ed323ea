//! The `watch` subcommand: follows the change stream and prints what changed.

mod mirror;

use std::time::Duration;

use anyhow::ensure;
use dmq_api::client::ChangePosition;
use dmq_api::rest::controller::ControllerResponse;
use dmq_api::status::Code;
use jiff::Timestamp;
use serde_json::json;
use tokio::time::sleep;

use self::mirror::{Change, Mirror};
use crate::connect::Connection;
use crate::hints::{explain, has_code};
use crate::output::{Format, StdoutClosed, line, print_stderr, time, write, yaml};

/// Interval between checks of the controller, and between attempts to resume.
const INTERVAL: Duration = Duration::from_millis(500);
const CONTROLLER: &str = "controller";
const NO_CONTROLLER: &str = "none";

/// The topics and brokers that have been reported, and the position to resume from.
struct Follower {
    format: Format,
    mirror: Mirror,
    position: ChangePosition,
    /// Whether a node has reported that the changes after `position` are gone.
    is_compacted: bool,
    /// Whether a failure has been reported and no event has arrived since.
    is_lost: bool,
}

/// Prints changes until the user interrupts the process.
pub(crate) async fn run(mut connection: Connection, format: Format) -> anyhow::Result<()> {
    let mut controller = read_controller(&connection).await?;
    // A local read lets the command start while the quorum has no majority.
    let (mirror, position) = read_snapshot(&connection, "local").await?;
    print(format, &Change::new(CONTROLLER, "present", &controller))?;
    let mut follower = Follower {
        format,
        mirror,
        position,
        is_compacted: false,
        is_lost: false,
    };
    loop {
        let ended = Box::pin(follower.follow(&connection, &mut controller)).await;
        if let Err(error) = ended {
            follower.report_failure(&connection.url, error)?;
            sleep(INTERVAL).await;
        }
        connection = connection.reopen().await;
    }
}

impl Follower {
    /// Follows one node until it fails or has no controller. A partitioned node still responds but
    /// sees no changes, so another node may be more up to date.
    async fn follow(
        &mut self,
        connection: &Connection,
        controller: &mut String,
    ) -> anyhow::Result<()> {
        let format = self.format;
        check_controller(connection, controller, format).await?;
        if self.position.incarnation != connection.first.incarnation {
            let cause = "the quorum has a new incarnation";
            self.resynchronise(connection, cause).await?;
        } else if self.is_compacted {
            let cause = "the node no longer has the changes since the last event";
            self.resynchronise(connection, cause).await?;
        }
        tokio::select! {
            result = self.stream(connection) => result,
            result = while_led(connection, controller, format) => result,
        }
    }

    async fn stream(&mut self, connection: &Connection) -> anyhow::Result<()> {
        let Connection { client, url, .. } = connection;
        let mut stream = client.changes_of(url, self.position.clone()).await?;
        while let Some(event) = stream.next().await? {
            if std::mem::take(&mut self.is_lost) {
                let index = self.position.index;
                print_stderr(&format!("Resumed at {url}, after index {index}."));
            }
            for change in self.mirror.apply(event.changes) {
                print(self.format, &change)?;
            }
            self.position.index = event.index;
        }
        anyhow::bail!("the node closed the change stream")
    }

    /// Replaces the mirror with a new snapshot, and prints the differences.
    async fn resynchronise(&mut self, connection: &Connection, cause: &str) -> anyhow::Result<()> {
        // A lagging node's own state could be older than the changes that have been printed.
        let (mirror, position) = read_snapshot(connection, "linearizable").await?;
        print_stderr(&format!(
            "Resynchronised at index {}, because {cause}. Showing the differences; changes that \
             were reverted in the meantime are missing.",
            position.index
        ));
        for change in mirror.changes_since(&self.mirror) {
            print(self.format, &change)?;
        }
        (self.mirror, self.position) = (mirror, position);
        (self.is_compacted, self.is_lost) = (false, false);
        Ok(())
    }

    /// Reports the first of a series of failures. Returns the error if stdout is unusable.
    fn report_failure(&mut self, url: &str, error: anyhow::Error) -> anyhow::Result<()> {
        if error.is::<StdoutClosed>() || error.is::<std::io::Error>() {
            return Err(error);
        }
        if has_code(&error, Code::Compacted.as_str()) {
            self.is_compacted = true;
        } else if !std::mem::replace(&mut self.is_lost, true) {
            let why = explain(&error);
            let why = why.lines().next().unwrap_or_default();
            print_stderr(&format!("{url}: {why}; trying all members"));
        }
        Ok(())
    }
}

async fn read_snapshot(
    connection: &Connection,
    consistency: &str,
) -> anyhow::Result<(Mirror, ChangePosition)> {
    let Connection { client, url, .. } = connection;
    let query = format!("kinds=topics,partitions,brokers&consistency={consistency}");
    let mut mirror = Mirror::default();
    let snapshot = client
        .scan_state_of(url, &query, |row| mirror.load(row))
        .await?;
    ensure_watched(connection, &snapshot.cluster_id, &snapshot.incarnation)?;
    Ok((mirror, ChangePosition::of(&snapshot)))
}

/// Reports changes of the controller until the node has none. Elections are not part of the change
/// stream, so this polls.
async fn while_led(
    connection: &Connection,
    controller: &mut String,
    format: Format,
) -> anyhow::Result<()> {
    loop {
        sleep(INTERVAL).await;
        check_controller(connection, controller, format).await?;
        if controller.as_str() == NO_CONTROLLER {
            return Ok(());
        }
    }
}

async fn check_controller(
    connection: &Connection,
    shown: &mut String,
    format: Format,
) -> anyhow::Result<()> {
    let now = read_controller(connection).await?;
    if now != *shown {
        print(format, &Change::new(CONTROLLER, "changed", &now))?;
        *shown = now;
    }
    Ok(())
}

async fn read_controller(connection: &Connection) -> anyhow::Result<String> {
    let Connection { client, url, .. } = connection;
    let node: ControllerResponse = client.ask(url, "/controller").await?.body;
    ensure_watched(connection, &node.cluster_id, &node.incarnation)?;
    Ok(node.leader_id.map_or_else(
        || NO_CONTROLLER.to_owned(),
        |id| format!("node {id} in term {}", node.term),
    ))
}

/// Fails if the node has restarted as part of another quorum.
fn ensure_watched(connection: &Connection, cluster: &str, incarnation: &str) -> anyhow::Result<()> {
    ensure!(
        connection.first.cluster_id == cluster && connection.first.incarnation == incarnation,
        "the node now belongs to cluster {cluster}, incarnation {incarnation}"
    );
    Ok(())
}

fn print(format: Format, change: &Change) -> anyhow::Result<()> {
    let Change {
        object,
        kind,
        state,
    } = change;
    let time = time(Timestamp::now().as_millisecond());
    let event = json!({"time": time, "object": object, "change": kind, "state": state});
    match format {
        Format::Json => write(&format!("{event}\n")),
        Format::Yaml => write(&format!("---\n{}", yaml(&event)?)),
        Format::Name => line(object),
        Format::Table | Format::Wide => {
            line(format!("{time}  {kind:7}  {object}  {state}").trim_end())
        }
    }
}
