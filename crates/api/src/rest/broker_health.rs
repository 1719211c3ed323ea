//! The verdict on the brokers and their partitions, and the probes for restarting a broker.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::quarantine::BrokerQuarantine;

/// The most partitions that a probe names.
pub const NAMED_PARTITIONS_MAX: usize = 100;
/// The most brokers that a problem names.
const NAMED_BROKERS_MAX: usize = 10;
/// A Kafka broker registers only when it starts.
const UNREGISTERED_ADVICE: &str = "for each such broker, restart it if it is still running, or \
                                   move its replicas with `brokers drain`";

/// Response to `GET /broker-health`. A broker without replicas causes no problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BrokerHealth {
    /// Number of registered brokers.
    pub brokers: u64,
    /// Number of registered brokers that are not fenced.
    pub online_brokers: u64,
    /// The fenced brokers that have replicas.
    pub fenced_brokers: Vec<u32>,
    /// The brokers that have replicas, but are not registered.
    pub unregistered_brokers: Vec<u32>,
    /// The demoted brokers, which are not a problem. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub demoted_brokers: Vec<u32>,
    /// Number of reassignments that wait for one of those brokers.
    pub stuck_reassignments: u64,
    /// Number of partitions that have no leader.
    pub offline_partitions: u64,
    /// Number of partitions that are offline or whose ISR is below its minimum size.
    pub under_min_isr_partitions: u64,
    /// Number of under-replicated partitions.
    pub under_replicated_partitions: u64,
    /// What is wrong, with causes before their effects. Empty only if all is well.
    pub problems: Vec<BrokerProblem>,
    /// What needs attention, but does not make the cluster unhealthy.
    pub warnings: Vec<BrokerProblem>,
    /// The log directories of unfenced Kafka brokers. Without sizes, only those that are offline
    /// and have replicas.
    pub log_directories: Vec<LogDirectory>,
    /// The brokers that are quarantined or on probation. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quarantines: Vec<BrokerQuarantine>,
}

/// A log directory of a Kafka broker. It has an ID, a path or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct LogDirectory {
    /// Broker ID.
    pub broker_id: u32,
    /// The `directory.id` in its `meta.properties`, if it is offline and has replicas.
    pub id: Option<String>,
    /// Its path, if the broker has reported that with its sizes.
    pub path: Option<String>,
    /// Whether it has failed, or the broker has started without it.
    pub is_offline: bool,
    /// Number of replicas that are known to be offline with it.
    pub offline_replicas: u64,
    /// Number of those whose partition has no leader. The directory may have their only copy.
    pub leaderless_replicas: u64,
    /// How full its volume is, if that is known.
    pub percent_used: Option<u64>,
}

impl LogDirectory {
    /// Returns its path, or else its ID.
    pub fn name(&self) -> &str {
        self.path
            .as_deref()
            .or(self.id.as_deref())
            .unwrap_or_default()
    }
}

/// What a finding is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[non_exhaustive]
pub enum FindingKind {
    /// The quorum or one of its members.
    Quorum,
    /// Brokers that get no metadata after a restore or recovery.
    BrokersHeld,
    /// Brokers that are fenced or not registered.
    BrokersDown,
    /// A quarantined broker.
    BrokerQuarantined,
    /// A broker that may follow again after a quarantine, but not lead yet.
    BrokerOnProbation,
    /// A broker that appears to be sick, but is not quarantined.
    BrokerSuspected,
    /// A broker that replicates, but falls behind.
    BrokerSlow,
    /// An offline log directory.
    DirectoryOffline,
    /// A log directory that is nearly full, or whose usage is unknown.
    DiskUsage,
    /// Partitions that lack a leader or in-sync replicas.
    Partitions,
    /// What delays an unclean election, or makes it less safe.
    Elections,
    /// Unclean elections that have happened recently.
    UncleanElection,
    /// A `min.insync.replicas` that is, or may have been, lowered.
    MinIsr,
    /// Jobs, reassignments, cordons and throttles.
    Moves,
    /// A client whose TLS handshakes with the Kafka listener fail because of a certificate.
    TlsRejected,
    /// A broker whose client certificate expires soon, or has expired.
    BrokerCertificate,
    /// Nodes or brokers that lack the shared secret key for delegation tokens.
    DelegationTokens,
    /// Brokers of a newer Kafka than the nodes know.
    KafkaVersion,
    /// Kafka brokers that crash detection cannot watch.
    CrashDetection,
    /// Nodes or Kafka brokers that other machines can use without credentials.
    OpenPorts,
    /// Topics that break a topic policy.
    TopicPolicies,
    /// Anything else, including kinds that this client does not know.
    #[default]
    #[serde(other)]
    Other,
}

impl FindingKind {
    /// Creates a finding of this kind that does not affect clients. `message` is also its summary.
    pub fn finding(self, message: impl Into<String>, command: impl Into<String>) -> BrokerProblem {
        let message: String = message.into();
        BrokerProblem {
            kind: self,
            subject: None,
            summary: message.clone(),
            advice: None,
            message,
            command: command.into(),
            is_critical: false,
        }
    }
}

/// A finding of a health verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BrokerProblem {
    /// What it is about.
    pub kind: FindingKind,
    /// The one resource that it concerns, such as `job/3`, `topic/orders` or `broker/1`.
    pub subject: Option<String>,
    /// What is wrong. It is the start of `message`.
    pub summary: String,
    /// What to do about it, if that is known separately.
    pub advice: Option<String>,
    /// The summary, followed by any details and usually by the advice.
    pub message: String,
    /// The arguments of the `dmqctl` command that shows the details. Empty if there is none.
    pub command: String,
    /// Whether clients are affected.
    pub is_critical: bool,
}

impl BrokerProblem {
    /// Creates a problem or warning that does not affect clients.
    pub fn new(message: impl Into<String>, command: impl Into<String>) -> Self {
        FindingKind::Other.finding(message, command)
    }

    /// Sets the subject.
    #[must_use]
    pub fn about(mut self, resource: &str, name: impl std::fmt::Display) -> Self {
        self.subject = Some(format!("{resource}/{name}"));
        self
    }

    /// Sets whether clients are affected.
    #[must_use]
    pub const fn critical(mut self, is_critical: bool) -> Self {
        self.is_critical = is_critical;
        self
    }
}

impl BrokerHealth {
    /// Derives `problems` from the other fields.
    #[must_use]
    pub fn with_problems(mut self) -> Self {
        let down = |ids: &[u32], state: &str| {
            let summary = || format!("{} {state}", subject(ids));
            (!ids.is_empty()).then(|| FindingKind::BrokersDown.finding(summary(), "brokers list"))
        };
        let mut unregistered = down(
            &self.unregistered_brokers,
            "assigned replicas but not registered",
        );
        if let Some(finding) = &mut unregistered {
            finding.message = format!("{}; {UNREGISTERED_ADVICE}", finding.summary);
            finding.advice = Some(UNREGISTERED_ADVICE.to_owned());
        }
        let causes = down(&self.fenced_brokers, "fenced")
            .into_iter()
            .chain(unregistered);
        let partitions = [
            (self.offline_partitions, "offline", true),
            (self.under_min_isr_partitions, "under-min-isr", true),
            (self.under_replicated_partitions, "under-replicated", false),
        ];
        let partitions = partitions.into_iter().filter(|(count, ..)| *count > 0);
        let partitions = partitions.map(|(count, state, is_critical)| {
            let message = format!("{state} partitions: {count}");
            let finding =
                FindingKind::Partitions.finding(message, format!("partitions list --{state}"));
            finding.critical(is_critical)
        });
        let stuck = self.stuck_reassignments;
        let message = format!("reassignments that wait for a broker that is down: {stuck}");
        let stuck = (stuck > 0).then(|| FindingKind::Moves.finding(message, "reassignments list"));
        self.problems = causes.chain(partitions).chain(stuck).collect();
        self
    }
}

/// Returns the start of a sentence, such as "brokers 1, 2 are".
fn subject(ids: &[u32]) -> String {
    let named: Vec<String> = ids
        .iter()
        .take(NAMED_BROKERS_MAX)
        .map(u32::to_string)
        .collect();
    let (named, others) = (named.join(", "), ids.len() - named.len());
    match (ids.len(), others) {
        (1, _) => format!("broker {named} is"),
        (_, 0) => format!("brokers {named} are"),
        _ => format!("brokers {named} and {others} more are"),
    }
}

/// Query parameters of `GET /brokers/{id}/probe/pre-restart`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct BrokerPreRestartQuery {
    /// Wait up to this many milliseconds for the probe to pass. Range: 0 to 60000. Default: 0.
    pub wait_ms: Option<u64>,
    /// Ignore the partitions that have too few replicas to stay available during any restart.
    pub accept_downtime: Option<bool>,
}

/// Query parameters of `GET /brokers/{id}/probe/post-restart`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct BrokerPostRestartQuery {
    /// Wait up to this many milliseconds for the probe to pass. Range: 0 to 60000. Default: 0.
    pub wait_ms: Option<u64>,
}

/// Response to `GET /brokers/{id}/probe/pre-restart`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BrokerPreRestart {
    /// Broker ID.
    pub broker_id: u32,
    /// Whether the broker can stop without a partition going offline or below its minimum ISR.
    pub safe: bool,
    /// Why it cannot. Null if it can.
    pub reason: Option<String>,
    /// Whether waiting cannot help, because some partitions have too few replicas.
    pub needs_downtime: bool,
    /// Number of partitions in the way. If `needsDowntime` is set, only those that cause it.
    pub blocking_partitions: u64,
    /// The first 100 of them, such as `orders-3`.
    pub partitions: Vec<String>,
    /// Describes each topic whose `min.insync.replicas` a move has lowered. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Response to `GET /brokers/{id}/probe/post-restart`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct BrokerPostRestart {
    /// Broker ID.
    pub broker_id: u32,
    /// Whether the broker is online and in all its ISRs, apart from replicas that are being added.
    pub caught_up: bool,
    /// Why it is not. Null if it is.
    pub reason: Option<String>,
    /// Whether the broker is registered, and neither fenced nor shutting down.
    pub is_online: bool,
    /// Whether a quarantine keeps the broker from joining ISRs. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_quarantined: bool,
    /// When its current instance registered, in Unix milliseconds.
    pub registered_at: Option<i64>,
    /// Number of its partitions that are offline or whose ISR lacks it.
    pub blocking_partitions: u64,
    /// The first 100 of them, such as `orders-3`.
    pub partitions: Vec<String>,
    /// The leaders of those partitions, from which the broker has to catch up.
    pub leaders: Vec<u32>,
    /// Describes each topic whose `min.insync.replicas` a move has lowered. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
