//! Shows and saves a plan, and reports the result of executing it.

use std::fs;

use anyhow::Context as _;
use dmq_api::rest::jobs::Job;
use dmq_api::rest::plans::{BrokerChange, Goal, Plan};
use dmq_api::rest::sizes::ByteSize;
use serde::Serialize;

use super::replicas::without;
use super::{PlanFlags, file};
use crate::output::{Format, counted, joined, line, or_dash, period, print_stderr, write};
use crate::sizes::{bytes_cell, sizes_unknown};
use crate::table::Table;

/// With more brokers than this, the table omits those whose load does not change.
const BROKERS_SHOWN_MAX: usize = 20;

/// The JSON and YAML output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    #[serde(flatten)]
    plan: &'a Plan,
    replicas_to_copy: usize,
    /// Includes the moves of an earlier run that this one waited for. Omitted unless it waited.
    #[serde(skip_serializing_if = "Option::is_none")]
    completed_moves: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    job_id: Option<u64>,
}

/// Writes the files that the flags ask for.
pub(super) fn save(plan: &Plan, flags: &PlanFlags) -> anyhow::Result<()> {
    if let Some(path) = &flags.save_rollback {
        // A resumed run plans only the remaining moves, so its rollback would be incomplete.
        if path.exists() {
            print_stderr(&format!(
                "warning: {} exists already, so the rollback plan was not written.",
                path.display()
            ));
        } else {
            fs::write(path, file::render(file::assignments(plan, |it| &it.from)))
                .with_context(|| format!("failed to write {}", path.display()))?;
        }
    }
    if let Some(path) = &flags.save_plan {
        fs::write(path, file::render(file::assignments(plan, |it| &it.to)))
            .with_context(|| format!("failed to write {}", path.display()))?;
    }
    Ok(())
}

/// Prints the notes and the warnings other than checks, and says if the plan could not see sizes.
pub(super) fn warn(plan: &Plan, goal: Goal) {
    for warning in plan.warnings.iter().filter(|it| !plan.checks.contains(it)) {
        print_stderr(&format!("warning: {warning}"));
    }
    if let Some(reason) = plan
        .unknown_reason
        .as_ref()
        .filter(|_| !matches!(goal, Goal::Demote | Goal::RebalanceLeaders))
        .filter(|reason| !plan.checks.iter().any(|it| it.contains(reason.as_str())))
    {
        print_stderr(&sizes_unknown(reason));
    }
    print_stderr(&plan.notes.join("\n"));
}

pub(super) fn dry_run(plan: &Plan, format: Format) -> anyhow::Result<()> {
    print(plan, None, None, format, || {
        if format == Format::Wide && !plan.moves.is_empty() {
            format.table(&moves(plan))?;
            line("")?;
        }
        format.table(&loads(plan, format == Format::Wide))?;
        line(&format!("{} Nothing was changed.", summary(plan)))
    })
}

/// Shows the plan before it is executed. It goes to stderr, because a closed stdout would end the
/// command with exit code 0.
pub(super) fn announce(plan: &Plan) {
    if !plan.moves.is_empty() {
        print_stderr(&(loads(plan, false).render(false, None) + &summary(plan)));
    }
}

pub(super) fn detached(plan: &Plan, job: &Job, format: Format) -> anyhow::Result<()> {
    let id = job.id;
    if plan.skipped > 0 {
        print_stderr(&format!(
            "warning: {} cannot move. Unless that changes, job {id} will fail after its other moves.",
            counted(plan.skipped, "partition")
        ));
    }
    if format == Format::Name {
        return line(&id.to_string());
    }
    print(plan, Some(id), None, format, || {
        line(&format!(
            "job {id} submitted; follow it with `jobs wait {id}`"
        ))
    })
}

pub(super) fn finished(
    plan: &Plan,
    job: &Job,
    completed: u64,
    format: Format,
) -> anyhow::Result<()> {
    let spec = &job.plan;
    let is_partial = spec.topics.is_some() || spec.excluded_topics.is_some();
    let outcome = match (spec.goal == Goal::Demote, is_partial) {
        (true, false) => "demoted",
        (true, true) => "leads no partition of the selected topics",
        (false, false) => "drained",
        (false, true) => "has no replica of the selected topics, and stays cordoned",
    };
    if spec.goal == Goal::Demote {
        print_stderr(
            "To undo this, run `brokers uncordon` for each broker, and then `rebalance \
             --leaders-only`.",
        );
    }
    print(plan, Some(job.id), Some(completed), format, || {
        line(&format!("{} reassigned", counted(completed, "partition")))?;
        (spec.brokers.iter().flatten()).try_for_each(|id| line(&format!("broker {id} {outcome}")))
    })
}

fn print(
    plan: &Plan,
    job_id: Option<u64>,
    completed_moves: Option<u64>,
    format: Format,
    human: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    if format == Format::Name {
        return write(&moves(plan).names());
    }
    let report = Report {
        plan,
        replicas_to_copy: replicas_to_copy(plan),
        completed_moves,
        job_id,
    };
    format.one(&report, "", human)
}

fn replicas_to_copy(plan: &Plan) -> usize {
    let steps = plan.moves.iter();
    steps.map(|it| without(&it.to, &it.from).len()).sum()
}

fn summary(plan: &Plan) -> String {
    let size = plan
        .bytes
        .zip(plan.sizes_age_ms)
        .map(|(bytes, age)| format!(" ({}, measured {} ago)", ByteSize::new(bytes), period(age)));
    format!(
        "{} to reassign, {} to copy{}.",
        counted(plan.moves.len(), "partition"),
        counted(replicas_to_copy(plan), "replica"),
        size.unwrap_or_default()
    )
}

fn loads(plan: &Plan, is_wide: bool) -> Table {
    let shows_all = is_wide || plan.brokers.len() <= BROKERS_SHOWN_MAX;
    let changes = |broker: &BrokerChange| {
        broker.before != broker.after || broker.bytes_before != broker.bytes_after
    };
    let shown = plan.brokers.iter().filter(|it| shows_all || changes(it));
    let has_sizes = plan.sizes_age_ms.is_some();
    let rows = shown.map(|broker| {
        let mut cells = vec![
            broker.id.to_string(),
            or_dash(broker.rack.as_ref()),
            format!("{} -> {}", broker.before.replicas, broker.after.replicas),
            format!("{} -> {}", broker.before.leaders, broker.after.leaders),
        ];
        if has_sizes {
            let [before, after] = [broker.bytes_before, broker.bytes_after].map(bytes_cell);
            let disk = broker.fullest_directory_percent.map(|it| format!("{it}%"));
            cells.extend([format!("{before} -> {after}"), or_dash(disk)]);
            cells.push(or_dash(broker.fullest_directory.as_ref()));
        }
        cells
    });
    let sizes = if has_sizes {
        "SIZE DISK-AFTER DIRECTORY"
    } else {
        ""
    };
    Table::new(&format!("BROKER RACK REPLICAS LEADERS {sizes}"), "", rows)
}

fn moves(plan: &Plan) -> Table {
    let has_sizes = plan.sizes_age_ms.is_some();
    let rows = plan.moves.iter().map(|step| {
        let mut cells = vec![
            step.topic_name.clone(),
            step.partition_id.to_string(),
            joined(&step.from),
            joined(&step.to),
        ];
        cells.extend(has_sizes.then(|| bytes_cell(step.bytes)));
        cells
    });
    let sizes = if has_sizes { "TO-COPY" } else { "" };
    Table::new(&format!("TOPIC PARTITION FROM TO {sizes}"), "", rows).named_by(2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::moves::tests::step;

    /// Returns a plan that gives broker 7 a replica.
    fn plan_of(ids: std::ops::Range<u32>) -> Plan {
        let broker = |id: u32| {
            let mut broker = BrokerChange::default();
            (broker.id, broker.after.replicas) = (id, u64::from(id == 7));
            broker
        };
        let mut plan = Plan::default();
        plan.brokers = ids.map(broker).collect();
        plan.moves = vec![step(1, 0, &[1], &[7])];
        plan
    }

    #[test]
    fn load_table_of_a_large_cluster_omits_unchanged_brokers_unless_wide() {
        for (count, is_wide, rows) in [(20, false, 20), (21, false, 1), (21, true, 21)] {
            let table = loads(&plan_of(0..count), is_wide).render(false, None);
            assert_eq!(table.lines().count(), rows + 1, "{table}");
        }
    }

    #[test]
    fn preview_shows_sizes_only_if_they_are_known() {
        let text = |plan: &Plan| {
            let tables = [moves(plan), loads(plan, false)].map(|it| it.render(false, None));
            let words = format!("{} {}", tables.concat(), summary(plan));
            words.split_whitespace().collect::<Vec<_>>().join(" ")
        };
        let mut plan = plan_of(7..8);
        assert_eq!(
            text(&plan),
            "TOPIC PARTITION FROM TO t1 0 1 7 BROKER RACK REPLICAS LEADERS 7 - 0 -> 1 0 -> 0 1 \
             partition to reassign, 1 replica to copy."
        );
        let (bytes, broker) = (Some(115_000_000), &mut plan.brokers[0]);
        (broker.bytes_before, broker.bytes_after) = (Some(0), bytes);
        (broker.disk_percent_after, broker.fullest_directory_percent) = (Some(6), Some(12));
        broker.fullest_directory = Some("/d2".to_owned());
        (plan.moves[0].bytes, plan.bytes, plan.sizes_age_ms) = (bytes, bytes, Some(4000));
        assert_eq!(
            text(&plan),
            "TOPIC PARTITION FROM TO TO-COPY t1 0 1 7 115MB BROKER RACK REPLICAS LEADERS SIZE \
             DISK-AFTER DIRECTORY 7 - 0 -> 1 0 -> 0 0B -> 115MB 12% /d2 1 partition to reassign, 1 \
             replica to copy (115 MB, measured 4s ago)."
        );
    }
}
