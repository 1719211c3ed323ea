//! Shows and saves a plan, and reports the result of executing it.

use std::fs;

use anyhow::Context as _;
use dmq_api::rest::plans::{PlanResponse, PlannedMove};
use serde::Serialize;

use super::Flags;
use super::file::{self, Assignment};
use super::replicas::{added, key};
use crate::output::{Format, counted, joined, line, or_dash, print_stderr, write};
use crate::table::Table;

/// With more brokers than this, the table omits those whose load does not change.
const BROKERS_SHOWN_MAX: usize = 20;

/// The JSON and YAML output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    #[serde(flatten)]
    plan: &'a PlanResponse,
    replicas_to_copy: usize,
    /// Includes the moves of an earlier run that this one waited for. Omitted in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    completed_moves: Option<usize>,
}

/// Writes the files that the flags ask for.
pub(super) fn save(plan: &PlanResponse, flags: &Flags) -> anyhow::Result<()> {
    let render = |replicas: fn(&PlannedMove) -> Vec<u32>| {
        file::render(plan.moves.iter().map(|step| Assignment {
            key: key(step),
            replicas: replicas(step),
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

pub(super) fn dry_run(plan: &PlanResponse, format: Format) -> anyhow::Result<()> {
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
pub(super) fn announce(plan: &PlanResponse) {
    if !plan.moves.is_empty() {
        print_stderr(&(loads(plan, false).render(false, None) + &summary(plan)));
    }
}

pub(super) fn finished(
    plan: &PlanResponse,
    completed: usize,
    drained: &[u32],
    format: Format,
) -> anyhow::Result<()> {
    print(plan, Some(completed), format, || {
        line(&format!("{} reassigned", counted(completed, "partition")))?;
        (drained.iter()).try_for_each(|id| line(&format!("broker {id} drained")))
    })
}

fn print(
    plan: &PlanResponse,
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

fn replicas_to_copy(plan: &PlanResponse) -> usize {
    plan.moves.iter().flat_map(added).count()
}

fn summary(plan: &PlanResponse) -> String {
    format!(
        "{} to reassign, {} to copy.",
        counted(plan.moves.len(), "partition"),
        counted(replicas_to_copy(plan), "replica")
    )
}

fn loads(plan: &PlanResponse, is_wide: bool) -> Table {
    let shows_all = is_wide || plan.brokers.len() <= BROKERS_SHOWN_MAX;
    let shown = (plan.brokers.iter()).filter(|it| shows_all || it.before != it.after);
    let rows = shown.map(|broker| {
        vec![
            broker.id.to_string(),
            or_dash(broker.rack.as_ref()),
            format!("{} -> {}", broker.before.replicas, broker.after.replicas),
            format!("{} -> {}", broker.before.leaders, broker.after.leaders),
        ]
    });
    Table::new("BROKER RACK REPLICAS LEADERS", "", rows)
}

fn moves(plan: &PlanResponse) -> Table {
    let rows = plan.moves.iter().map(|step| {
        vec![
            step.topic_name.clone(),
            step.partition_id.to_string(),
            joined(&step.from),
            joined(&step.to),
        ]
    });
    Table::new("TOPIC PARTITION FROM TO", "", rows).named_by(2)
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::plans::{Load, PlannedLoad};

    use super::*;

    #[test]
    fn load_table_of_a_large_cluster_omits_unchanged_brokers_unless_wide() {
        let broker = |id: u32| PlannedLoad {
            id,
            rack: None,
            before: Load::default(),
            after: Load {
                replicas: u64::from(id == 7),
                leaders: 0,
            },
        };
        for (count, is_wide, rows) in [(20, false, 20), (21, false, 1), (21, true, 21)] {
            let plan = PlanResponse {
                moves: Vec::new(),
                brokers: (0..count).map(broker).collect(),
                skipped: 0,
                warnings: Vec::new(),
            };
            let table = loads(&plan, is_wide).render(false, None);
            assert_eq!(table.lines().count(), rows + 1, "{table}");
        }
    }
}
