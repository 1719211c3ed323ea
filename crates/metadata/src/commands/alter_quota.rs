//! `ALTER_CLIENT_QUOTAS` sets and removes the quotas of Kafka's clients.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::kafka::{Quota, QuotaEntity, QuotaKey};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::{wire_list, wire_struct};
#[cfg(test)]
use crate::tests::{generators, security};

/// The maximum number of entities in one command.
pub const QUOTA_ENTITIES_MAX: usize = 10_000;

/// A request to change the quotas of several entities atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterClientQuotas {
    /// Each entity may appear only once.
    pub entities: Vec<QuotaUpdate>,
}

/// The edits to the quotas of one entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaUpdate {
    pub entity: QuotaEntity,
    /// At most one edit per quota.
    pub edits: Vec<QuotaEdit>,
}

/// A change to a single quota.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaEdit {
    pub name: String,
    /// See [`Quota::value`]. `None` removes the quota. As in Kafka, its name is then not validated.
    pub value: Option<String>,
}

impl From<QuotaUpdate> for AlterClientQuotas {
    fn from(update: QuotaUpdate) -> Self {
        let entities = vec![update];
        Self { entities }
    }
}

impl QuotaUpdate {
    fn check(&self) -> Result<(), Rejection> {
        self.entity.check()?;
        if let Some(name) = repeated(self.edits.iter().map(|edit| &edit.name)) {
            let rule = "the quota appears more than once in the request";
            let code = RejectionCode::InvalidRequest;
            return Err(Rejection::new(code, "key", name, rule));
        }
        for edit in &self.edits {
            if let Some(value) = edit.value.clone() {
                let key = self.key(edit);
                Quota { key, value }.check()?;
            }
        }
        Ok(())
    }

    fn changes(&self, image: &Image) -> Vec<Change> {
        let mut changes = Vec::new();
        for edit in &self.edits {
            let key = self.key(edit);
            if image.quota(&key) == edit.value.as_deref() {
                continue;
            }
            changes.push(match edit.value.clone() {
                Some(value) => Change::PutProperty(Arc::new(Quota { key, value }.to_property())),
                None => Change::DeleteProperty(key.key()),
            });
        }
        changes
    }

    fn key(&self, edit: &QuotaEdit) -> QuotaKey {
        QuotaKey {
            entity: self.entity.clone(),
            name: edit.name.clone(),
        }
    }
}

impl Body for AlterClientQuotas {
    fn check(&self) -> Result<(), Rejection> {
        let (code, count) = (RejectionCode::InvalidRequest, self.entities.len());
        if count > QUOTA_ENTITIES_MAX {
            let rule = format!("a request can change at most {QUOTA_ENTITIES_MAX} entities");
            return Err(Rejection::new(code, "entities", count, &rule));
        }
        self.entities.iter().try_for_each(QuotaUpdate::check)?;
        repeated(self.entities.iter().map(|alter| &alter.entity)).map_or(Ok(()), |entity| {
            let rule = "the entity appears more than once in the request";
            Err(Rejection::new(code, "entity", entity, rule))
        })
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let entity = QuotaEntity {
            client_id: Some(crate::rows::kafka::EntityName::Default),
            ..security::user("ann")
        };
        let edits = vec![
            security::quota_edit("request_percentage", Some("12.5")),
            security::quota_edit("producer_byte_rate", None),
        ];
        let update = QuotaUpdate { entity, edits };
        Some((update.into(), Reply::KafkaUpdated(2)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let entity = security::user(generators::one_of(rng, &["ann", "a|b"]));
        let name = generators::one_of(rng, &["producer_byte_rate", "request_percentage"]);
        let value = generators::one_of(rng, &[None, Some("100"), Some("0.5")]);
        let edits = vec![security::quota_edit(name, value)];
        Some(QuotaUpdate { entity, edits }.into())
    }
}

impl AlterClientQuotas {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let changes = self.entities.iter().flat_map(|alter| alter.changes(image));
        Ok(Decision::for_kafka(changes.collect()))
    }
}

wire_struct! { QuotaUpdate = QuotaUpdate { entity, edits } }
wire_struct! { QuotaEdit = QuotaEdit { name, value } }
wire_struct! { AlterClientQuotas = AlterClientQuotas { entities } }
wire_list!(QuotaUpdate);
wire_list!(QuotaEdit);
