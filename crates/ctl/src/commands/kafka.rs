//! The `kafka` subcommand.

mod broker_copy;

use std::path::PathBuf;

use anyhow::{bail, ensure};
use clap::Subcommand;
use dmq_api::rest::kafka::{ConfirmRecoveryResponse, KafkaResponse};
use dmq_api::rest::quorum::QuorumResponse;

use crate::connect::Connection;
use crate::output::{Format, joined, key_values, line, print_stderr};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Show the Kafka features, the nodes' listeners and any held brokers.
    #[command(alias = "describe")]
    Status,
    /// Release the brokers that have seen changes lost in a restore or recovery. They then delete
    /// the data of every topic that the quorum does not have, and any partition can lose records.
    ConfirmRecovery {
        /// Confirm by giving the cluster ID. Without this flag, the command only explains what
        /// would happen.
        #[arg(long, value_name = "CLUSTER ID", allow_hyphen_values = true)]
        force_cluster_id: Option<String>,
        /// A held broker's metadata directory, or a copy of it. Partitions then keep the replicas
        /// that they have in it. Without --force-cluster-id, lists what confirming would cost.
        #[arg(long, value_name = "DIR")]
        broker_copy: Option<PathBuf>,
        #[command(flatten)]
        overrides: broker_copy::Overrides,
    },
}

const FOREIGN_ADVICE: &str = "Confirming does not release a broker that has followed a wiped quorum \
    or another restore of the same file; see \"Kafka brokers are held\" in the troubleshooting guide.";

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let quorum: QuorumResponse = connection.read("/quorum").await?;
        let status = status(connection, &quorum).await?;
        let Self::ConfirmRecovery {
            force_cluster_id,
            broker_copy,
            overrides,
        } = self
        else {
            return show(&status, format);
        };
        ensure!(status.enabled, "the cluster does not serve Kafka brokers");
        let mut response = ConfirmRecoveryResponse { confirmed: false };
        if status.recovery_unconfirmed {
            let cluster = &quorum.cluster_id;
            match (force_cluster_id, broker_copy) {
                (Some(given), copy) if given == *cluster => {
                    if let Some(copy) = copy {
                        Box::pin(broker_copy::adopt(connection, copy, &overrides)).await?;
                    }
                }
                (Some(given), _) => {
                    bail!("nothing was changed: this is cluster {cluster}, not {given}")
                }
                (None, None) if is_harmless(&status) => bail!(
                    "nothing was changed. Every broker follows this quorum, so confirming loses \
                     nothing; run this command again with --force-cluster-id={cluster}"
                ),
                (None, None) => bail!(consequences(&status, cluster, None)),
                (None, Some(copy)) => {
                    let losses =
                        Box::pin(broker_copy::preview(connection, copy, &overrides)).await?;
                    bail!(consequences(&status, cluster, Some(&losses)))
                }
            }
            response = connection.client.confirm_kafka_recovery().await?.body;
        } else if !status.held_brokers.is_empty() {
            print_stderr(&format!("Held brokers: {}", held(&status)));
            print_stderr(FOREIGN_ADVICE);
        }
        format.one(&response, response.confirmed, || {
            line(if response.confirmed {
                "recovery confirmed"
            } else {
                "there is no restore or recovery to confirm"
            })
        })
    }
}

/// Returns the controller's response if it is reachable, because only that lists the held brokers.
async fn status(connection: &Connection, quorum: &QuorumResponse) -> anyhow::Result<KafkaResponse> {
    let mut status: KafkaResponse = connection.read("/kafka").await?;
    if !status.is_controller
        && connection.controller_view(quorum).await.is_some()
        && let Some(theirs) = connection.ask(quorum.leader_url.as_ref(), "/kafka").await
    {
        status = theirs;
    }
    if status.enabled && !status.is_controller {
        print_stderr("The controller is not reachable from here, so the held brokers are unknown.");
    }
    Ok(status)
}

fn unchecked(status: &KafkaResponse) -> String {
    match &status.unchecked_brokers {
        None => "unknown".to_owned(),
        Some(brokers) if brokers.is_empty() => joined(brokers),
        Some(brokers) => format!(
            "{} (they have not fetched, and may have seen lost changes too)",
            joined(brokers)
        ),
    }
}

/// Whether confirming loses nothing. Only the controller lists the unchecked brokers.
fn is_harmless(status: &KafkaResponse) -> bool {
    status.held_brokers.is_empty() && status.unchecked_brokers == Some(Vec::new())
}

/// Explains what confirming does, and how to avoid it.
fn consequences(status: &KafkaResponse, cluster: &str, losses: Option<&str>) -> String {
    let (held, unchecked) = (held(status), unchecked(status));
    let is_decided = !status.abandoned_brokers.is_empty() && undecided(status).is_empty();
    let cost = match losses {
        Some(losses) => losses.to_owned(),
        None if is_decided => {
            "The report of the rebuild lists what confirming costs. If the rejected \
             history has moved replicas, preview with --broker-copy and --accept-older-copy."
                .to_owned()
        }
        None => {
            "Without a broker's copy of the metadata (--broker-copy), this command cannot know \
                 what confirming costs. Each broker deletes the data of the topics that the quorum \
                 does not have, and records of any partition can be lost. Confirm with \
                 --broker-copy, so that partitions keep the replicas that have their records."
                .to_owned()
        }
    };
    let alternative = if is_decided {
        "These brokers have followed a history that you rejected in the rebuild.\nTo confirm that"
    } else {
        "To lose nothing, rebuild the quorum from the brokers instead, with `dmq-metadata kafka \
         rebuild` or `kubectl dmq kafka rebuild`.\nOtherwise"
    };
    format!(
        "nothing was changed.\nHeld brokers: {held}\nUnchecked brokers: {unchecked}\n{cost}\n\
         {alternative}, stop the brokers first: a stopped \
         broker keeps lost topics as -stray directories, and a running one deletes them. Then \
         run this command again with --force-cluster-id={cluster}\n{FOREIGN_ADVICE}"
    )
}

fn held(status: &KafkaResponse) -> String {
    if !status.is_controller {
        return "unknown".to_owned();
    }
    joined(status.held_brokers.iter().map(|broker| broker.id))
}

/// Returns the held brokers that the user has not decided on in a rebuild.
fn undecided(status: &KafkaResponse) -> Vec<u32> {
    let held = status.held_brokers.iter().map(|broker| broker.id);
    held.filter(|id| !status.abandoned_brokers.contains(id))
        .collect()
}

fn next_step(status: &KafkaResponse) -> Option<String> {
    let undecided = undecided(status);
    Some(
        match (status.abandoned_brokers.is_empty(), undecided.is_empty()) {
            (true, true) => return None,
            (true, false) if !status.recovery_unconfirmed => {
                "rebuild the quorum from the brokers if it lacks any of your topics. Only if it \
                 has them all, and you have moved a broker's metadata log or replaced its \
                 meta.properties: stop that broker, delete its __cluster_metadata-0 and start it"
                    .to_owned()
            }
            (true, false) => {
                "rebuild the quorum from the brokers, to keep what they have seen".to_owned()
            }
            (false, true) => {
                "confirm the history that you chose, with `dmqctl kafka confirm-recovery`"
                    .to_owned()
            }
            (false, false) => format!(
                "start brokers {}. If they stay held, rebuild the quorum from the brokers, with their \
             copies too",
                joined(undecided)
            ),
        },
    )
}

fn show(status: &KafkaResponse, format: Format) -> anyhow::Result<()> {
    let state = if status.enabled {
        "enabled"
    } else {
        "disabled"
    };
    format.one(status, state, || {
        if !status.enabled {
            return line("Kafka is disabled; set kafka.port on every node to enable it");
        }
        key_values(&summary(status))?;
        line("")?;
        let rows = status.voters.iter().map(|voter| {
            vec![
                voter.node_id.to_string(),
                voter.id.to_string(),
                voter.address.clone(),
            ]
        });
        format.table(&Table::new("NODE KAFKA-ID ADDRESS", "", rows))
    })
}

fn summary(status: &KafkaResponse) -> Vec<(&'static str, String)> {
    let mut pairs = vec![("End offset", status.end_offset.to_string())];
    let features = status.features.iter();
    pairs.extend(features.map(|(name, level)| ("Feature", format!("{name}={level}"))));
    pairs.push(("Held brokers", held(status)));
    pairs.extend(next_step(status).map(|advice| ("Next step", advice)));
    if status.recovery_unconfirmed {
        pairs.push(("Unchecked brokers", unchecked(status)));
        let advice = "not confirmed; see `dmqctl kafka confirm-recovery`";
        pairs.push(("Recovery", advice.to_owned()));
    }
    let problems = status.config_problems.iter();
    pairs.extend(problems.map(|problem| ("Config problem", problem.clone())));
    pairs
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::kafka::HeldBroker;

    use super::*;

    fn unconfirmed(held: &[u32], unchecked: &[u32]) -> KafkaResponse {
        let mut status = KafkaResponse::default();
        status.enabled = true;
        status.recovery_unconfirmed = true;
        status.is_controller = true;
        status.held_brokers = held
            .iter()
            .map(|&id| HeldBroker { id, offset: 7 })
            .collect();
        status.unchecked_brokers = Some(unchecked.to_vec());
        status
    }

    #[test]
    fn confirmation_is_called_harmless_only_if_every_broker_follows() {
        let text = consequences(&unconfirmed(&[0, 2], &[5]), "prod", None);
        for part in [
            "Held brokers: 0,2",
            "Unchecked brokers: 5 (",
            "cannot know",
            "records of any partition can be lost",
            "kafka rebuild",
            "stop the brokers first",
            "--force-cluster-id=prod",
        ] {
            assert!(text.contains(part), "{text}");
        }
        for (held, unchecked, expected) in [(0, 0, true), (1, 0, false), (0, 1, false)] {
            let status = unconfirmed(&[1][..held], &[2][..unchecked]);
            assert_eq!(is_harmless(&status), expected);
        }
    }

    #[test]
    fn advice_is_to_confirm_once_every_held_history_was_rejected() {
        assert_eq!(next_step(&unconfirmed(&[], &[])), None);
        for (count, start) in [(0, "rebuild"), (1, "start brokers 2."), (2, "confirm")] {
            let mut status = unconfirmed(&[0, 2], &[]);
            status.abandoned_brokers = [0, 2][..count].to_vec();
            assert!(next_step(&status).unwrap().starts_with(start));
            let text = consequences(&status, "prod", None);
            assert_eq!(text.contains("kafka rebuild"), count < 2, "{text}");
        }
    }

    /// The brokers of a wiped quorum have the only metadata that is left.
    #[test]
    fn advice_for_a_foreign_log_starts_with_the_rebuild() {
        let mut status = unconfirmed(&[0], &[]);
        status.recovery_unconfirmed = false;
        assert!(next_step(&status).unwrap().starts_with("rebuild"));
    }

    #[test]
    fn brokers_are_unknown_unless_the_controller_responded() {
        let mut status = unconfirmed(&[], &[]);
        (status.is_controller, status.unchecked_brokers) = (false, None);
        for key in ["Held brokers", "Unchecked brokers"] {
            assert!(summary(&status).contains(&(key, "unknown".to_owned())));
        }
        assert!(!is_harmless(&status));
    }
}
