//! SCRAM credentials and client quotas.

use anyhow::ensure;
use dmq_ids::SeededRng;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::{AlterClientQuotasRequest, AlterUserScramCredentialsRequest};

use super::side::{Observation, Side, text};
use super::state::Entity;
use super::{pick, pick_case};

const USERS: [&str; 2] = ["alice", "b|ob%7C"];
/// Kafka's code for each mechanism, and the length of its salted password.
const MECHANISMS: [(i8, usize); 2] = [(1, 32), (2, 64)];

/// The type and name of each part of an entity.
type EntityComponents = &'static [(&'static str, Option<&'static str>)];

const CLIENTS: [EntityComponents; 4] = [
    &[("user", Some("alice"))],
    &[("user", None)],
    &[("client-id", Some("a|b"))],
    &[("user", Some("alice")), ("client-id", None)],
];
const ADDRESSES: [EntityComponents; 2] = [&[("ip", Some("192.0.2.1"))], &[("ip", None)]];
const INVALID_ENTITIES: [EntityComponents; 4] = [
    &[],
    &[("group", Some("g"))],
    &[("user", Some(""))],
    &[("user", Some("alice")), ("ip", None)],
];
const CLIENT_QUOTAS: [(&str, f64); 4] = [
    ("producer_byte_rate", 1_024.0),
    ("consumer_byte_rate", 1e15),
    ("request_percentage", 12.5),
    ("request_percentage", 0.1),
];

fn deletion(name: &str, mechanism: i8) -> ScramCredentialDeletion {
    ScramCredentialDeletion::default()
        .with_name(text(name))
        .with_mechanism(mechanism)
}

fn upsertion(rng: &mut SeededRng, name: &str) -> ScramCredentialUpsertion {
    let (mechanism, length) = pick(rng, &MECHANISMS);
    let password = rng.roll().to_be_bytes().repeat(length / 8);
    ScramCredentialUpsertion::default()
        .with_name(text(name))
        .with_mechanism(mechanism)
        .with_iterations(pick(rng, &[4_096, 16_384]))
        .with_salt(rng.roll().to_be_bytes().to_vec().into())
        .with_salted_password(password.into())
}

pub(super) async fn alter_credentials(
    side: &mut Side,
    rng: &mut SeededRng,
) -> anyhow::Result<Observation> {
    let cases = [
        "valid",
        "deletion",
        "deletion",
        "duplicate",
        "iterations",
        "mechanism",
        "empty name",
    ];
    let (case, name) = (pick_case(rng, &cases), pick(rng, &USERS));
    let (mut upsertions, mut deletions) = (vec![upsertion(rng, name)], Vec::new());
    match case {
        "deletion" => deletions.push(deletion(name, upsertions.remove(0).mechanism)),
        "duplicate" => upsertions.push(upsertion(rng, name)),
        "iterations" => upsertions[0].iterations = pick(rng, &[-1, 4_095, 16_385]),
        "mechanism" => upsertions[0].mechanism = pick(rng, &[0, 3]),
        "empty name" => upsertions[0].name = text(""),
        _ => {}
    }
    if rng.once_in(3) {
        upsertions.push(upsertion(rng, "carol"));
    }
    let request = AlterUserScramCredentialsRequest::default()
        .with_upsertions(upsertions)
        .with_deletions(deletions);
    let results = side.send(&request, 0).await?.results;
    let mut observed = Observation::new("AlterUserScramCredentials", case);
    observed.field("", "results", &results.len());
    for result in results {
        observed.error(&result.user, result.error_code);
    }
    Ok(observed)
}

/// `None` removes the quota.
fn entry<'a>(
    parts: impl Iterator<Item = (&'a str, Option<&'a str>)>,
    key: &str,
    value: Option<f64>,
) -> EntryData {
    let entity = parts.map(|(kind, name)| {
        EntityData::default()
            .with_entity_type(text(kind))
            .with_entity_name(name.map(text))
    });
    let operation = OpData::default()
        .with_key(text(key))
        .with_value(value.unwrap_or_default())
        .with_remove(value.is_none());
    EntryData::default()
        .with_entity(entity.collect())
        .with_ops(vec![operation])
}

pub(super) async fn alter_quotas(
    side: &mut Side,
    rng: &mut SeededRng,
) -> anyhow::Result<Observation> {
    let (client, (key, value)) = (pick(rng, &CLIENTS), pick(rng, &CLIENT_QUOTAS));
    let address = pick(rng, &ADDRESSES);
    let cases = [
        ("valid", client, key, Some(value)),
        ("valid", address, "connection_creation_rate", Some(5.0)),
        ("removal", client, key, None),
        (
            "invalid entity",
            pick(rng, &INVALID_ENTITIES),
            key,
            Some(value),
        ),
        ("unknown quota", client, "no_such_rate", Some(1.0)),
        ("unknown quota", address, key, Some(value)),
        ("invalid value", client, key, Some(pick(rng, &[0.0, -1.0]))),
        ("invalid value", client, "producer_byte_rate", Some(1.5)),
    ];
    let (case, parts, key, value) = pick_case(rng, &cases);
    let request = AlterClientQuotasRequest::default()
        .with_entries(vec![entry(parts.iter().copied(), key, value)])
        .with_validate_only(rng.once_in(8));
    let response = side.send(&request, pick(rng, &[0, 1])).await?;
    let mut observed = Observation::new("AlterClientQuotas", case);
    for result in response.entries {
        let parts = result.entity.iter().map(|part| {
            let name = part.entity_name.as_deref().map(str::to_owned);
            (part.entity_type.to_string(), name)
        });
        let item = format!("{:?}", parts.collect::<Entity>());
        observed.error(&item, result.error_code);
    }
    Ok(observed)
}

/// Deletes all credentials and quotas.
pub(super) async fn reset(side: &mut Side) -> anyhow::Result<()> {
    for (name, mechanism) in side.state.credentials.clone().into_keys() {
        let deletions = vec![deletion(&name, mechanism)];
        let request = AlterUserScramCredentialsRequest::default().with_deletions(deletions);
        side.send(&request, 0).await?;
    }
    for (entity, key) in side.state.quotas.clone().into_keys() {
        let parts = entity.iter();
        let parts = parts.map(|(kind, name)| (kind.as_str(), name.as_deref()));
        let entries = vec![entry(parts, &key, None)];
        let request = AlterClientQuotasRequest::default().with_entries(entries);
        side.send(&request, 1).await?;
    }
    ensure!(
        side.state.credentials.is_empty() && side.state.quotas.is_empty(),
        "failed to delete the credentials and quotas"
    );
    Ok(())
}
