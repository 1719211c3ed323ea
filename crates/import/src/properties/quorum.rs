//! Gives the nodes the addresses and, where possible, the IDs of the voters.

use std::collections::BTreeSet;
use std::net::IpAddr;

use dmq_kafka::migrate::export::Controller;
use dmq_metadata::Host;
use dmq_settings::table::{
    CLUSTER_ID, CLUSTER_NODES, KAFKA_LISTENER_NAME, KAFKA_NODE_ID_BASE, KAFKA_PORT, NODE_ID,
    SERVER_HOST, SERVER_PORT,
};

use super::file::items;
use super::table::{self, LISTENER_NAMES, LISTENERS, ROLES, VOTERS};
use super::translation::quoted;
use super::translator::Translator;
use crate::{DEFAULT_ID_BASE, list};

/// The peer port of the installation guide. KRaft controllers usually have it, hence the others.
const PEER_PORTS: std::ops::RangeInclusive<u16> = 9093..=u16::MAX;
const PEER_PORT_STEP: usize = 100;
const SIZES: [usize; 4] = [1, 3, 5, 7];
const VOTERS_MAX: usize = 32;

/// An entry of `listeners`.
struct Listener<'a> {
    name: &'a str,
    host: &'a str,
    port: u16,
}

/// Translates the identity and the addresses, and returns the name of the controller's listener.
pub(super) fn translate(translator: &mut Translator<'_>) -> Option<String> {
    if !translator.has_role("controller") {
        let text = "it does not include `controller`; pass the file of a controller";
        translator.fail(ROLES, text);
        return None;
    }
    let mut names = items(translator.value(LISTENER_NAMES).unwrap_or_default());
    let Some(name) = names.next().map(str::to_ascii_uppercase) else {
        translator.fail(LISTENER_NAMES, "it is not set; add it to the file");
        return None;
    };
    if names.next().is_some() {
        let text = format!("a node has one Kafka listener; move every client to {name}");
        translator.block(LISTENER_NAMES, &text);
    }
    translator.listener.clone_from(&name);
    match voters(translator) {
        Ok(voters) => nodes(translator, &voters),
        Err(text) => translator.fail(VOTERS, &text),
    }
    translator.set(KAFKA_LISTENER_NAME, &name);
    Some(name)
}

/// Returns the voters in ID order. If the log lists them, KRaft ignores those in the file.
fn voters(translator: &mut Translator<'_>) -> Result<Vec<Controller>, String> {
    let (logged, listener) = (&translator.request.overview.voters, &translator.listener);
    let mut voters = Vec::new();
    for (id, endpoints) in logged {
        let mut endpoints = endpoints.iter();
        let found = endpoints.find(|(name, ..)| name.eq_ignore_ascii_case(listener));
        let found = found.and_then(|(_, host, port)| Some((Host::parse(host).ok()?, *port)));
        let missing = || format!("the log has no address of the listener {listener} of voter {id}");
        let (host, port) = found.ok_or_else(missing)?;
        let id = id.cast_signed();
        voters.push(Controller { id, host, port });
    }
    if voters.is_empty() {
        let text = translator.value(VOTERS);
        let text = text.ok_or("it is not set, but the quorum is static; add it to the file")?;
        voters = items(text).map(str::parse).collect::<Result<_, &str>>()?;
    }
    voters.sort_by_key(|voter| voter.id);
    let is_repeated = voters.windows(2).any(|pair| pair[0].id == pair[1].id);
    if is_repeated || !(1..=VOTERS_MAX).contains(&voters.len()) {
        return Err(format!(
            "expected 1 to {VOTERS_MAX} voters with different IDs"
        ));
    }
    if !SIZES.contains(&voters.len()) {
        let text = format!(
            "there are {} voters, but the quorum must start with 1, 3, 5 or 7 nodes; add one to \
             `{CLUSTER_NODES}` afterwards, or remove one",
            voters.len()
        );
        translator.block(VOTERS, &text);
    }
    Ok(voters)
}

/// Chooses the ID base, and returns the node ID for each voter.
fn node_ids(translator: &mut Translator<'_>, voters: &[Controller]) -> Vec<i64> {
    let request = translator.request;
    let is_broker =
        |id: i64| u32::try_from(id).is_ok_and(|id| request.overview.brokers.contains(&id));
    let old: Vec<i64> = voters.iter().map(|voter| voter.id.into()).collect();
    let matching = voters.first().map_or(0, |first| first.id - 1);
    let is_combined = translator.has_role("broker") || old.iter().any(|id| is_broker(*id));
    let usual = if is_combined {
        DEFAULT_ID_BASE
    } else {
        matching
    };
    let base = request.id_base.unwrap_or(usual);
    translator.result.id_base = Some(base);
    translator.set(KAFKA_NODE_ID_BASE, base.to_string());
    let is_static = request.overview.voters.is_empty();
    if !is_combined && (base == matching || (is_static && base < matching)) {
        return old.iter().map(|id| id - i64::from(base)).collect();
    }
    let ids: Vec<i64> = (1..).take(old.len()).collect();
    let new = ids.iter().map(|id| id + i64::from(base));
    let taken = list(new.clone().filter(|id| is_broker(*id)));
    if !taken.is_empty() {
        let text = format!("brokers have the nodes' Kafka IDs {taken}; pass another base");
        translator.fail("--node-id-base", &text);
    }
    let (old, new) = (list(old), list(new));
    if is_static && is_combined {
        let text = format!(
            "the IDs {old} stay with the brokers of combined nodes, so the nodes get {new}; \
             replace this key on every broker with controller.quorum.bootstrap.servers"
        );
        translator.warn(VOTERS, &text);
    } else if is_static {
        let text = format!(
            "with --node-id-base={base}, the IDs {old} become {new}, and running brokers would \
             find no controller; omit that option, or restart the brokers with the new IDs"
        );
        translator.block(VOTERS, &text);
    }
    ids
}

fn nodes(translator: &mut Translator<'_>, voters: &[Controller]) {
    let id = translator.value(table::NODE_ID);
    let id = id.or_else(|| translator.value("broker.id"));
    let id = id.and_then(|id| id.parse::<i32>().ok());
    let Some(own) = voters.iter().position(|voter| Some(voter.id) == id) else {
        let ids = list(voters.iter().map(|voter| voter.id));
        let text = format!("it is not one of the voters ({ids}); pass the file of a voter");
        return translator.fail(table::NODE_ID, &text);
    };
    let (cluster, port) = (translator.request.cluster_id, voters[own].port);
    translator.set(CLUSTER_ID, cluster.as_str());
    let listeners = translator.value(LISTENERS).unwrap_or_default();
    let listeners: Vec<_> = items(listeners).filter_map(listener).collect();
    check_binding(translator, &listeners, &voters[own]);

    let taken = listeners.iter().map(|it| it.port);
    let taken: BTreeSet<u16> = taken.chain(voters.iter().map(|it| it.port)).collect();
    let free = PEER_PORTS.step_by(PEER_PORT_STEP);
    let free: Vec<u16> = free.filter(|port| !taken.contains(port)).collect();
    let ids = node_ids(translator, voters);
    let mut entries = Vec::new();
    for (index, (voter, id)) in voters.iter().zip(&ids).enumerate() {
        let earlier = voters[..index].iter().filter(|it| it.host == voter.host);
        let earlier = earlier.count();
        let (host, peer_port) = (quoted(voter.host.as_str()), free.get(earlier).unwrap_or(&0));
        entries.push(format!(
            "\n  - {{id: {id}, host: {host}, port: {peer_port}}}"
        ));
        let mut parts = vec![format!(
            "  node {id} replaces controller {} at {}",
            voter.id,
            voter.address()
        )];
        if voter.port != port {
            parts.push(format!("needs --{KAFKA_PORT}={}", voter.port));
        }
        if earlier > 0 {
            parts.push(format!("shares its host, so needs its own --{SERVER_PORT}"));
        }
        translator.report(&parts.join("; "));
    }
    translator.set(NODE_ID, ids[own].to_string());
    translator.set(CLUSTER_NODES, entries.concat());
    translator.set(KAFKA_PORT, port.to_string());
}

fn listener(text: &str) -> Option<Listener<'_>> {
    let (name, address) = text.split_once("://")?;
    let (host, port) = address.rsplit_once(':')?;
    Some(Listener {
        name,
        host: host.trim_matches(['[', ']']),
        port: port.parse().ok()?,
    })
}

/// Compares the address that the controller binds with the one that the node will.
fn check_binding(translator: &mut Translator<'_>, listeners: &[Listener<'_>], voter: &Controller) {
    let port = voter.port;
    let mut listeners = listeners.iter();
    let Some(own) = listeners.find(|it| it.name.eq_ignore_ascii_case(&translator.listener)) else {
        return;
    };
    if own.port != port {
        let text = format!(
            "the controller binds port {}, but is reached on {port}, and a node binds the port \
             that it advertises; change the port forwarding",
            own.port
        );
        translator.block(LISTENERS, &text);
    }
    let is_loopback =
        |host: &str| host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
    let binds_all =
        own.host.is_empty() || own.host.parse().is_ok_and(|it: IpAddr| it.is_unspecified());
    let (is_same, node_binds) = if is_loopback(voter.host.as_str()) {
        (is_loopback(own.host), "only loopback")
    } else {
        (binds_all, "all addresses")
    };
    if !is_same {
        let bound = if binds_all { "all addresses" } else { own.host };
        let text = format!(
            "the controller binds {bound}, but a node binds {node_binds} unless you set \
             `{SERVER_HOST}`"
        );
        translator.warn(LISTENERS, &text);
    }
}
