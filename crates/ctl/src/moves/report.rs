//! Shows and saves a plan, and reports the result of executing it.

use std::fs;

use anyhow::Context as _;
use dmq_api::rest::planning::{BrokerChange, Goal, Plan};
use dmq_api::rest::plans::PlannedMove;
use dmq_api::rest::sizes::ByteSize;
use serde::Serialize;

use super::PlanFlags;
use super::file::{self, Assignment};
use super::replicas::{added, key};
use super::source::Source;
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
    /// Includes the moves of an earlier run that this one waited for. Omitted in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    completed_moves: Option<usize>,
}

/// Writes the files that the flags ask for.
pub(super) fn save(plan: &Plan, flags: &PlanFlags) -> anyhow::Result<()> {
    let render = |replicas: fn(&PlannedMove) -> Vec<u32>| {
        file::render(plan.moves.iter().map(|it| Assignment {
            key: key(&it.step),
            replicas: replicas(&it.step),
        }))
    };
    if let Some(path) = &flags.save_rollback {
        // A resumed run plans only the remaining moves, so its rollback would be incomplete.
        if path.exists() {
            print_stderr(&format!(
                "warning: {} exists already, so the rollback plan was not written.",
                path.display()
            ));
        } else {
            fs::write(path, render(|step| step.from.clone()))
                .with_context(|| format!("failed to write {}", path.display()))?;
        }
    }
    if let Some(path) = &flags.save_plan {
        fs::write(path, render(|step| step.to.clone()))
            .with_context(|| format!("failed to write {}", path.display()))?;
    }
    Ok(())
}

/// Prints the warnings other than the checks, and says if the plan could not see sizes.
pub(super) fn warn(plan: &Plan, source: &Source) {
    for warning in plan.warnings.iter().filter(|it| !plan.checks.contains(it)) {
        print_stderr(&format!("warning: {warning}"));
    }
    if let Some(reason) = plan
        .unknown_reason
        .as_ref()
        .filter(|_| !source.only_reorders())
        .filter(|reason| !plan.checks.iter().any(|it| it.contains(reason.as_str())))
    {
        print_stderr(&sizes_unknown(reason));
    }
}

pub(super) fn dry_run(plan: &Plan, format: Format) -> anyhow::Result<()> {
    print(plan, None, format, || {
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

pub(super) fn finished(
    plan: &Plan,
    completed: usize,
    source: &Source,
    format: Format,
) -> anyhow::Result<()> {
    let outcome = match (source.is(Goal::Demote), source.is_partial()) {
        (true, false) => "demoted",
        (true, true) => "leads no partition of the selected topics",
        (false, false) => "drained",
        (false, true) => "has no replica of the selected topics, and stays cordoned",
    };
    if source.is(Goal::Demote) {
        print_stderr(
            "To undo this, run `brokers uncordon` for each broker, and then `rebalance \
             --leaders-only`.",
        );
    }
    print(plan, Some(completed), format, || {
        line(&format!("{} reassigned", counted(completed, "partition")))?;
        (source.brokers().iter()).try_for_each(|id| line(&format!("broker {id} {outcome}")))
    })
}

fn print(
    plan: &Plan,
    completed_moves: Option<usize>,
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
    };
    format.one(&report, "", human)
}

fn replicas_to_copy(plan: &Plan) -> usize {
    plan.moves.iter().flat_map(|it| added(&it.step)).count()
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
    let changes =
        |it: &BrokerChange| it.load.before != it.load.after || it.bytes_before != it.bytes_after;
    let shown = plan.brokers.iter().filter(|it| shows_all || changes(it));
    let has_sizes = plan.sizes_age_ms.is_some();
    let rows = shown.map(|broker| {
        let load = &broker.load;
        let mut cells = vec![
            load.id.to_string(),
            or_dash(load.rack.as_ref()),
            format!("{} -> {}", load.before.replicas, load.after.replicas),
            format!("{} -> {}", load.before.leaders, load.after.leaders),
        ];
        if has_sizes {
            let [before, after] = [broker.bytes_before, broker.bytes_after].map(bytes_cell);
            let disk = broker.disk_percent_after.map(|it| format!("{it}%"));
            cells.extend([format!("{before} -> {after}"), or_dash(disk)]);
        }
        cells
    });
    let sizes = if has_sizes { "SIZE DISK-AFTER" } else { "" };
    Table::new(&format!("BROKER RACK REPLICAS LEADERS {sizes}"), "", rows)
}

fn moves(plan: &Plan) -> Table {
    let has_sizes = plan.sizes_age_ms.is_some();
    let rows = plan.moves.iter().map(|planned| {
        let step = &planned.step;
        let mut cells = vec![
            step.topic_name.clone(),
            step.partition_id.to_string(),
            joined(&step.from),
            joined(&step.to),
        ];
        cells.extend(has_sizes.then(|| bytes_cell(planned.bytes)));
        cells
    });
    let sizes = if has_sizes { "TO-COPY" } else { "" };
    Table::new(&format!("TOPIC PARTITION FROM TO {sizes}"), "", rows).named_by(2)
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::planning::Move;
    use dmq_api::rest::plans::{Load, PlannedLoad};

    use super::*;
    use crate::moves::tests::step;

    /// Returns a plan that gives broker 7 a replica.
    fn plan_of(ids: std::ops::Range<u32>) -> Plan {
        let broker = |id: u32| PlannedLoad {
            id,
            rack: None,
            before: Load::default(),
            after: Load {
                replicas: u64::from(id == 7),
                leaders: 0,
            },
        };
        let mut plan = Plan::default();
        plan.brokers = ids.map(|id| broker(id).into()).collect();
        plan.moves = vec![Move::new(step(1, 0, &[1], &[7]), None)];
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
        broker.disk_percent_after = Some(12);
        (plan.moves[0].bytes, plan.bytes, plan.sizes_age_ms) = (bytes, bytes, Some(4000));
        assert_eq!(
            text(&plan),
            "TOPIC PARTITION FROM TO TO-COPY t1 0 1 7 115MB BROKER RACK REPLICAS LEADERS SIZE \
             DISK-AFTER 7 - 0 -> 1 0 -> 0 0B -> 115MB 12% 1 partition to reassign, 1 replica to \
             copy (115 MB, measured 4s ago)."
        );
    }
}
