//! The resource whose configs a command reads or changes.

use std::fmt;

use anyhow::ensure;
use dmq_api::rest::configs::{ConfigResponse, ConfigSource, ConfigsResponse};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

#[derive(clap::Args)]
pub(crate) struct Resource {
    /// One of topics, brokers, users (accounts of the REST API), groups and client-metrics.
    #[arg(value_name = "TYPE", value_parser = kind)]
    pub(super) kind: Kind,
    /// Resource name or broker ID, or `default` for all brokers or all users.
    #[arg(value_parser = name)]
    pub(super) name: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Topic,
    Broker,
    User,
    Group,
    ClientMetrics,
}

impl Resource {
    pub(super) fn path(&self) -> String {
        let kind = match self.kind {
            Kind::Topic => "topics",
            Kind::Broker => "brokers",
            Kind::User => "users",
            Kind::Group => "groups",
            Kind::ClientMetrics => "client-metrics",
        };
        let name = utf8_percent_encode(&self.name, NON_ALPHANUMERIC);
        format!("/configs/{kind}/{name}")
    }

    /// Unwraps a response. It is empty only for the types that require Kafka.
    pub(super) fn supported(
        &self,
        response: ConfigsResponse,
    ) -> anyhow::Result<Vec<ConfigResponse>> {
        ensure!(
            !response.configs.is_empty(),
            "{self} has no configs, because the cluster does not serve Kafka"
        );
        Ok(response.configs)
    }

    /// Whether a value from `source` is set on this resource rather than inherited.
    pub(super) fn is_own(&self, source: ConfigSource) -> bool {
        match source {
            ConfigSource::Topic | ConfigSource::Broker | ConfigSource::User => true,
            ConfigSource::ClusterDefault => self.is_default(),
            ConfigSource::Default => false,
        }
    }

    /// Names a source. The REST API reports groups and client metrics as brokers.
    pub(super) fn source(&self, source: ConfigSource) -> &'static str {
        match (source, self.kind) {
            (ConfigSource::Default, _) => "Default",
            (ConfigSource::ClusterDefault, _) => "ClusterDefault",
            (_, Kind::Topic) => "Topic",
            (_, Kind::Broker) => "Broker",
            (_, Kind::User) => "User",
            (_, Kind::Group) => "Group",
            (_, Kind::ClientMetrics) => "ClientMetrics",
        }
    }

    fn is_default(&self) -> bool {
        match self.kind {
            Kind::Broker => self.name.eq_ignore_ascii_case("default"),
            Kind::User => self.name == "default",
            Kind::Topic | Kind::Group | Kind::ClientMetrics => false,
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Topic => "topic",
            Kind::Broker => "broker",
            Kind::User => "user",
            Kind::Group => "group",
            Kind::ClientMetrics => "client metrics subscription",
        };
        if self.is_default() {
            write!(f, "the {kind} default")
        } else {
            write!(f, "{kind} {}", self.name)
        }
    }
}

/// Returns the text for a value, which is absent if the config is sensitive.
pub(super) fn shown(value: Option<&str>, source: ConfigSource) -> &str {
    match value {
        None if source != ConfigSource::Default => "(hidden)",
        None | Some("") => "-",
        Some(value) => value,
    }
}

fn kind(text: &str) -> Result<Kind, &'static str> {
    let text = text.trim().to_ascii_lowercase().replace('_', "-");
    match text.strip_suffix('s').unwrap_or(&text) {
        "topic" => Ok(Kind::Topic),
        "broker" => Ok(Kind::Broker),
        "user" => Ok(Kind::User),
        "group" => Ok(Kind::Group),
        "client-metric" => Ok(Kind::ClientMetrics),
        "client" | "ip" => Err("client IDs and IP addresses have only quotas; use `quotas`"),
        _ => Err("expected topics, brokers, users, groups or client-metrics"),
    }
}

/// Rejects the names that would reach another route even if they are percent-encoded.
fn name(text: &str) -> Result<String, &'static str> {
    let is_segment = !["", ".", ".."].contains(&text);
    is_segment
        .then(|| text.to_owned())
        .ok_or("a name cannot be empty, '.' or '..'")
}
