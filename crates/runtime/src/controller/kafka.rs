//! Enables Kafka, keeps the voters that brokers are told about up to date, and raises the alarms of
//! the Kafka listener.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_kafka::auth::Policy;
use dmq_metadata::kafka::Voter;
use dmq_metadata::{Command, EnableKafka, Image, MemberId, Rejection, SetKafkaVoters};
use dmq_replica::{AlarmKind, DriverInput, HeldBroker, RequestError};
use dmq_settings::table::KAFKA_NODE_ID_BASE;

use super::Tenure;
use crate::config::KafkaConfig;
use crate::handle::{CommandRequest, Handle, HandleError};
use crate::queue::Sender;
use crate::status::{PublishedStatus, has_confirmed};

/// How often the voters and alarms are checked. The status is published about as often.
const INTERVAL: Duration = Duration::from_millis(100);
/// Delay before retrying a command that failed or would be rejected.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Runs forever, on every node. `config` is `None` if this node has no listener. Such a node never
/// enables Kafka, but it still maintains the voters when it leads.
pub async fn run(handle: Handle, config: Option<KafkaConfig>, driver: Sender<DriverInput>) {
    let id_base = config.as_ref().map(|config| config.id_base);
    let policy = config.map(|config| config.policy);
    let mut raised: [Option<String>; 2] = Default::default();
    loop {
        let (delay, rejection) = match reconcile(&handle, id_base).await {
            Ok(delay) => (delay, None),
            Err(rejection) => (RETRY_DELAY, Some(rejection)),
        };
        let found = alarms(&handle, policy.as_ref(), rejection.as_ref());
        for ((kind, detail), before) in found.into_iter().zip(&mut raised) {
            if detail != *before {
                driver.push_always(DriverInput::Alarm(kind, detail.clone()));
                *before = detail;
            }
        }
        tokio::time::sleep(delay).await;
    }
}

/// Proposes the command that is due, if any, and returns the delay until the next check.
///
/// # Errors
/// Fails if the state machine rejects the command.
pub async fn reconcile(handle: &Handle, id_base: Option<i32>) -> Result<Duration, Rejection> {
    let Some(tenure) = Tenure::current(handle) else {
        return Ok(INTERVAL);
    };
    let view = handle.view();
    let Some(command) = due(&handle.status(), &view.image, id_base) else {
        return Ok(INTERVAL);
    };
    // The default contradicts nothing, because an import does not require the setting.
    if let Some(base) = id_base.filter(|base| KAFKA_NODE_ID_BASE.default.parse() != Ok(*base)) {
        view.image.check_kafka_id_base(base)?;
    }
    // A rejection lasts until an administrator acts, so its retries must stay out of the log.
    handle.preview(&view.image, CommandRequest::own(command.clone()))?;
    drop(view);
    let name = command.name();
    match tenure.commit(command).await {
        Err(HandleError::Refused(RequestError::Rejected(rejection))) => Err(rejection),
        Ok(()) => {
            tracing::info!(command = name, "updated the Kafka voters");
            Ok(INTERVAL)
        }
        Err(error) => {
            tracing::info!(command = name, %error, "failed to update the Kafka voters; retrying");
            Ok(RETRY_DELAY)
        }
    }
}

/// Returns the command that enables Kafka, or that brings the stored voters in line with the
/// members.
pub fn due(status: &PublishedStatus, image: &Image, id_base: Option<i32>) -> Option<Command> {
    let stored = image.kafka_voters();
    // A node whose disk was replaced is briefly two members. The observer is listed last, and wins.
    let known = status
        .members()
        .filter_map(|member| Some((member.node, voter(status, &stored, member)?)));
    let voters: Vec<Voter> = known.collect::<BTreeMap<_, _>>().into_values().collect();
    if voters.is_empty() || voters == stored {
        None
    } else if image.serves_kafka() {
        Some(Command::SetKafkaVoters(SetKafkaVoters { voters }))
    } else {
        id_base.map(|id_base| Command::EnableKafka(EnableKafka { id_base, voters }))
    }
}

/// Returns a member's listener. Its handshake counts only if it has responded in this term, because
/// an earlier one may be older than the stored address.
fn voter(status: &PublishedStatus, stored: &[Voter], member: MemberId) -> Option<Voter> {
    let is_current =
        member == status.identity.member || status.progress(member).is_some_and(has_confirmed);
    let contact = status.contacts.get(&member);
    let Some(contact) = contact.filter(|contact| is_current && contact.url.is_some()) else {
        let is_member =
            |voter: &&Voter| voter.node == member.node && voter.directory == member.directory;
        return stored.iter().find(is_member).cloned();
    };
    contact.kafka.clone().map(|endpoint| Voter {
        node: member.node,
        directory: member.directory,
        listener: endpoint.listener,
        host: endpoint.host,
        port: endpoint.port,
    })
}

/// Returns the details of each alarm, or `None` for one that is clear.
fn alarms(
    handle: &Handle,
    policy: Option<&Policy>,
    rejection: Option<&Rejection>,
) -> [(AlarmKind, Option<String>); 2] {
    let (status, view) = (handle.status(), handle.view());
    let held = abandoned_alarm(&status.held_brokers, &view.image).or_else(|| {
        held_alarm(&status.held_brokers, |offset| {
            view.image.is_lost_offset(offset)
        })
    });
    let listener = listener_alarm(&status, &view.image, rejection)
        .or_else(|| super_user_alarm(policy.filter(|_| status.ready)?, view.image.has_acls()));
    [
        (AlarmKind::KafkaBrokersHeld, held),
        (AlarmKind::KafkaListener, listener),
    ]
}

/// Advises confirming, if the user has rejected the history of every held broker.
fn abandoned_alarm(held: &[HeldBroker], image: &Image) -> Option<String> {
    let ids: Vec<String> = held.iter().map(|broker| broker.id.to_string()).collect();
    let is_decided = held.iter().all(|it| image.is_abandoned_offset(it.offset));
    (is_decided && !ids.is_empty()).then(|| {
        format!(
            "Kafka brokers {} get no metadata, because you chose another history in the rebuild. \
             To release them at the cost that it reported, run `dmqctl kafka confirm-recovery`",
            ids.join(", ")
        )
    })
}

/// Explains why brokers are held, and what releasing them would delete.
fn held_alarm(held: &[HeldBroker], is_lost: impl Fn(u64) -> bool) -> Option<String> {
    let ids = |lost: bool| {
        let brokers = held.iter().filter(|broker| is_lost(broker.offset) == lost);
        let ids: Vec<String> = brokers.map(|broker| broker.id.to_string()).collect();
        (!ids.is_empty()).then(|| ids.join(", "))
    };
    let lost = ids(true).map(|ids| {
        format!(
            "Kafka brokers {ids} get no metadata, because they may have seen changes that a restore \
             or recovery lost. To keep those changes and every record, rebuild the quorum with \
             `dmq-metadata kafka rebuild`. Once released, the brokers delete the data of every \
             topic that the quorum does not have, and any partition can lose records. To accept \
             that, run `dmqctl kafka confirm-recovery`"
        )
    });
    let foreign = ids(false).map(|ids| {
        if held.iter().all(|broker| broker.is_duplicate) {
            return format!(
                "processes with the broker IDs {ids} get no metadata, because their metadata log \
                 is not in the directory that this quorum has served. Failover continues. If you \
                 have moved the log or replaced `meta.properties`, stop the broker, delete its \
                 `__cluster_metadata-0` directory and start it. Otherwise stop the stray process"
            );
        }
        if !held.iter().any(HeldBroker::freezes_leadership) {
            return format!(
                "stray processes with the broker IDs {ids} get no metadata, because their metadata \
                 log belongs to another history. They hold no replicas of this cluster, so \
                 failover continues. If this quorum has replaced theirs, rebuild it from them with \
                 `dmq-metadata kafka rebuild`. Otherwise stop them, or point them to their own \
                 controllers"
            );
        }
        format!(
            "Kafka brokers {ids} get no metadata, because their metadata log belongs to another \
             history. If that history has your topics, rebuild the quorum from it with \
             `dmq-metadata kafka rebuild`. Otherwise stop each broker, copy its data, delete its \
             `__cluster_metadata-0` directory and start it. It then discards the topics that the \
             quorum does not have"
        )
    });
    let causes: Vec<String> = lost.into_iter().chain(foreign).collect();
    (!causes.is_empty()).then(|| causes.join(" | "))
}

/// ACLs turn the authorizer on by themselves, for example after an import or a restore.
fn super_user_alarm(policy: &Policy, has_acls: bool) -> Option<String> {
    (has_acls && policy.super_users.is_empty()).then(|| {
        "Kafka ACLs exist, but this node has no super users, so it denies brokers unless an ACL \
         allows them; add their principal to `kafka.super-users` and restart the node"
            .to_owned()
    })
}

/// Explains why this node cannot serve Kafka brokers, if it should.
pub fn listener_alarm(
    status: &PublishedStatus,
    image: &Image,
    rejection: Option<&Rejection>,
) -> Option<String> {
    // An image that is still catching up may be older than a change that has fixed the problem.
    if !status.ready {
        return None;
    }
    let own = status.identity.member;
    let has_listener = status.contacts.get(&own)?.kafka.is_some();
    let is_voter = status
        .configuration
        .1
        .all_voters()
        .any(|voter| *voter == own);
    if has_listener && dmq_kafka::epoch::leader(status.term).is_none() {
        Some(
            "cannot serve Kafka brokers, because the Raft term no longer fits in a Kafka leader \
             epoch, which allows 511 recoveries and about four million elections; move the topics \
             to a new cluster"
                .to_owned(),
        )
    } else if !has_listener && is_voter && image.serves_kafka() {
        Some(
            "this voter has no Kafka listener, so brokers have no controller while it leads; set \
             `kafka.port` and restart it"
                .to_owned(),
        )
    } else {
        let action = if image.serves_kafka() {
            "update the Kafka voters"
        } else {
            "enable Kafka"
        };
        rejection.map(|rejection| format!("failed to {action}: {}", rejection.message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn super_user_alarm_needs_acls_and_no_super_user() {
        let mut policy = Policy::default();
        assert_eq!(super_user_alarm(&policy, false), None);
        let alarm = super_user_alarm(&policy, true).unwrap();
        assert!(alarm.contains("`kafka.super-users`"), "{alarm}");
        policy.super_users.push("User:broker".to_owned());
        assert_eq!(super_user_alarm(&policy, true), None);
    }

    #[test]
    fn held_alarm_offers_confirmation_only_for_lost_offsets() {
        let held = [(0, 5), (1, 900), (2, 6)].map(|(id, offset)| HeldBroker {
            id: dmq_metadata::BrokerId(id),
            offset,
            has_replicas: true,
            is_duplicate: false,
        });
        let alarm = |held: &[HeldBroker]| held_alarm(held, |offset| offset < 10);
        assert_eq!(alarm(&[]), None);
        let both = alarm(&held).unwrap();
        let (lost, foreign) = both.split_once(" | ").unwrap();
        for part in [
            "brokers 0, 2 ",
            "delete the data",
            "dmqctl kafka confirm-recovery",
        ] {
            assert!(lost.contains(part), "{lost}");
        }
        assert!(foreign.contains("brokers 1 ") && !foreign.contains("confirm"));
        assert_eq!(alarm(&held[1..2]).unwrap(), foreign);
        let stray = HeldBroker {
            has_replicas: false,
            ..held[1]
        };
        let stray = alarm(&[stray]).unwrap();
        assert!(stray.contains("stray processes") && !stray.contains("delete"));
    }
}
