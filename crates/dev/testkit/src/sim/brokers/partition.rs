//! Replicates one partition as Kafka does, and checks that it loses no acknowledged record.

mod transfers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_controller::stalls::Mark;
use dmq_ids::Rng;
use dmq_metadata::throttle::Side;
use dmq_metadata::{
    BrokerId, Command, Image, IsrMember, LeaderEpoch, LeaderRecovery, Partition, TopicRef,
    UpdatePartition,
};

use super::log::Log;
use super::{Brokers, Health, LAG_MAX, RECORD_BYTES, STEP, minimum_isr};
use crate::sim::history::Violation;
use crate::sim::params::SECOND;

/// The records that a healthy follower copies in one step.
const FETCH_MAX: u64 = 1_000;
/// How long it can take to ask a replica that has returned, and to commit an election.
const REPORT_TIME: u64 = 20 * SECOND;

#[derive(Debug, Default)]
pub(super) struct SimPartition {
    replicas: BTreeMap<BrokerId, Replica>,
    /// The records that a producer with `acks=all` knows to be stored.
    acknowledged: Log,
    /// The replicas whose records the guarantees allow the next leader to lack.
    excused: BTreeSet<BrokerId>,
    /// The brokers that have crashed since the row last changed.
    newly_crashed: BTreeSet<BrokerId>,
    pub(super) is_quiet: bool,
}

#[derive(Debug)]
struct Replica {
    /// The partition as its broker knows it.
    row: Arc<Partition>,
    log: Log,
    /// `None` unless it believes that it leads.
    leadership: Option<Leadership>,
    /// How many of its acknowledged records it had while it was in sync.
    in_sync_records: u64,
    /// Whether it has crashed since it last caught up with a leader.
    has_crashed: bool,
    /// When it was last unable to report its log.
    absent_at: u64,
}

#[derive(Debug)]
struct Leadership {
    epoch: LeaderEpoch,
    since: u64,
    high_watermark: u64,
    followers: BTreeMap<BrokerId, Follower>,
}

/// What a leader knows from a follower's fetches.
#[derive(Clone, Copy, Debug)]
struct Follower {
    end: u64,
    fetched_at: u64,
    caught_up_at: u64,
}

impl SimPartition {
    /// Gives a running broker the committed row. It may then become the leader, or delete its log.
    pub(super) fn learn(
        &mut self,
        id: BrokerId,
        row: &Arc<Partition>,
        now: u64,
    ) -> Result<(), Violation> {
        if !row.is_replica(id) {
            self.replicas.remove(&id);
            return Ok(());
        }
        let replica = self.replicas.entry(id).or_insert_with(|| Replica {
            row: Arc::clone(row),
            log: Log::default(),
            leadership: None,
            in_sync_records: 0,
            has_crashed: false,
            absent_at: now,
        });
        replica.row = Arc::clone(row);
        replica
            .leadership
            .take_if(|it| it.epoch != row.leader_epoch);
        if row.leader != Some(id) || replica.leadership.is_some() {
            return Ok(());
        }
        let kept = replica.log.shared(&self.acknowledged);
        replica.leadership = Some(Leadership {
            epoch: row.leader_epoch,
            since: now,
            high_watermark: kept,
            followers: BTreeMap::new(),
        });
        let has_more = |(other, it): &(&BrokerId, &Replica)| {
            row.is_replica(**other)
                && !self.excused.contains(*other)
                && it.log.shared(&self.acknowledged) > kept
        };
        if let Some((other, _)) = self.replicas.iter().find(has_more) {
            return Err(format!(
                "acknowledged records were lost: broker {id} leads without those that broker \
                 {other} has: {self:?}"
            ));
        }
        self.acknowledged = self.acknowledged.prefix(kept);
        self.excused.clear();
        Ok(())
    }

    /// Stops a broker's replica, which keeps a share of its log in parts per thousand.
    pub(super) fn crash(&mut self, id: BrokerId, kept: u64) {
        if let Some(replica) = self.replicas.get_mut(&id) {
            replica.log = replica.log.prefix(replica.log.end() * kept / 1_000);
            replica.leadership = None;
            replica.has_crashed = true;
            self.newly_crashed.insert(id);
        }
    }

    /// Whether the producers write nothing in this step. They pause for minutes at a time.
    pub(super) fn is_quiet(&mut self, rng: &mut Rng) -> bool {
        self.is_quiet ^= rng.once_in(if self.is_quiet { 400 } else { 40 });
        self.is_quiet
    }

    /// Lets each broker that believes it leads append `produced` records and serve its followers.
    /// Returns the ISR changes that they propose.
    pub(super) fn replicate(
        &mut self,
        image: &Image,
        brokers: &Brokers,
        produced: u64,
        now: u64,
        rng: &mut Rng,
    ) -> Result<Vec<Command>, Violation> {
        let mut proposals = Vec::new();
        for id in brokers.keys() {
            let Some(mut leader) = self.replicas.remove(id) else {
                continue;
            };
            let held = leader.log.shared(&self.acknowledged);
            let (topic, partition) = leader.row.key();
            let row = image.partition(topic, partition);
            if held < leader.in_sync_records || row.is_some_and(|row| row.is_in_sync(*id)) {
                leader.in_sync_records = held;
            }
            if !brokers[id].health.fetches_metadata() || !image.is_running(*id) {
                leader.absent_at = now;
            }
            if leader.leadership.is_some() && brokers[id].health.appends() {
                // Below the minimum ISR, only producers with `acks=1` still write.
                let is_writable = leader.row.isr.len() >= minimum_isr(image, &leader.row);
                if is_writable || rng.once_in(20) {
                    leader.log.append(leader.row.leader_epoch, produced);
                }
                if brokers[id].health.replicates() {
                    self.serve_fetches(&mut leader, image, brokers, now, rng);
                }
                if is_writable {
                    self.acknowledge(*id, &mut leader, image)?;
                }
                let proposal = leader.propose_isr(*id, image, now);
                proposals.extend(proposal.filter(|_| brokers[id].health.responds()));
            }
            self.replicas.insert(*id, leader);
        }
        Ok(proposals)
    }

    fn serve_fetches(
        &mut self,
        leader: &mut Replica,
        image: &Image,
        brokers: &Brokers,
        now: u64,
        rng: &mut Rng,
    ) {
        let Some(leadership) = &mut leader.leadership else {
            return;
        };
        for (&id, replica) in &mut self.replicas {
            let health = brokers[&id].health;
            let follows = replica.row.leader_epoch == leadership.epoch && leader.row.is_replica(id);
            if !follows || !health.replicates() || !rng.chance(900) {
                continue;
            }
            let is_throttled =
                !leader.row.is_in_sync(id) && Side::Follower.lists(image, leader.row.key(), id);
            let records = match Side::Follower.rate(image, id).filter(|_| is_throttled) {
                _ if health == Health::Slow => 1,
                Some(rate) => rate * STEP / SECOND / RECORD_BYTES,
                None => FETCH_MAX,
            };
            let shared = replica.log.shared(&leader.log);
            replica.log = leader.log.prefix(shared + records);
            let end = replica.log.end();
            replica.has_crashed &= end < leader.log.end();
            let caught_up_at = match leadership.followers.get(&id) {
                _ if end == leader.log.end() => now,
                Some(before) => before.caught_up_at,
                None => leadership.since,
            };
            let fetched_at = now;
            leadership.followers.insert(
                id,
                Follower {
                    end,
                    fetched_at,
                    caught_up_at,
                },
            );
        }
    }

    /// Advances the high watermark to what the whole ISR has, as the leader knows it.
    fn acknowledge(
        &mut self,
        id: BrokerId,
        leader: &mut Replica,
        image: &Image,
    ) -> Result<(), Violation> {
        let Some(leadership) = &mut leader.leadership else {
            return Ok(());
        };
        let others = leader.row.isr.iter().filter(|it| **it != id);
        let ends = others.map(|it| leadership.followers.get(it).map_or(0, |it| it.end));
        let end = ends.fold(leader.log.end(), u64::min);
        if end <= leadership.high_watermark {
            return Ok(());
        }
        leadership.high_watermark = end;
        let stored = leader.log.prefix(end);
        if stored.contains(&self.acknowledged) {
            self.acknowledged = stored;
        } else if !self.acknowledged.contains(&stored) && !image.allows_unclean(leader.row.topic_id)
        {
            return Err(format!(
                "two leaders acknowledged different records at one offset: {leader:?}, {self:?}"
            ));
        }
        Ok(())
    }

    /// Follows a committed change, and checks that its running ISR members have every record.
    pub(super) fn follow(
        &mut self,
        command: &Command,
        image: &Image,
        [old, new]: [&Arc<Partition>; 2],
        brokers: &Brokers,
        now: u64,
    ) -> Result<(), Violation> {
        let is_running = |id: &BrokerId| brokers[id].health != Health::Down;
        self.check_removal(command, image, [old, new])?;
        self.check_transfer(command, new)?;
        if let Command::UpdatePartition(update) = command {
            // A real leader has waited for a new member ever since it proposed the change.
            for id in new.isr.iter().filter(|id| !old.is_in_sync(**id)) {
                let replica = self.replicas.get_mut(id).filter(|it| !it.has_crashed);
                if let Some(replica) = replica.filter(|it| !it.log.contains(&self.acknowledged)) {
                    replica.log = self.acknowledged.clone();
                }
            }
            if is_running(&update.broker_id) {
                self.learn(update.broker_id, new, now)?;
            }
        }
        let allows_unclean = image.allows_unclean(new.topic_id);
        let is_unclean = new.is_unclean_successor_of(old);
        let winner = new.leader.and_then(|id| self.replicas.get(&id));
        for (&id, replica) in &self.replicas {
            let is_absent = now < replica.absent_at + REPORT_TIME;
            let is_out_of_sync = winner.is_some_and(|winner| {
                let has_diverged =
                    !winner.log.contains(&replica.log) && !replica.log.contains(&winner.log);
                replica.in_sync_records <= winner.log.shared(&self.acknowledged)
                    && (is_absent || has_diverged)
            });
            let is_excepted = is_out_of_sync || !image.compares_logs();
            if allows_unclean || (is_unclean && is_excepted) {
                self.excused.insert(id);
            }
        }
        let lacks_records = |id: &BrokerId| {
            let replica = self.replicas.get(id);
            is_running(id) && replica.is_some_and(|it| !it.log.contains(&self.acknowledged))
        };
        if new.recovery == LeaderRecovery::Recovered
            && !allows_unclean
            && new.isr.iter().any(lacks_records)
        {
            return Err(format!(
                "an in-sync replica lacks acknowledged records after {command:?}: {new:?}, {self:?}"
            ));
        }
        Ok(())
    }

    /// Checks that no replica leaves with the last copy of a record, unless the one that confirmed
    /// that has crashed afterwards.
    fn check_removal(
        &mut self,
        command: &Command,
        image: &Image,
        [old, new]: [&Arc<Partition>; 2],
    ) -> Result<(), Violation> {
        let crashed = std::mem::take(&mut self.newly_crashed);
        let was_confirmed_first = matches!(command, Command::DropReplicas(_))
            && new.isr.iter().any(|id| crashed.contains(id));
        let held = |row: &Partition| {
            let replicas = row.replicas.iter().filter_map(|id| self.replicas.get(id));
            replicas.map(|it| it.log.shared(&self.acknowledged)).max()
        };
        let is_promised = image.compares_logs() && !image.allows_unclean(new.topic_id);
        if is_promised && !was_confirmed_first && held(new) < held(old) {
            return Err(format!(
                "{command:?} dropped the last copy of acknowledged records: {self:?}"
            ));
        }
        Ok(())
    }

    /// Returns `None` unless the broker knows the same leader epoch as the controller that asks.
    pub(super) fn log(&self, id: BrokerId, epoch: LeaderEpoch) -> Option<&Log> {
        let replica = self.replicas.get(&id)?;
        (replica.row.leader_epoch == epoch).then_some(&replica.log)
    }

    pub(super) fn offset(&self, id: BrokerId, epoch: LeaderEpoch, mark: Mark) -> Option<u64> {
        let log = self.log(id, epoch)?;
        match mark {
            Mark::LogEnd => Some(log.end()),
            Mark::HighWatermark => Some(self.replicas[&id].leadership.as_ref()?.high_watermark),
        }
    }

    pub(super) fn bytes_on(&self, id: BrokerId) -> Option<u64> {
        Some(self.replicas.get(&id)?.log.end() * RECORD_BYTES)
    }
}

impl Replica {
    fn propose_isr(&self, own: BrokerId, image: &Image, now: u64) -> Option<Command> {
        let leadership = self.leadership.as_ref()?;
        let row = &self.row;
        let is_member = |id: &BrokerId| {
            let follower = leadership.followers.get(id);
            let caught_up_at = follower.map_or(leadership.since, |it| it.caught_up_at);
            let has_just_caught_up =
                follower.is_some_and(|it| it.fetched_at == now && it.end == self.log.end());
            *id == own
                || (row.is_in_sync(*id) && now < caught_up_at + LAG_MAX)
                || (has_just_caught_up && image.is_active(*id))
        };
        let isr: Vec<BrokerId> = row.replicas.iter().copied().filter(is_member).collect();
        // A leader reports its recovery only with an ISR change.
        if isr == row.isr {
            return None;
        }
        let member = |broker_id| IsrMember {
            broker_id,
            broker_epoch: image.broker(broker_id).map(|it| it.epoch),
        };
        Some(Command::UpdatePartition(UpdatePartition {
            topic: TopicRef::Id(row.topic_id),
            partition_id: row.partition_id,
            broker_id: own,
            broker_epoch: image.broker(own)?.epoch,
            leader_epoch: row.leader_epoch,
            partition_epoch: row.partition_epoch,
            new_isr: isr.into_iter().map(member).collect(),
            recovery: LeaderRecovery::Recovered,
        }))
    }
}
