//! The `policies` subcommand, for the rules that the controller enforces on topics.

use anyhow::{Context as _, ensure};
use clap::{ArgGroup, Subcommand, ValueEnum, value_parser};
use dmq_api::rest::policies::{
    AlterTopicPoliciesRequest, AlterTopicPoliciesResponse, PolicyViolation, TopicPolicy,
    TopicPolicyList,
};
use http::Method;
use serde_json::json;

use crate::connect::{Connection, Freshness};
use crate::output::{Format, exact_period, line, listed, or_dash, print_stderr};
use crate::table::Table;

const PATH: &str = "/topic-policies";

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the topic policies, and the topics that break them.
    #[command(alias = "describe")]
    List,
    /// Create a policy, or change some of its fields. Requires the admin role.
    Set(Set),
    /// Delete policies. Requires the admin role.
    Delete {
        /// The patterns of the policies, exactly as `policies list` shows them.
        #[arg(value_name = "PATTERN", required = true)]
        patterns: Vec<String>,
    },
}

#[derive(clap::Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub(crate) struct Set {
    /// A topic's name, or a prefix followed by *, such as 'orders-*'.
    pattern: String,
    /// Require at least this many replicas of each partition.
    #[arg(long, value_name = "N", group = "change", value_parser = value_parser!(u32).range(1..))]
    min_replicas: Option<u32>,
    /// Require a min.insync.replicas of at least this value.
    #[arg(long, value_name = "N", group = "change", value_parser = value_parser!(u32).range(1..))]
    min_insync_replicas: Option<u32>,
    /// Require a retention.ms of at least this duration, such as 7d.
    #[arg(long, value_name = "DURATION", group = "change", value_parser = milliseconds)]
    min_retention: Option<u64>,
    /// Allow at most this many partitions per topic.
    #[arg(long, value_name = "N", group = "change", value_parser = value_parser!(u32).range(1..))]
    max_partitions: Option<u32>,
    /// Reject deletion, a shorter retention and the end of compaction. With =false, lift the
    /// protection of a less specific policy or of an internal topic.
    #[arg(long, value_name = "BOOL", group = "change")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    protected: Option<bool>,
    /// Delay deletions by this duration, such as 1d, during which `topics undelete` undoes them.
    #[arg(long, value_name = "DURATION", group = "change", value_parser = milliseconds)]
    deletion_delay: Option<u64>,
    /// Remove a field from the policy. Can be repeated.
    #[arg(long, value_name = "FIELD", group = "change", value_delimiter = ',')]
    unset: Vec<Field>,
    /// Validate the change without making it.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Field {
    MinReplicas,
    MinInsyncReplicas,
    MinRetention,
    MaxPartitions,
    Protected,
    DeletionDelay,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List => list(connection, format).await,
            Self::Set(set) => set.run(connection, format).await,
            Self::Delete { patterns } => delete(connection, patterns, format).await,
        }
    }
}

impl Set {
    async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let pattern = &self.pattern;
        let mut stored = latest(connection).await?.policies.into_iter();
        let stored = stored.find(|policy| policy.pattern == *pattern);
        let policy = self.merge(stored.unwrap_or_default())?;
        let mut request = AlterTopicPoliciesRequest::default();
        request.set.push(policy.clone());
        let changed = alter(connection, &request, self.dry_run).await?;
        let mut result = json!({"policy": policy, "changed": changed});
        if !self.dry_run {
            let context = "the policy is set, but the topics that break it could not be listed";
            let mut violations = latest(connection).await.context(context)?.violations;
            violations.retain(|violation| violation.pattern == *pattern);
            warn(&violations);
            result["violations"] = json!(violations);
        }
        let done = match (changed, self.dry_run) {
            (0, _) => "unchanged",
            (_, true) => "would be set",
            (_, false) => "set",
        };
        format.one(&result, pattern, || {
            line(&format!("policy {pattern} {done}"))?;
            format.table(&table(std::slice::from_ref(&policy)))
        })
    }

    /// The API replaces a whole policy, so the fields that were not given are carried over.
    fn merge(&self, mut policy: TopicPolicy) -> anyhow::Result<TopicPolicy> {
        self.edit(
            Field::MinReplicas,
            self.min_replicas,
            &mut policy.min_replicas,
        )?;
        let min_isr = &mut policy.min_insync_replicas;
        self.edit(Field::MinInsyncReplicas, self.min_insync_replicas, min_isr)?;
        self.edit(
            Field::MinRetention,
            self.min_retention,
            &mut policy.min_retention_ms,
        )?;
        self.edit(
            Field::MaxPartitions,
            self.max_partitions,
            &mut policy.max_partitions,
        )?;
        self.edit(Field::Protected, self.protected, &mut policy.protected)?;
        let delay = &mut policy.deletion_delay_ms;
        self.edit(Field::DeletionDelay, self.deletion_delay, delay)?;
        policy.pattern.clear();
        ensure!(
            policy != TopicPolicy::default(),
            "the policy would have no field left; remove it with `policies delete`"
        );
        policy.pattern.clone_from(&self.pattern);
        Ok(policy)
    }

    fn edit<T>(&self, field: Field, given: Option<T>, value: &mut Option<T>) -> anyhow::Result<()> {
        let is_unset = self.unset.contains(&field);
        ensure!(
            !is_unset || given.is_none(),
            "a field cannot be both set and named in --unset"
        );
        if is_unset || given.is_some() {
            *value = given;
        }
        Ok(())
    }
}

async fn list(connection: &Connection, format: Format) -> anyhow::Result<()> {
    let list: TopicPolicyList = connection.read(PATH).await?;
    format.list(&list, &table(&list.policies), "policies")?;
    if list.violations.is_empty() || !matches!(format, Format::Table | Format::Wide) {
        return Ok(());
    }
    line("")?;
    line("Topics that break a policy:")?;
    let rows = list.violations.into_iter();
    let rows = rows.map(|unmet| vec![unmet.topic_name, unmet.pattern, unmet.requirement]);
    format.table(&Table::new("TOPIC POLICY REQUIRES", "", rows))
}

async fn delete(
    connection: &Connection,
    patterns: Vec<String>,
    format: Format,
) -> anyhow::Result<()> {
    let stored = latest(connection).await?.policies;
    let mut request = AlterTopicPoliciesRequest::default();
    for pattern in patterns {
        if !stored.iter().any(|policy| policy.pattern == pattern) {
            print_stderr(&format!("warning: policy {pattern} does not exist"));
        } else if !request.delete.contains(&pattern) {
            request.delete.push(pattern);
        }
    }
    let deleted = &request.delete;
    if !deleted.is_empty() {
        alter(connection, &request, false).await?;
    }
    if format == Format::Name {
        return deleted.iter().try_for_each(|pattern| line(pattern));
    }
    format.one(&json!({"deleted": deleted}), "", || {
        let mut patterns = deleted.iter();
        patterns.try_for_each(|pattern| line(&format!("policy {pattern} deleted")))
    })
}

async fn latest(connection: &Connection) -> anyhow::Result<TopicPolicyList> {
    connection.read_at(PATH, Freshness::Latest).await
}

/// Returns how many policies changed.
async fn alter(
    connection: &Connection,
    request: &AlterTopicPoliciesRequest,
    is_dry_run: bool,
) -> anyhow::Result<u32> {
    let path = format!("{PATH}?validateOnly={is_dry_run}");
    let sent = connection.client.write(Method::PATCH, &path, Some(request));
    let response: AlterTopicPoliciesResponse = sent.await?.body;
    Ok(response.changed)
}

fn warn(violations: &[PolicyViolation]) {
    let describe =
        |unmet: &PolicyViolation| format!("{} needs {}", unmet.topic_name, unmet.requirement);
    if !violations.is_empty() {
        print_stderr("warning: these topics break the policy, and stay as they are:");
        print_stderr(&listed(violations.iter().map(describe)));
    }
}

fn table(policies: &[TopicPolicy]) -> Table {
    let rows = policies.iter().map(|policy| {
        vec![
            policy.pattern.clone(),
            or_dash(policy.protected),
            or_dash(policy.deletion_delay_ms.map(exact_period)),
            or_dash(policy.min_replicas),
            or_dash(policy.min_insync_replicas),
            or_dash(policy.min_retention_ms.map(exact_period)),
            or_dash(policy.max_partitions),
        ]
    });
    let headings =
        "PATTERN PROTECTED DELETION-DELAY MIN-REPLICAS MIN-ISR MIN-RETENTION MAX-PARTITIONS";
    Table::new(headings, "", rows)
}

/// Unlike `units::duration`, this does not cap a long duration, which would weaken the policy.
pub(super) fn milliseconds(text: &str) -> Result<u64, &'static str> {
    // A bare number could mean milliseconds, as in `retention.ms`, or seconds, as in other flags.
    if text.trim().parse::<u64>().is_ok_and(|number| number > 0) {
        return Err("add a unit, as in 12h or 7d");
    }
    let seconds = dmq_settings::units::duration_in(text, 1_000)?;
    seconds.checked_mul(1_000).ok_or("the duration is too long")
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;

    fn merge(stored: TopicPolicy, flags: &str) -> anyhow::Result<TopicPolicy> {
        let command = Set::augment_args(clap::Command::new("set"));
        let matches = command.try_get_matches_from(format!("set {flags}").split(' '))?;
        Set::from_arg_matches(&matches)?.merge(stored)
    }

    #[test]
    fn set_changes_only_the_given_fields() {
        let first = merge(TopicPolicy::default(), "--protected a* --min-retention 1h").unwrap();
        let second = merge(first, "a* --min-replicas 3").unwrap();
        assert_eq!(
            json!(second),
            json!({"pattern": "a*", "protected": true, "minRetentionMs": 3_600_000, "minReplicas": 3})
        );
        let third = merge(second, "a* --protected=false --unset min-retention").unwrap();
        assert_eq!(
            json!(third),
            json!({"pattern": "a*", "protected": false, "minReplicas": 3})
        );
    }

    #[test]
    fn set_rejects_a_contradiction_and_an_empty_policy() {
        for (flags, cause) in [
            ("a --protected --unset protected", "both set and"),
            ("a --unset protected", "policies delete"),
            ("a --dry-run", "required"),
        ] {
            let error = merge(TopicPolicy::default(), flags).unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        }
    }
}
