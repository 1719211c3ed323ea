//! `brokers quarantine` and `brokers release`, and what the listings show about sick brokers.

use anyhow::Context as _;
use dmq_api::rest::broker_health::{BrokerHealth, FindingKind};
use dmq_api::rest::quarantine::{BrokerQuarantine, QuarantineImpact};
use serde_json::json;

use crate::checks;
use crate::connect::Connection;
use crate::output::{Format, counted, key_values, line, or_dash, print_stderr, time};
use crate::table::Table;

#[derive(clap::Args)]
pub(crate) struct Command {
    /// Broker ID.
    id: u32,
    /// The reason, which `check` and the web UI show.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// List the partitions that would suffer, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    checks: checks::Flags,
}

impl Command {
    pub(super) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let (client, id, reason) = (&connection.client, self.id, self.reason.as_deref());
        let failed = || format!("failed to quarantine broker {id}");
        let preview = Box::pin(client.preview_quarantine(id, reason)).await;
        let preview = preview.with_context(failed)?.body;
        let warnings = warnings(&preview);
        if self.dry_run {
            let printed = format.one(&preview, id, || show(&preview, format));
            return self.checks.preview(&warnings).and(printed);
        }
        if matches!(format, Format::Table | Format::Wide) {
            // A closed pipe exits with code 0, so it must not prevent the quarantine.
            let _ = show(&preview, format);
        }
        self.checks.confirm(&warnings).await?;
        let done = Box::pin(client.quarantine_broker(id, reason)).await;
        format.one(&done.with_context(failed)?.body, id, || {
            line(&format!("broker {id} quarantined"))
        })
    }
}

pub(super) async fn release(
    connection: &Connection,
    id: u32,
    format: Format,
) -> anyhow::Result<()> {
    let released = connection.client.release_broker(id).await;
    released.with_context(|| format!("failed to release broker {id}"))?;
    format.one(&json!({"id": id, "quarantined": false}), id, || {
        line(&format!("broker {id} released"))
    })
}

fn show(impact: &QuarantineImpact, format: Format) -> anyhow::Result<()> {
    line(&format!("Leaders to move: {}", impact.moved_leaders))?;
    let effects = [
        (
            &impact.lagging_partitions,
            "recovers once its followers catch up",
        ),
        (&impact.kept_partitions, "still depends on the broker"),
        (&impact.under_min_isr_partitions, "below its minimum ISR"),
    ];
    let rows = effects.into_iter().flat_map(|(names, effect)| {
        names
            .iter()
            .map(move |name| vec![name.clone(), effect.to_owned()])
    });
    let table = Table::new("PARTITION EFFECT", "", rows);
    if table.is_empty() {
        return line("No partition would suffer.");
    }
    format.table(&table)
}

fn warnings(impact: &QuarantineImpact) -> Vec<String> {
    [
        (impact.kept_partitions.len(), "still depend on the broker"),
        (
            impact.under_min_isr_partitions.len(),
            "reject writes with acks=all",
        ),
    ]
    .into_iter()
    .filter(|(count, _)| *count > 0)
    .map(|(count, effect)| format!("{} would {effect}", counted(count, "partition")))
    .collect()
}

pub(super) fn describe(quarantine: &BrokerQuarantine) -> anyhow::Result<()> {
    let origin = if quarantine.is_automatic {
        "automatic"
    } else {
        "manual"
    };
    let reason = &quarantine.reason;
    key_values(&[
        ("Quarantine", origin.to_owned()),
        ("Reason", or_dash((!reason.is_empty()).then_some(reason))),
        ("Since", time(quarantine.since_ms)),
        ("Relapses", quarantine.strikes.to_string()),
    ])
}

/// Prints the verdict's findings about sick brokers, or only those about broker `id`.
pub(super) fn warn(health: &BrokerHealth, id: Option<u32>) {
    let kinds = [
        FindingKind::BrokerQuarantined,
        FindingKind::BrokerOnProbation,
        FindingKind::BrokerSuspected,
        FindingKind::BrokerSlow,
    ];
    let subject = id.map(|id| format!("broker/{id}"));
    for found in health.problems.iter().chain(&health.warnings) {
        if kinds.contains(&found.kind) && (subject.is_none() || subject == found.subject) {
            print_stderr(&format!("warning: {}", found.message));
        }
    }
}
