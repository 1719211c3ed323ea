//! Resolves the brokers' advertised hosts in the background, so that a slow DNS server delays no probe.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use dmq_metadata::Host;
use tokio::net::lookup_host;
use tokio::task::JoinSet;

use crate::config::without_brackets;

/// The time to live of a record in Kubernetes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// Each lookup blocks a thread.
const LOOKUPS_MAX: usize = 8;
const ADDRESSES_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Names {
    known: BTreeMap<Host, Name>,
    lookups: JoinSet<(Host, Option<Vec<IpAddr>>)>,
}

#[derive(Default)]
struct Name {
    addresses: Vec<IpAddr>,
    looked_up_at: Option<Duration>,
    used_at: Duration,
}

impl Names {
    /// Returns the addresses that the host last had, and none until a lookup has succeeded.
    pub(super) fn resolve(&mut self, host: &Host, now: Duration) -> Vec<IpAddr> {
        if let Ok(ip) = without_brackets(host.as_str()).parse() {
            return vec![ip];
        }
        let name = self.known.entry(host.clone()).or_default();
        name.used_at = now;
        let is_due = (name.looked_up_at).is_none_or(|at| now >= at + REFRESH_INTERVAL);
        if is_due && self.lookups.len() < LOOKUPS_MAX {
            name.looked_up_at = Some(now);
            let host = host.clone();
            self.lookups.spawn(async move {
                let addresses = look_up(&host).await;
                (host, addresses)
            });
        }
        name.addresses.clone()
    }

    /// Stores the results of the lookups, and forgets the hosts that no broker has any longer.
    pub(super) fn refresh(&mut self, now: Duration) {
        self.known
            .retain(|_, name| now < name.used_at + REFRESH_INTERVAL);
        while let Some(result) = self.lookups.try_join_next() {
            if let Ok((host, Some(addresses))) = result
                && let Some(name) = self.known.get_mut(&host)
            {
                name.addresses = addresses;
            }
        }
    }
}

async fn look_up(host: &Host) -> Option<Vec<IpAddr>> {
    let found = lookup_host((host.as_str(), 0)).await;
    let found = found.inspect_err(|error| {
        tracing::debug!(%host, %error, "failed to resolve a Kafka broker's host");
    });
    let mut addresses: Vec<IpAddr> = found.ok()?.map(|address| address.ip()).collect();
    // DNS servers rotate their records, but the same ones must be kept each time.
    addresses.sort_unstable();
    addresses.truncate(ADDRESSES_MAX);
    Some(addresses)
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use super::*;

    #[tokio::test]
    async fn name_is_resolved_in_the_background_and_forgotten_when_unused() {
        let (mut names, now) = (Names::default(), Duration::ZERO);
        let literal = Host::parse("[::1]").unwrap();
        assert_eq!(names.resolve(&literal, now), [Ipv6Addr::LOCALHOST]);
        let host = Host::parse("localhost").unwrap();
        assert!(names.resolve(&host, now).is_empty());
        while !names.lookups.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
            names.refresh(now);
        }
        let addresses = names.resolve(&host, now);
        assert!(addresses.contains(&Ipv4Addr::LOCALHOST.into()));
        assert!(names.lookups.is_empty());
        names.refresh(now + REFRESH_INTERVAL);
        assert!(names.known.is_empty());
    }
}
