//! `AlterClientQuotas`.

use std::collections::BTreeMap;

use dmq_metadata::kafka::{EntityName, Quota, QuotaEntity, QuotaKey};
use dmq_metadata::{AlterClientQuotas, Command, Image, QUOTA_ENTITIES_MAX, QuotaEdit, QuotaUpdate};
use kafka_protocol::messages::alter_client_quotas_request::EntryData;
use kafka_protocol::messages::alter_client_quotas_response as response;
use kafka_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};

use super::security_batch::{self, Packing, RECORDS_MAX, too_many};
use super::{distinct, invalid_request, status};
use crate::context::Context;
use crate::error_response::{ErrorResponse as _, quota_entity};
use crate::failure::Failure;
use crate::plan::Plan;

const PACKING: Packing<QuotaUpdate> = Packing {
    changes_max: QUOTA_ENTITIES_MAX,
    bytes,
    command: |entities| Command::AlterClientQuotas(AlterClientQuotas { entities }),
};

pub(crate) fn alter_client_quotas(
    request: AlterClientQuotasRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<AlterClientQuotasResponse> {
    let entries: Vec<&EntryData> = request.entries.iter().collect();
    let (mut alterations, mut items) = (Vec::new(), Vec::new());
    for (entry, unique) in distinct(entries, |entry| parts(entry)) {
        let alteration = unique.and_then(|()| parse(entry));
        let position = alteration.map(|it| security_batch::push(&mut alterations, it));
        items.push((quota_entity(entry), position));
    }
    let records = alterations.iter().map(|it| records(it, context.image));
    if records.sum::<usize>() > RECORDS_MAX {
        return Plan::ready(request.error_response(version, &too_many("quotas")));
    }
    let plan = PACKING.plan(alterations, move |results| {
        let entries = items.into_iter().map(|(entity, item)| {
            let (code, message) = status(&item.and_then(|position| results.at(position)));
            response::EntryData::default()
                .with_entity(entity)
                .with_error_code(code)
                .with_error_message(message)
        });
        AlterClientQuotasResponse::default().with_entries(entries.collect())
    });
    plan.with_validate_only(request.validate_only)
}

/// Returns the entity's names by type. As in Kafka, the last name of a repeated type wins.
fn parts(entry: &EntryData) -> BTreeMap<&str, Option<&str>> {
    let parts = entry.entity.iter();
    parts
        .map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()))
        .collect()
}

fn parse(entry: &EntryData) -> Result<QuotaUpdate, Failure> {
    let mut entity = QuotaEntity::default();
    for (kind, name) in parts(entry) {
        let part = match kind {
            "user" => &mut entity.user,
            "client-id" => &mut entity.client_id,
            "ip" => &mut entity.ip,
            _ => {
                let message = "unknown entity type; use user, client-id or ip";
                return Err(invalid_request(message));
            }
        };
        *part = Some(name.map_or(EntityName::Default, |it| EntityName::Named(it.to_owned())));
    }
    entity.check()?;
    let mut edits = Vec::new();
    for (op, unique) in distinct(entry.ops.clone(), |op| op.key.clone()) {
        unique?;
        let name = op.key.to_string();
        let value = if op.remove { 1.0 } else { op.value };
        let quota = Quota {
            key: key(&entity, &name),
            value: value.to_string(),
        };
        match quota.check() {
            Ok(()) => {
                let value = (!op.remove).then_some(quota.value);
                edits.push(QuotaEdit { name, value });
            }
            // Removing an unknown quota succeeds in Kafka. Its name is kept out of the log.
            Err(_) if op.remove => {}
            Err(rejection) => return Err(rejection.into()),
        }
    }
    Ok(QuotaUpdate { entity, edits })
}

fn key(entity: &QuotaEntity, name: &str) -> QuotaKey {
    QuotaKey {
        entity: entity.clone(),
        name: name.to_owned(),
    }
}

/// Counts the edits that change something.
fn records(alter: &QuotaUpdate, image: &Image) -> usize {
    let differs =
        |edit: &&QuotaEdit| image.quota(&key(&alter.entity, &edit.name)) != edit.value.as_deref();
    alter.edits.iter().filter(differs).count()
}

fn bytes(alter: &QuotaUpdate) -> usize {
    let names = alter.entity.parts().filter_map(|(_, name)| name.name());
    let edits = alter.edits.iter();
    let edits = edits.flat_map(|edit| [edit.name.as_str(), edit.value.as_deref().unwrap_or("")]);
    names.chain(edits).map(str::len).sum()
}
