//! `SET_FLAGS` enables and disables feature flags. An enabled flag signals that every broker
//! supports the feature.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, count, repeated};
use crate::rows::changes::Change;
use crate::rows::names::FlagName;
use crate::rows::property::Property;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::wire::wire_struct;
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// The maximum number of flags that can be enabled, or that a broker can advertise.
pub(super) const FLAGS_MAX: usize = 64;

/// A request to change feature flags atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetFlags {
    /// The flags to enable. Every registered broker must support them.
    pub on: Vec<FlagName>,
    /// The flags to disable. They do not need to be enabled.
    pub off: Vec<FlagName>,
}

impl Body for SetFlags {
    fn check(&self) -> Result<(), Rejection> {
        repeated(self.on.iter().chain(&self.off)).map_or(Ok(()), |flag| {
            Err(Rejection::new(
                RejectionCode::InvalidRequest,
                "flags",
                flag,
                "the flag is listed more than once",
            ))
        })
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (on, off) = (
            vec![fixtures::flag("tiered.storage")],
            vec![fixtures::flag("old")],
        );
        Some((Self { on, off }, Reply::FlagsSet(2)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let flags = vec![fixtures::flag(generators::one_of(rng, &["x", "y"]))];
        let (on, off) = if rng.once_in(4) {
            (flags, Vec::new())
        } else {
            (Vec::new(), flags)
        };
        Some(Self { on, off })
    }
}

impl SetFlags {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.image;
        let is_on = |flag: &&FlagName| image.property(&Scope::Flags, flag.as_str()).is_some();
        let on: Vec<&FlagName> = self.on.iter().filter(|flag| !is_on(flag)).collect();
        let off: Vec<&FlagName> = self.off.iter().filter(is_on).collect();
        let total = image.flags().count() + on.len() - off.len();
        if total > FLAGS_MAX {
            return Err(failed(
                total,
                &format!("at most {FLAGS_MAX} flags can be enabled"),
            ));
        }
        for flag in &on {
            if let Some(broker) = image
                .brokers()
                .find(|broker| !broker.supports_flag(flag.as_str()))
            {
                let rule = format!(
                    "broker {} does not support it; upgrade or unregister the broker",
                    broker.id
                );
                return Err(failed(flag, &rule));
            }
        }
        let put = |flag: &FlagName| {
            Change::PutProperty(Arc::new(Property {
                scope: Scope::Flags,
                name: flag.to_string(),
                value: "true".to_owned(),
            }))
        };
        let delete = |flag: &FlagName| Change::DeleteProperty(Scope::Flags.key(flag.as_str()));
        let changes: Vec<Change> = on
            .into_iter()
            .map(put)
            .chain(off.into_iter().map(delete))
            .collect();
        Ok(Decision::new(
            Reply::FlagsSet(count(changes.len())),
            changes,
        ))
    }
}

fn failed(value: impl std::fmt::Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::FeatureUpdateFailed, "flags", value, rule)
}

wire_struct! { SetFlags = SetFlags { on, off } }
