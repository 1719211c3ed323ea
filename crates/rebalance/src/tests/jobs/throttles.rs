//! A job's throttle, beside the other clients that write the same configs.

use dmq_ids::Rng;
use dmq_metadata::throttle::{self, LISTS, RATES, Side};
use dmq_metadata::undo::Reconciler;

use super::*;

const RATE: u64 = 5000;

impl Controller {
    /// Starts to move the first partitions to brokers 1 and 3.
    fn submit_throttled(&mut self, partitions: usize, wave_size: u32) -> JobId {
        let mut asked = targets(&vec![&[1_u32, 3][..]; partitions]);
        asked.throttle = Some(RATE);
        let id = self.submit(&asked, wave_size);
        self.run(id);
        id
    }

    fn lists(&self) -> [String; 2] {
        let configs = &self.image.topic_by_id(key(0, 0).0).unwrap().configs;
        LISTS.map(|name| configs.own(name).unwrap_or_default().to_owned())
    }

    fn set_lists(&mut self, values: [&str; 2]) {
        self.configure(
            ConfigResource::Topic(TopicRef::Id(key(0, 0).0)),
            LISTS,
            values,
        );
    }

    fn set_rates(&mut self, values: [&str; 2]) {
        self.configure(
            ConfigResource::Scope(Scope::Broker(Some(BrokerId(3)))),
            RATES,
            values,
        );
    }

    /// An empty value deletes its config.
    fn configure(&mut self, resource: ConfigResource, names: [&str; 2], values: [&str; 2]) {
        let edits = names
            .into_iter()
            .zip(values)
            .map(|(name, value)| ConfigEdit {
                name: name.to_owned(),
                action: if value.is_empty() {
                    ConfigAction::Delete
                } else {
                    ConfigAction::Set
                },
                value: value.to_owned(),
            });
        let edits = edits.collect();
        assert!(self.apply(Command::AlterConfigs(AlterConfigs { resource, edits })));
    }

    fn is_limited(&self, partition: PartitionKey) -> bool {
        Side::Follower.lists(&self.image, partition, BrokerId(3))
            && Side::Follower.rate(&self.image, BrokerId(3)).is_some()
    }

    fn has_nothing_to_reconcile(&self) -> bool {
        let due = Reconciler::default().due(&self.image);
        due.is_empty()
    }
}

#[test]
fn throttle_lists_a_replica_only_while_it_is_new() {
    let mut it = cluster(2);
    let id = it.submit_throttled(2, 2);
    assert_eq!(it.lists(), ["", "0:3,1:3"]);
    it.catch_up(key(0, 0));
    it.run(id);
    assert_eq!(it.lists(), ["", "1:3"]);
}

#[test]
fn job_drops_the_leader_entries_of_an_earlier_release_without_a_warning() {
    let mut it = cluster(1);
    let id = it.submit_throttled(1, 1);
    it.set_lists(["0:1,0:2", "0:3"]);
    assert!(throttle::foreign(&it.image).is_empty());
    it.run(id);
    assert_eq!(it.lists(), ["", "0:3"]);
    assert!(it.job(id).progress.warnings.is_empty());
}

#[test]
fn job_shares_the_lists_of_another_tool_and_leaves_only_its_entries() {
    for ending in [JobState::Running, JobState::Cancelling] {
        let mut it = cluster(3);
        let id = it.submit_throttled(2, 1);
        it.set_lists(["0:1,0:2,2:1,2:2", "0:3,2:4"]);
        it.catch_up(key(0, 0));
        it.run(id);
        assert_eq!(it.lists(), ["2:1,2:2", "1:3,2:4"]);
        it.set_state(id, JobState::Paused);
        assert!(it.has_nothing_to_reconcile());
        it.set_state(id, ending);
        assert_eq!(it.finish(id), None);
        assert_eq!(it.lists(), ["2:1,2:2", "2:4"]);
    }
}

#[test]
fn job_that_gives_up_its_throttle_leaves_the_lists_of_another_tool() {
    let mut it = cluster(2);
    let id = it.submit_throttled(1, 1);
    it.set_lists(["*", "0:3"]);
    assert!(it.commit(vec![jobs::set_throttle(it.job(id), None, it.observed())]));
    assert_eq!(it.lists(), ["*", ""]);
}

#[test]
fn copy_waits_while_the_rates_of_another_client_would_not_limit_it() {
    for follower in ["", "9223372036854775807"] {
        let mut it = cluster(2);
        let id = it.submit_throttled(2, 1);
        it.set_rates(["9000", follower]);
        assert_eq!(throttle::rate_of_job(&it.image, it.job(id)), None);
        it.catch_up(key(0, 0));
        assert!(matches!(it.run(id), Some(Reason::Unthrottled { .. })));
        it.set_rates(["", ""]);
        it.run(id);
        assert!(it.is_limited(key(0, 1)));
    }
}

#[test]
fn copies_start_throttled_and_leave_no_entry_whatever_other_clients_write() {
    const MOVES: u32 = 5;
    for seed in 0..60 {
        let mut rng = Rng::new(seed);
        let mut it = Controller::new(10 + rng.scaled(2), &[&[&[1_u32, 2][..]; 6]]);
        let id = it.submit_throttled(MOVES as usize, 1 + rng.scaled(2));
        let mut history = Vec::new();
        while it.job(id).pending_count() > 0 {
            assert!(history.len() < 1_000, "seed {seed}");
            let writes = it.decide(id).unwrap_or_default();
            history.push(it.lists());
            match rng.below(12) {
                0 => it.set_lists(["", ""]),
                1 => it.set_lists(["5:1,5:2", "5:4"]),
                2 | 3 => it.set_lists(rng.pick(&history).unwrap().each_ref().map(String::as_str)),
                4 => it.set_rates(["", ""]),
                5 => it.set_lists(["", "*"]),
                _ => it.catch_up(key(0, rng.scaled(MOVES))),
            }
            let before = it.moving();
            it.commit(writes);
            for partition in it.moving() {
                assert!(
                    before.contains(&partition) || it.is_limited(partition),
                    "seed {seed}"
                );
            }
        }
        assert_eq!(it.finish(id), None);
        let left = it.lists().join(" ");
        assert!(
            [" ", " *", "5:1,5:2 5:4"].contains(&left.as_str()),
            "seed {seed}: {left}"
        );
        assert_eq!(throttle::rate(&it.image), None);
    }
}
