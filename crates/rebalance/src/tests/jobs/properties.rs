//! Runs several jobs among failing brokers, small disks, administrators and other clients.

use dmq_ids::Rng;
use dmq_metadata::{DeleteTopic, SetCordon, min_isr, throttle};

use super::*;

/// How many replicas fill a disk, and how many stay within the default limit.
const DISK: (u64, usize) = (8, 6);

fn replicas(rng: &mut Rng) -> Vec<u32> {
    let (first, count) = (rng.scaled(BROKERS), 2 + rng.scaled(2));
    (first..first + count).map(|it| 1 + it % BROKERS).collect()
}

impl Controller {
    fn keys(&self) -> Vec<PartitionKey> {
        self.image.partitions().map(|it| it.key()).collect()
    }

    fn unfinished(&self) -> Vec<JobId> {
        self.image.jobs().unfinished().map(|it| it.id).collect()
    }

    fn submit_any(&mut self, rng: &mut Rng) {
        let mut asked = match rng.below(7) {
            0 => request(GoalKind::Drain, &[1 + rng.scaled(BROKERS)]),
            1 => request(GoalKind::Demote, &[1 + rng.scaled(BROKERS)]),
            2 => request(GoalKind::Rebalance, &[]),
            3 => request(GoalKind::RebalanceLeaders, &[]),
            4 => {
                let mut asked = request(GoalKind::ReplicationFactor, &[]);
                asked.goal.replication_factor = 2 + rng.scaled(2);
                asked
            }
            _ => {
                let mut keys = self.keys();
                keys.retain(|_| rng.once_in(2));
                let entry = |key| Move::new(key, Vec::new(), ids(&replicas(rng)));
                file(keys.into_iter().map(entry).collect())
            }
        };
        if !asked.goal.only_reorders() && rng.once_in(2) {
            asked.throttle = Some(rng.between(1, 2) * 1_000_000);
        }
        if let Some((_, mut writes)) = self.submission(&asked, 1 + rng.scaled(3)) {
            if rng.once_in(4) {
                writes.truncate(1);
            }
            assert!(self.commit(writes));
        }
    }

    /// Does something that can happen between a decision and its write.
    fn disturb(&mut self, rng: &mut Rng, job: JobId) {
        let (broker, any) = (1 + rng.scaled(BROKERS), *rng.pick(&self.keys()).unwrap());
        match rng.below(20) {
            0 => self.session(broker, Command::FenceBroker),
            1..=4 => self.session(broker, Command::UnfenceBroker),
            5 => self.set_state(job, JobState::Paused),
            6 | 7 => self.set_state(job, JobState::Running),
            8 if rng.once_in(3) => self.set_state(job, JobState::Cancelling),
            9 => {
                let target = if rng.once_in(2) {
                    replicas(rng)
                } else {
                    Vec::new()
                };
                self.reassign(any, &target);
            }
            10 => {
                let (broker_id, cordoned) = (BrokerId(broker), rng.once_in(4));
                self.apply(Command::SetCordon(SetCordon {
                    broker_id,
                    cordoned,
                }));
            }
            11 if rng.once_in(5) => {
                let topic = TopicRef::Id(key(2, 0).0);
                self.apply(Command::DeleteTopic(DeleteTopic::new(topic)));
            }
            12 if self.moving().contains(&any) => self.revert(any),
            _ => self.catch_up(any),
        }
    }

    /// Returns the replicas that are new since `before`.
    fn added_since(&self, before: &Self) -> Vec<(PartitionKey, BrokerId)> {
        let rows = self.image.moving_partitions();
        let all = rows.flat_map(|row| row.replicas.iter().map(move |id| (row.key(), *id)));
        all.filter(|(key, id)| !before.row(*key).is_replica(*id))
            .collect()
    }

    /// Checks a decision against the state for which it was made, and counts its new replicas.
    fn check(&self, id: JobId, writes: &[Command]) -> usize {
        let mut after = self.clone();
        assert!(after.commit(writes.to_vec()), "{writes:?}");
        let (image, job, added) = (&after.image, after.job(id), after.added_since(self));
        for &(key, broker) in &added {
            let is_stuck = |it: &Move| it.added().any(|id| !image.is_active(id));
            let started = job.running_move(key).unwrap();
            let mut copies: Vec<_> = job.running().filter(|it| it.copies()).collect();
            copies.retain(|it| is_stuck(it) == is_stuck(started));
            assert!(copies.len() <= job.spec.limits.wave_size as usize);
            for id in [broker, started.from[0]] {
                let loading = copies
                    .iter()
                    .filter(|it| it.from[0] == id || it.added().any(|to| to == id));
                assert!(loading.count() <= job.spec.limits.per_broker as usize);
            }
            if job.spec.throttle.is_some() {
                let configs = &image.topic_by_id(key.0).unwrap().configs;
                let mut followers = configs.own(throttle::LISTS[1]).unwrap().split(',');
                assert!(followers.any(|it| it == format!("{}:{broker}", key.1)));
                assert!(throttle::rate(image).is_some());
            }
            assert!(image.min_insync_replicas(key.0) as usize <= started.from.len());
            if self.sizes.is_collected && self.image.offline_partitions().next().is_none() {
                assert!(image.partitions_on_any(&[broker]).len() <= DISK.1);
            }
        }
        added.len()
    }

    /// Repairs everything, after which all jobs must end. They take turns, as in the controller.
    fn calm_down(&mut self) {
        self.sizes = Snapshot::default();
        for broker in 1..=BROKERS {
            self.session(broker, Command::UnfenceBroker);
        }
        for id in self.unfinished() {
            self.set_state(id, JobState::Running);
        }
        for _ in 0..2_000 {
            self.now = self.now.after_ms(10_000);
            for key in self.keys() {
                self.catch_up(key);
            }
            if self.unfinished().is_empty() && self.moving().is_empty() {
                return;
            }
            for id in self.unfinished() {
                assert!(self.commit(self.decide(id).unwrap_or_default()));
            }
        }
        let steps: Vec<_> = self
            .unfinished()
            .iter()
            .map(|id| self.decide(*id))
            .collect();
        panic!(
            "{:?} still move, and the jobs are at {steps:?}",
            self.moving()
        );
    }
}

#[test]
fn jobs_keep_their_limits_and_end_despite_interference() {
    let (mut copied, mut outcomes) = (0, Vec::new());
    for seed in 52..72 {
        println!("seed {seed}");
        let rng = &mut Rng::new(seed);
        let topics: [&[&[u32]]; 3] = [
            &[&[1, 2], &[2, 3], &[3, 1], &[1, 2]],
            &[&[1], &[2], &[4]],
            &[&[1, 2, 3], &[3, 4, 1]],
        ];
        let mut it = Controller::new(10 + rng.scaled(2), &topics);
        let has_sizes = rng.once_in(2);
        for _ in 0..120 {
            it.now = it.now.after_ms(5_000);
            if has_sizes {
                it.measure(DISK.0);
            }
            let Some(id) = rng
                .pick(&it.unfinished())
                .copied()
                .filter(|_| !rng.once_in(15))
            else {
                it.submit_any(rng);
                continue;
            };
            let writes = it.decide(id).unwrap_or_default();
            copied += it.check(id, &writes);
            it.disturb(rng, id);
            let before = it.clone();
            it.commit(writes);
            assert!(
                before.job(id).state == JobState::Running || it.added_since(&before).is_empty()
            );
        }
        it.calm_down();
        outcomes.extend(it.image.jobs().iter().map(|job| job.state));
        // Another client's copy may have outlasted the jobs, and so kept its throttle.
        let last = it.submit(&file(Vec::new()), 1);
        assert_eq!(it.finish(last), None);
        assert!(throttle::rate(&it.image).is_none() && min_isr::lowerings(&it.image).is_empty());
        assert!(
            it.image
                .topics()
                .all(|topic| topic.configs == TopicConfigs::default())
        );
    }
    assert!(copied > 40, "{copied}");
    for state in [JobState::Completed, JobState::Cancelled, JobState::Failed] {
        assert!(outcomes.contains(&state), "{state:?}");
    }
}
