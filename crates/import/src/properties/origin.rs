//! Checks that the file belongs to the cluster whose log is imported. It rarely has the cluster ID,
//! so it is also compared with the voters, and with the listeners that the controllers registered.

use std::collections::BTreeSet;
use std::net::IpAddr;

use dmq_kafka::migrate::import::Endpoint;

use super::file::items;
use super::security;
use super::table::{LISTENERS, PROTOCOL_MAP, PROTOCOLS, VOTERS};
use super::translator::Translator;
use crate::list;

const CLUSTER_ID: &str = "cluster.id";
const ADVERTISED: &str = "advertised.listeners";
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
const ADVICE: &str = "the file seems to be another cluster's, so pass the one that these \
                      controllers ran with";

pub(super) fn check(translator: &mut Translator<'_>, listener: &str) {
    let request = translator.request;
    let cluster = request.cluster_id.as_str();
    if translator.value(CLUSTER_ID).is_some_and(|id| id != cluster) {
        let text = format!("the directories belong to cluster {cluster}; {ADVICE}");
        translator.block(CLUSTER_ID, &text);
    }
    if request.overview.voters.is_empty() && !request.voters.is_empty() {
        check_static_voters(translator);
    }
    let registered = &request.overview.endpoints;
    if !registered.is_empty() {
        check_protocol(translator, listener, registered);
        check_addresses(translator, registered);
    }
}

fn check_static_voters(translator: &mut Translator<'_>) {
    let voters = items(translator.value(VOTERS).unwrap_or_default());
    let ids: BTreeSet<u32> = voters
        .filter_map(|it| it.split_once('@')?.0.parse().ok())
        .collect();
    let actual = translator.request.voters;
    if !ids.is_empty() && ids != *actual {
        let text = format!("the directories have the voters {}; {ADVICE}", list(actual));
        translator.block(VOTERS, &text);
    }
}

/// A mismatch cannot be accepted, because it could leave the listener without authentication.
fn check_protocol(translator: &mut Translator<'_>, listener: &str, registered: &[Endpoint]) {
    let Some(features) = security::protocol(translator, listener) else {
        return;
    };
    let is_same = |endpoint: &Endpoint| {
        let mut known = (0_i16..).zip(PROTOCOLS);
        endpoint.name.eq_ignore_ascii_case(listener)
            && known.any(|(id, (_, needed))| id == endpoint.protocol && needed == features)
    };
    if !registered.iter().any(is_same) {
        let text = format!("no controller has registered {listener} with this protocol; {ADVICE}");
        translator.fail(PROTOCOL_MAP, &text);
    }
}

/// One shared address is enough, because a controller that binds all addresses registers its host's
/// own name, which the file need not use.
fn check_addresses(translator: &mut Translator<'_>, registered: &[Endpoint]) {
    let keys = [ADVERTISED, LISTENERS, VOTERS, BOOTSTRAP_SERVERS];
    let given = keys.into_iter().filter_map(|key| translator.find(key));
    // For each pair of addresses, whether the hosts and the ports are the same.
    let mut matches = Vec::new();
    for (host, port) in given.flat_map(|it| items(it.value)).filter_map(address) {
        let compare = |it: &Endpoint| (is_same_host(host, &it.host), port == it.port);
        matches.extend(registered.iter().map(compare));
    }
    if matches.contains(&(Some(true), true)) {
        return;
    }
    let is_undecided = matches.contains(&(None, true)) && !matches.contains(&(Some(false), true));
    let known = list(
        registered
            .iter()
            .map(|it| format!("{}:{}", it.host, it.port)),
    );
    let text = format!("the controllers have registered {known}, and the file has none of these");
    if matches.is_empty() || is_undecided {
        translator.warn(
            ADVERTISED,
            &format!("{text}; make sure that it is this cluster's"),
        );
    } else {
        translator.block(
            ADVERTISED,
            &format!("{text}; unless it has their aliases, {ADVICE}"),
        );
    }
}

/// Parses `HOST:PORT`, which may follow `ID@` or `NAME://`. Returns `None` for a wildcard.
fn address(item: &str) -> Option<(&str, u16)> {
    let (host, port) = item.rsplit(['@', '/']).next()?.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let is_wildcard = host.is_empty() || host.parse().is_ok_and(|it: IpAddr| it.is_unspecified());
    (!is_wildcard).then_some((host, port.parse().ok()?))
}

/// Returns `None` if only a lookup on the controller's host could tell. A name may omit its domain.
fn is_same_host(left: &str, right: &str) -> Option<bool> {
    let ip = |host: &str| match host {
        "localhost" => Some(IpAddr::from([127, 0, 0, 1])),
        _ => host.parse().ok(),
    };
    match (ip(left), ip(right)) {
        (Some(left), Some(right)) if left.is_loopback() == right.is_loopback() => {
            Some(left == right)
        }
        (None, None) => {
            let mut labels = left.split('.').zip(right.split('.'));
            Some(labels.all(|(left, right)| left.eq_ignore_ascii_case(right)))
        }
        _ => None,
    }
}
