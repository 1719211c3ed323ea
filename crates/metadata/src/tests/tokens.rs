//! Tests for delegation tokens.

use dmq_ids::Rng;

use super::fixtures::Cluster;
use super::generators::one_of;
use super::security::{alter_scram, credential};
use crate::events::EventKind;
use crate::fixtures::{serving, serving_at};
use crate::kafka::{DelegationToken, RENEWERS_MAX, ScramMechanism};
use crate::{
    Command, FeatureLevel, RejectionCode, RemoveExpiredTokens, Reply, SetTokenExpiry, WallTime,
};

pub(crate) fn token(id: &str, expires_at: i64) -> DelegationToken {
    DelegationToken {
        id: id.to_owned(),
        owner: "User:ann".to_owned(),
        requester: "User:admin".to_owned(),
        renewers: vec!["User:a|b".to_owned()],
        issued_at: WallTime(1),
        expires_at: WallTime(expires_at),
        renewable_until: WallTime(i64::MAX - 1),
    }
}

pub(crate) fn set_expiry(id: &str, time: Option<i64>) -> Command {
    let (id, expires_at) = (id.to_owned(), time.map(WallTime));
    Command::SetTokenExpiry(SetTokenExpiry { id, expires_at })
}

fn owned(id: &str, user: &str) -> DelegationToken {
    DelegationToken {
        owner: format!("User:{user}"),
        ..token(id, i64::MAX)
    }
}

fn ids(cluster: &Cluster) -> Vec<&str> {
    let tokens = cluster.image.delegation_tokens();
    tokens.map(|token| token.id.as_str()).collect()
}

#[test]
fn renewal_neither_revives_a_token_nor_exceeds_its_lifetime() {
    let mut cluster = serving(1);
    for id in ["kept", "removed", "shortened"] {
        cluster.expect(Command::CreateToken(token(id, i64::MAX - 9)));
    }
    cluster.expect(set_expiry("removed", None));
    cluster.expect(set_expiry("shortened", Some(1)));
    for (id, changed) in [("kept", 1), ("removed", 0), ("shortened", 0)] {
        let reply = cluster.expect(set_expiry(id, Some(i64::MAX)));
        assert_eq!(reply, Reply::KafkaUpdated(changed), "{id}");
    }
    let tokens = cluster.image.delegation_tokens();
    assert!(tokens.map(|it| it.expires_at.0).eq([i64::MAX - 1, 1]));
}

#[test]
fn removal_takes_only_expired_tokens_and_is_in_the_history() {
    let mut cluster = serving(1);
    for (id, expires_at) in [("old", 4), ("valid", 5)] {
        cluster.expect(Command::CreateToken(token(id, expires_at)));
    }
    let now = WallTime(5);
    cluster.expect(Command::RemoveExpiredTokens(RemoveExpiredTokens { now }));
    assert_eq!(ids(&cluster), ["valid"]);
    let event = cluster.image.history().latest(EventKind::TokenExpired);
    let expected = r#"expired delegation token old of "User:ann""#;
    assert_eq!(event.unwrap().message, expected);
}

#[test]
fn tokens_take_no_more_than_their_share_of_the_budget() {
    let mut cluster = serving(1);
    let create = |id: &str| Command::CreateToken(owned(id, id));
    let size = crate::rows::size::property(&owned("zz", "zz").to_property());
    cluster.state_budget = Some(8 * 100 * size);
    for id in (0..100).map(|id| format!("{id:02}")) {
        cluster.expect(create(&id));
    }
    assert_eq!(cluster.reject(create("zz")).field.unwrap(), "tokenBytes");
    cluster.expect(set_expiry("20", Some(i64::MAX)));
    cluster.expect(set_expiry("20", None));
    cluster.expect(create("zz"));
}

#[test]
fn owner_cannot_take_the_room_of_the_others() {
    let large = |id: usize| {
        Command::CreateToken(DelegationToken {
            renewers: vec![format!("User:{}", "r".repeat(1_000)); RENEWERS_MAX],
            ..owned(&id.to_string(), "ann")
        })
    };
    let [mut older, mut cluster] = [10, 11].map(|level| serving_at(FeatureLevel(level), 1));
    (older.state_budget, cluster.state_budget) = (Some(128 << 20), Some(128 << 20));
    for id in 0..47 {
        older.expect(large(id));
    }
    for id in 0..3 {
        cluster.expect(large(id));
    }
    assert_eq!(cluster.reject(large(3)).field.unwrap(), "owner");
    cluster.expect(Command::CreateToken(owned("other", "bob")));
    // A renewal takes no more room, and a removal frees it.
    cluster.expect(set_expiry("0", Some(i64::MAX)));
    cluster.expect(set_expiry("1", None));
    cluster.expect(large(3));
    assert_eq!(cluster.reject(large(4)).field.unwrap(), "owner");
}

/// Returns a cluster in which `ann` and `bob` have a password, and `cy` has none.
fn with_users(level: u32) -> Cluster {
    let mut cluster = serving_at(FeatureLevel(level), 1);
    cluster.expect(alter_scram(&["ann", "bob"].map(credential), &[]));
    let requested = DelegationToken {
        requester: "User:ann".to_owned(),
        ..owned("by-ann", "bob")
    };
    let renewed = DelegationToken {
        renewers: vec!["User:ann".to_owned()],
        ..owned("of-bob", "bob")
    };
    for token in [
        requested,
        owned("of-ann", "ann"),
        renewed,
        owned("of-cy", "cy"),
    ] {
        cluster.expect(Command::CreateToken(token));
    }
    cluster
}

#[test]
fn tokens_end_with_the_credential_of_their_owner_or_requester() {
    let (mut rotated, mut second) = (credential("ann"), credential("ann"));
    rotated.stored_key[0] ^= 1;
    second.user.mechanism = ScramMechanism::Sha512;
    let all = ["by-ann", "of-ann", "of-bob", "of-cy"];
    for (command, changed, left) in [
        (alter_scram(&[rotated], &[]), 1, &all[2..]),
        (alter_scram(&[], &["ann"]), 1, &all[2..]),
        (alter_scram(&[second.clone()], &["ann"]), 2, &all[2..]),
        (alter_scram(&[credential("cy")], &[]), 1, &all[..3]),
        (alter_scram(&[second], &[]), 1, &all[..]),
        (alter_scram(&[credential("ann")], &[]), 1, &all[..]),
        (alter_scram(&[], &["cy"]), 0, &all[..]),
    ] {
        for (level, left) in [(10, &all[..]), (11, left)] {
            let mut cluster = with_users(level);
            let reply = cluster.expect(command.clone());
            assert_eq!(reply, Reply::KafkaUpdated(changed), "{command:?}");
            assert_eq!(ids(&cluster), left, "{command:?} at level {level}");
        }
    }
}

#[test]
fn token_needs_its_level_and_principals_that_brokers_can_parse() {
    let create = Command::CreateToken(token("a", 1));
    let mut older = serving_at(FeatureLevel::EVENTS, 1);
    assert_eq!(older.reject(create).code, RejectionCode::UnsupportedVersion);
    let many = vec!["User:a".to_owned(); RENEWERS_MAX + 1];
    for renewers in [vec!["ann".to_owned()], many] {
        let invalid = DelegationToken {
            renewers,
            ..token("a", 1)
        };
        assert!(Command::CreateToken(invalid).check().is_err());
    }
}

#[test]
fn any_token_is_read_back_from_its_row() {
    for seed in 0..200 {
        let rng = &mut Rng::new(seed);
        let count = rng.below(3);
        let mut principal = || {
            let parts = [(); 3].map(|()| one_of(rng, &["|", "%", "%7C", "%25", "é", ":", ""]));
            format!("User:{}", parts.concat())
        };
        let token = DelegationToken {
            owner: principal(),
            renewers: (0..count).map(|_| principal()).collect(),
            ..token("a", -1)
        };
        let read = DelegationToken::from_property(&token.to_property());
        assert_eq!(read, Some(token), "seed {seed}");
    }
}
