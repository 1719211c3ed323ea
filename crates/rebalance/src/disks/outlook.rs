//! Follows a whole plan through the brokers' directories.
//!
//! The worst case of a whole plan puts all large replicas into one directory, which would rule out
//! ordinary drains. So the moves are played in order, once for each directory that may win ties.

use std::collections::BTreeMap;

use dmq_metadata::{BrokerId, Image, Partition};

use super::{DiskWait, Disks, Forecast, NO_LIMIT, percent};
use crate::sizes::Snapshot;

#[derive(Clone)]
pub(crate) struct Outlook<'a> {
    sizes: &'a Snapshot,
    max_percent: u32,
    /// The brokers whose space is known.
    brokers: BTreeMap<BrokerId, BrokerOutlook<'a>>,
}

#[derive(Clone)]
struct BrokerOutlook<'a> {
    disks: Disks<'a>,
    scenarios: Vec<Scenario>,
    /// The bytes that leave each pool. They make no room, because moves can end in any order.
    freed: Vec<u128>,
}

#[derive(Clone)]
struct Scenario {
    /// Like [`Disks::open`], in the order in which the directories win ties.
    open: Vec<(usize, usize)>,
    logs: Vec<u64>,
    used: Vec<u128>,
}

impl Scenario {
    /// Returns the directory and pool of the next replica.
    fn next(&self) -> (usize, usize) {
        let open = self.open.iter().copied();
        open.min_by_key(|(at, _)| self.logs[*at])
            .unwrap_or_default()
    }

    fn add(&mut self, bytes: u64) {
        let (directory, pool) = self.next();
        self.logs[directory] += 1;
        self.used[pool] += u128::from(bytes);
    }
}

impl<'a> Outlook<'a> {
    /// Starts with the copies that are in progress.
    pub(crate) fn new(image: &'a Image, sizes: &'a Snapshot, max_percent: u32) -> Self {
        let mut forecast = Forecast::new(image, sizes);
        let brokers = sizes.reports.keys().filter_map(|id| {
            let disks = forecast.disks(*id)?.clone();
            let scenario = |first: usize| {
                let mut scenario = Scenario {
                    open: [&disks.open[first..], &disks.open[..first]].concat(),
                    logs: disks.report.directories.iter().map(|it| it.logs).collect(),
                    used: disks.used.clone(),
                };
                for bytes in &disks.unplaced {
                    scenario.add(*bytes);
                }
                scenario
            };
            let scenarios = (0..disks.open.len()).map(scenario).collect();
            let freed = vec![0; disks.used.len()];
            Some((
                *id,
                BrokerOutlook {
                    disks,
                    scenarios,
                    freed,
                },
            ))
        });
        Self {
            sizes,
            max_percent,
            brokers: brokers.collect(),
        }
    }

    /// Returns how much more a broker can hold if its directories fill evenly, or -1 if all are
    /// beyond the limit.
    pub(crate) fn headroom(&self, id: BrokerId) -> Option<i64> {
        let BrokerOutlook {
            disks, scenarios, ..
        } = self.limited(id)?;
        let pools = disks.report.pools.iter().enumerate();
        let open = pools.filter(|(at, _)| disks.open.iter().any(|it| it.1 == *at));
        let rooms = open.filter_map(|(at, pool)| {
            let limit = u128::from(pool.space.capacity_bytes) * u128::from(self.max_percent) / 100;
            limit.checked_sub(scenarios[0].used[at])
        });
        let room = rooms.reduce(u128::saturating_add);
        Some(room.map_or(-1, |it| i64::try_from(it).unwrap_or(i64::MAX)))
    }

    /// Fails if a new replica of this size can take a directory beyond the limit.
    pub(crate) fn check(&self, id: BrokerId, bytes: u64) -> Result<(), DiskWait> {
        self.limited(id).map_or(Ok(()), |broker| {
            let usage = broker.scenarios.iter().map(|it| {
                let (_, pool) = it.next();
                (pool, it.used[pool] + u128::from(bytes))
            });
            broker.disks.check(id, usage, self.max_percent)
        })
    }

    /// Adds the replicas that a move creates.
    pub(crate) fn arrive(&mut self, partition: &Partition, to: &[BrokerId]) {
        let bytes = self.sizes.partition_bytes(partition).unwrap_or(0);
        for id in to.iter().filter(|id| !partition.is_replica(**id)) {
            let broker = self.brokers.get_mut(id).into_iter();
            broker
                .flat_map(|it| &mut it.scenarios)
                .for_each(|it| it.add(bytes));
        }
    }

    /// Removes the replicas that a move deletes.
    pub(crate) fn depart(&mut self, partition: &Partition, to: &[BrokerId]) {
        for id in partition.replicas.iter().filter(|id| !to.contains(id)) {
            if let Some(broker) = self.brokers.get_mut(id)
                && let Some((held, directory)) = broker.disks.report.locate(partition.key())
            {
                // An incomplete replica was charged in full.
                let is_charged = !partition.is_in_sync(*id);
                let charged = is_charged.then(|| self.sizes.largest_bytes(partition.key()));
                let pool = broker.disks.report.pool_of(directory);
                broker.freed[pool] += u128::from(charged.unwrap_or(held));
                for scenario in &mut broker.scenarios {
                    scenario.logs[directory] = scenario.logs[directory].saturating_sub(1);
                }
            }
        }
    }

    /// Returns how full a broker's disks end up together.
    pub(crate) fn percent(&self, id: BrokerId) -> Option<u64> {
        let broker = self.brokers.get(&id)?;
        let used: u128 = broker.scenarios[0].used.iter().sum();
        let used = used.saturating_sub(broker.freed.iter().sum());
        Some(percent(used, broker.disks.report.space?.capacity_bytes))
    }

    /// Returns how full a broker's fullest directory can end up, and its path.
    pub(crate) fn fullest(&self, id: BrokerId) -> Option<(u64, String)> {
        let broker = self.brokers.get(&id)?;
        let usage = broker
            .scenarios
            .iter()
            .flat_map(|it| it.used.iter().enumerate());
        let usage = usage.map(|(pool, used)| (pool, used.saturating_sub(broker.freed[pool])));
        let (percent, pool) = broker.disks.fullest(usage)?;
        Some((percent, broker.disks.report.path_of(pool)))
    }

    fn limited(&self, id: BrokerId) -> Option<&BrokerOutlook<'a>> {
        self.brokers
            .get(&id)
            .filter(|_| self.max_percent < NO_LIMIT)
    }
}
