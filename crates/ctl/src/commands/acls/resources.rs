//! The flags that select the resources of ACLs, as `kafka-acls` names them.

use clap::ValueEnum;
use dmq_api::rest::kafka::KafkaAcl;

use super::lists::{self, Names};

#[derive(clap::Args)]
pub(crate) struct Resources {
    /// A topic, or `*` for all. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = lists::split)]
    topic: Vec<Names>,
    /// A group, or `*` for all. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = lists::single)]
    group: Vec<Names>,
    /// The cluster.
    #[arg(long)]
    cluster: bool,
    /// A transactional ID, or `*` for all. May be repeated.
    #[arg(long, value_name = "ID", value_parser = lists::single)]
    transactional_id: Vec<Names>,
    /// A delegation token, or `*` for all. May be repeated.
    #[arg(long, value_name = "ID", value_parser = lists::split)]
    delegation_token: Vec<Names>,
    /// The owner of delegation tokens. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", value_parser = lists::principals)]
    user_principal: Vec<Names>,
    /// How resource names are matched [default: literal].
    #[arg(long, value_name = "TYPE", ignore_case = true)]
    resource_pattern_type: Option<Pattern>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Pattern {
    /// The ACL is for the resource with this name.
    Literal,
    /// The ACL is for all resources whose names start with this one.
    Prefixed,
    /// Select literal and prefixed ACLs with exactly this name.
    Any,
    /// Select every ACL that applies to the resource, including prefixes and wildcards.
    Match,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Resource<'a> {
    /// The type, as the REST API spells it.
    pub(super) kind: &'static str,
    pub(super) name: &'a str,
    pub(super) pattern: Pattern,
}

pub(super) const CLUSTER: Resource<'static> = Resource {
    kind: "CLUSTER",
    name: "kafka-cluster",
    pattern: Pattern::Literal,
};

impl Resources {
    pub(super) fn all(&self) -> Vec<Resource<'_>> {
        let pattern = self.resource_pattern_type.unwrap_or(Pattern::Literal);
        let mut all = Vec::new();
        for (kind, names) in [
            ("TOPIC", &self.topic),
            ("GROUP", &self.group),
            ("TRANSACTIONAL_ID", &self.transactional_id),
            ("DELEGATION_TOKEN", &self.delegation_token),
            ("USER", &self.user_principal),
        ] {
            all.extend(lists::all(names).map(|name| Resource {
                kind,
                name,
                pattern,
            }));
        }
        if self.cluster {
            // The cluster has only one name, so a prefix is meant for the other resources.
            let pattern = match pattern {
                Pattern::Prefixed => Pattern::Literal,
                other => other,
            };
            all.push(Resource { pattern, ..CLUSTER });
        }
        all
    }

    /// Returns the filter of `acls list`. Without resources, it checks only the pattern type.
    pub(super) fn filter(&self) -> impl Fn(&KafkaAcl) -> bool {
        let all = self.all();
        let stored = self.resource_pattern_type.and_then(Pattern::stored);
        move |acl: &KafkaAcl| {
            if all.is_empty() {
                stored.is_none_or(|stored| stored == acl.pattern_type)
            } else {
                all.iter().any(|resource| resource.selects(acl))
            }
        }
    }
}

impl Pattern {
    /// Returns the REST API's name, or `None` for a pattern that can only select ACLs.
    pub(super) fn stored(self) -> Option<&'static str> {
        match self {
            Self::Literal => Some("LITERAL"),
            Self::Prefixed => Some("PREFIXED"),
            Self::Any | Self::Match => None,
        }
    }
}

impl Resource<'_> {
    pub(super) fn selects(&self, acl: &KafkaAcl) -> bool {
        let has_name = self.name == acl.resource_name;
        let is_prefixed = acl.pattern_type == "PREFIXED";
        self.kind == acl.resource_type
            && match self.pattern {
                Pattern::Literal => has_name && !is_prefixed,
                Pattern::Prefixed => has_name && is_prefixed,
                Pattern::Any => has_name,
                Pattern::Match if is_prefixed => self.name.starts_with(&acl.resource_name),
                Pattern::Match => has_name || acl.resource_name == "*",
            }
    }
}
