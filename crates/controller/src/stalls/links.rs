//! Blames a broker for the replication links that have stalled.
//!
//! A link is everything that one follower copies from one leader. A fetch response is limited in
//! size, so a burst can starve one partition for long. Progress in any of them clears the link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_metadata::BrokerId;

use super::Observations;
use super::sample::Focus;

#[derive(Debug, Default)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "each comes from any of its partitions"
)]
pub(super) struct Link {
    /// When the follower last made progress.
    pub(super) moved_at: Option<Duration>,
    /// The age of the oldest record that the follower is known to lack.
    pub(super) lag: Duration,
    /// Whether writes wait for the follower, or would without its quarantine.
    pub(super) matters: bool,
    /// Whether overload could explain the lag.
    pub(super) is_doubtful: bool,
    /// The leader is alone in an ISR that is below its minimum, and has an eligible successor.
    pub(super) has_lonely_leader: bool,
    /// The follower is out of an ISR in which another follower has stayed.
    pub(super) has_dropped_follower: bool,
}

/// Links by leader and follower.
#[derive(Debug, Default)]
pub(super) struct Links(BTreeMap<[BrokerId; 2], Link>);

/// One broker's links to active brokers.
#[derive(Debug, Default)]
pub(super) struct Traffic<'a> {
    inbound: Direction<'a>,
    outbound: Direction<'a>,
    /// Its followers that have recently copied from any leader.
    working: BTreeSet<BrokerId>,
}

#[derive(Debug, Default)]
struct Direction<'a> {
    moved_at: Option<Duration>,
    links: Vec<(BrokerId, &'a Link)>,
}

impl Links {
    pub(super) fn entry(&mut self, leader: BrokerId, follower: BrokerId) -> &mut Link {
        self.0.entry([leader, follower]).or_default()
    }

    /// Returns only the progress that is recent enough to contradict a stall.
    pub(super) fn progress(&self, seen: &Observations<'_>) -> Self {
        let time = seen.timeouts.ambiguity;
        let recent = self
            .0
            .iter()
            .filter(|(_, it)| seen.is_within(it.moved_at, time));
        let only = |moved_at| Link {
            moved_at,
            ..Link::default()
        };
        Self(
            recent
                .map(|(ends, it)| (*ends, only(it.moved_at)))
                .collect(),
        )
    }

    /// Returns the links between active brokers that have had work but no progress for `time`.
    pub(super) fn stalled(
        &self,
        seen: &Observations<'_>,
        time: Duration,
    ) -> impl Iterator<Item = ([BrokerId; 2], &Link)> {
        (self.0.iter())
            .filter(move |(_, link)| link.lag >= time && !seen.is_within(link.moved_at, time))
            .map(|(ends, link)| (*ends, link))
            .filter(move |(ends, _)| ends.iter().all(|id| seen.image.is_active(*id)))
    }

    pub(super) fn by_broker(&self, seen: &Observations<'_>) -> BTreeMap<BrokerId, Traffic<'_>> {
        let mut all: BTreeMap<BrokerId, Traffic<'_>> = BTreeMap::new();
        let working: BTreeSet<BrokerId> = (self.0.iter())
            .filter(|(_, link)| seen.is_within(link.moved_at, seen.timeouts.gap))
            .map(|([_, follower], _)| *follower)
            .collect();
        for (&[leader, follower], link) in &self.0 {
            if seen.image.is_active(leader) {
                all.entry(follower).or_default().inbound.add(leader, link);
            }
            if seen.image.is_active(follower) {
                let traffic = all.entry(leader).or_default();
                traffic.outbound.add(follower, link);
                traffic.working.extend(working.get(&follower));
            }
        }
        all
    }
}

impl<'a> Direction<'a> {
    fn add(&mut self, peer: BrokerId, link: &'a Link) {
        self.moved_at = self.moved_at.max(link.moved_at);
        self.links.push((peer, link));
    }

    fn peers(&self, select: impl Fn(&Link) -> bool) -> Vec<BrokerId> {
        let selected = self.links.iter().filter(|(_, link)| select(link));
        selected.map(|(peer, _)| *peer).collect()
    }

    /// Progress with one peer shows that the stalls with the others are not this broker's fault.
    fn stuck_peers(&self, seen: &Observations<'_>, time: Duration) -> Vec<BrokerId> {
        self.peers(|link| link.lag >= time && !seen.is_within(self.moved_at, time))
    }
}

impl Traffic<'_> {
    pub(super) fn moved_at(&self) -> Option<Duration> {
        self.inbound.moved_at.max(self.outbound.moved_at)
    }

    /// Whether the broker has records to copy, and copies none.
    pub(super) fn cannot_follow(&self, seen: &Observations<'_>) -> bool {
        let stall = seen.timeouts.stall;
        let mut links = self.inbound.links.iter();
        links.any(|(_, link)| link.matters && link.lag >= stall)
            && !seen.is_within(self.inbound.moved_at, stall)
    }

    /// Whether the broker holds up writes as a follower, and makes no progress as a leader either.
    pub(super) fn is_blocked(&self, seen: &Observations<'_>) -> bool {
        self.cannot_follow(seen) && !seen.is_within(self.outbound.moved_at, seen.timeouts.stall)
    }

    /// Returns the peers that the broker blocks. `focus` is its wider sample, if it has one.
    pub(super) fn stuck(
        &self,
        seen: &Observations<'_>,
        focus: Option<&Focus>,
    ) -> Option<Vec<BrokerId>> {
        let timeout = seen.timeouts.stall;
        let directions = [&self.inbound, &self.outbound];
        let stuck_for = |time| directions.map(|it| it.stuck_peers(seen, time));
        let mut links = directions.into_iter().flat_map(|it| &it.links);
        let is_doubtful = links.any(|(_, link)| link.is_doubtful);
        // Late responses with occasional progress are the signs of a full request queue.
        if is_doubtful && seen.is_within(self.moved_at(), seen.timeouts.confirmation) {
            return None;
        }
        // A slow fetcher cannot explain why the broker's own followers are stuck too.
        let is_two_way = stuck_for(timeout).iter().all(|peers| !peers.is_empty());
        let is_examined = focus.is_some_and(|it| {
            let age = seen.age(it.since);
            (is_two_way && age >= seen.timeouts.gap) || (it.is_complete && age >= timeout)
        });
        let is_clear = is_examined && !is_doubtful && !seen.is_within(self.moved_at(), timeout);
        let time = if is_clear {
            timeout
        } else {
            seen.timeouts.confirmation
        };
        let [leaders, mut followers] = stuck_for(time);
        // Followers that copy from no broker at all may be the sick ones, as on shared storage.
        followers.retain(|id| !leaders.is_empty() || self.working.contains(id));
        let peers: BTreeSet<BrokerId> = leaders.into_iter().chain(followers).collect();
        several(peers.into_iter().collect())
    }

    /// Returns the followers that the broker has dropped, if the ISRs show that it is cut off.
    pub(super) fn isolated(&self, seen: &Observations<'_>) -> Option<Vec<BrokerId>> {
        let is_dropped = !self.inbound.peers(|it| it.has_dropped_follower).is_empty();
        let peers = several(self.outbound.peers(|it| it.has_lonely_leader));
        peers.filter(|_| is_dropped && !seen.is_within(self.moved_at(), seen.timeouts.confirmation))
    }

    /// Returns the leaders that the broker follows, but too slowly.
    pub(super) fn slow(&self, seen: &Observations<'_>) -> Option<Vec<BrokerId>> {
        let timeout = seen.timeouts.stall;
        let is_slow =
            |it: &Link| it.lag >= timeout && seen.is_within(it.moved_at, seen.timeouts.gap);
        several(self.inbound.peers(is_slow))
    }
}

/// With a single peer, either broker could be at fault.
fn several(peers: Vec<BrokerId>) -> Option<Vec<BrokerId>> {
    (peers.len() > 1).then_some(peers)
}
