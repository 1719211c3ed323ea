//! The `kafka` subcommand.

use anyhow::{bail, ensure};
use clap::Subcommand;
use dmq_api::rest::brokers::BrokerResponse;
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
    /// the data of every topic that the quorum does not have.
    ConfirmRecovery {
        /// Confirm by giving the cluster ID. Without this flag, the command only explains what
        /// would happen.
        #[arg(long, value_name = "CLUSTER ID", allow_hyphen_values = true)]
        force_cluster_id: Option<String>,
    },
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let quorum: QuorumResponse = connection.read("/quorum").await?;
        let status = status(connection, &quorum).await?;
        let unchecked = unchecked_brokers(connection, &status).await?;
        let Self::ConfirmRecovery { force_cluster_id } = self else {
            return show(&status, &unchecked, format);
        };
        ensure!(status.enabled, "the cluster does not serve Kafka brokers");
        let mut response = ConfirmRecoveryResponse { confirmed: false };
        if status.recovery_unconfirmed {
            let given = force_cluster_id.as_deref();
            check_force(&status, &unchecked, &quorum.cluster_id, given)?;
            response = connection.client.confirm_kafka_recovery().await?.body;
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

/// Returns the brokers that may have seen lost changes without being held. A hold starts with a
/// fetch, and a broker that is stopped, cut off or denied is fenced instead.
async fn unchecked_brokers(
    connection: &Connection,
    status: &KafkaResponse,
) -> anyhow::Result<Vec<u32>> {
    if !status.recovery_unconfirmed {
        return Ok(Vec::new());
    }
    let brokers: Vec<BrokerResponse> = connection.read("/brokers").await?;
    let is_held = |id: &u32| status.held_brokers.iter().any(|held| held.id == *id);
    let fenced = brokers.iter().filter(|broker| broker.fenced);
    Ok(fenced
        .map(|broker| broker.id)
        .filter(|id| !is_held(id))
        .collect())
}

fn describe_unchecked(brokers: &[u32]) -> String {
    if brokers.is_empty() {
        return joined(brokers);
    }
    format!(
        "{} (fenced, so they may have seen lost changes too)",
        joined(brokers)
    )
}

/// Fails with the consequences of confirming, unless the user has named the cluster.
fn check_force(
    status: &KafkaResponse,
    unchecked: &[u32],
    cluster: &str,
    given: Option<&str>,
) -> anyhow::Result<()> {
    match given {
        Some(given) if given == cluster => Ok(()),
        Some(given) => bail!("nothing was changed: this is cluster {cluster}, not {given}"),
        None => bail!(
            "nothing was changed. Once you confirm, every broker that has seen lost changes \
             deletes the data of the topics that the quorum does not have, and partitions that \
             moved in the meantime may be served empty.\nHeld brokers: {}\nUnchecked brokers: \
             {}\nCopy any data that you need, then run this command again with \
             --force-cluster-id={cluster}",
            held(status),
            describe_unchecked(unchecked)
        ),
    }
}

fn held(status: &KafkaResponse) -> String {
    if !status.is_controller {
        return "unknown".to_owned();
    }
    joined(status.held_brokers.iter().map(|broker| broker.id))
}

fn show(status: &KafkaResponse, unchecked: &[u32], format: Format) -> anyhow::Result<()> {
    let state = if status.enabled {
        "enabled"
    } else {
        "disabled"
    };
    format.one(status, state, || {
        if !status.enabled {
            return line("Kafka is disabled; set kafka.port on every node to enable it");
        }
        key_values(&summary(status, unchecked))?;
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

fn summary(status: &KafkaResponse, unchecked: &[u32]) -> Vec<(&'static str, String)> {
    let mut pairs = vec![("End offset", status.end_offset.to_string())];
    let features = status.features.iter();
    pairs.extend(features.map(|(name, level)| ("Feature", format!("{name}={level}"))));
    pairs.push(("Held brokers", held(status)));
    if status.recovery_unconfirmed {
        pairs.push(("Unchecked brokers", describe_unchecked(unchecked)));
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

    fn holding() -> KafkaResponse {
        KafkaResponse {
            enabled: true,
            recovery_unconfirmed: true,
            is_controller: true,
            held_brokers: [0, 2].map(|id| HeldBroker { id, offset: 7 }).to_vec(),
            ..KafkaResponse::default()
        }
    }

    #[test]
    fn recovery_is_confirmed_only_with_the_cluster_id() {
        let check = |given| check_force(&holding(), &[5], "prod", given);
        assert!(check(Some("prod")).is_ok());
        assert!(check(Some("test")).is_err());
        let text = check(None).unwrap_err().to_string();
        for part in [
            "deletes the data",
            "Held brokers: 0,2",
            "Unchecked brokers: 5 (fenced",
            "--force-cluster-id=prod",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn held_brokers_are_unknown_unless_the_controller_responded() {
        let status = KafkaResponse {
            is_controller: false,
            held_brokers: Vec::new(),
            ..holding()
        };
        assert!(summary(&status, &[]).contains(&("Held brokers", "unknown".to_owned())));
    }
}
