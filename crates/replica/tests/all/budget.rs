//! The quorum's state budget and its alarm, and memory use during replay.

use dmq_metadata::{Command, CreateTopic, Image, TopicConfigs, TopicId, TopicLayout};
use dmq_raft::MembershipChange;
use dmq_replica::{Ack, AlarmKind, DriverInput, FeedInput, Proposal, Settings};

use crate::runtime::{Runtime, envelope, heartbeat, register};

/// The estimated size of a broker on `localhost`.
const BROKER_BYTES: u64 = 352;
const SMALL: u64 = 10 * BROKER_BYTES;
const LARGE: u64 = 1 << 30;

/// Gives the third node a budget of ten brokers.
fn third_is_small(settings: &mut Settings) {
    let is_small = settings.raft.id.node.0 == 3;
    settings.state_budget = Some(if is_small { SMALL } else { LARGE });
}

fn image(runtime: &Runtime, node: usize) -> &Image {
    &runtime.nodes[node].member.as_ref().unwrap().view.image
}

fn until_budget(runtime: &mut Runtime, nodes: &[usize], budget: u64) {
    runtime.until("the nodes agree on the budget", |runtime| {
        let has_it = |node: &usize| runtime.status(*node).state_budget == Some(budget);
        nodes.iter().all(has_it)
    });
}

fn quorum() -> Runtime {
    let mut runtime = Runtime::initialized(3, third_is_small);
    until_budget(&mut runtime, &[0, 1, 2], SMALL);
    runtime
}

#[test]
fn budget_alarm_is_raised_on_every_node_before_growth_is_rejected() {
    let mut runtime = quorum();
    let has_alarm =
        |runtime: &Runtime, node: usize| runtime.nodes[node].has_alarm(AlarmKind::StateBudget);
    assert!(!has_alarm(&runtime, 0));
    for broker in 0..10 {
        assert!(
            runtime
                .write(0, broker, Ack::Applied)
                .done()
                .outcome
                .is_ok()
        );
    }
    runtime.until("all nodes raise the alarm", |runtime| {
        (0..3).all(|node| has_alarm(runtime, node))
    });
    assert!(runtime.write(0, 10, Ack::Applied).done().outcome.is_err());

    runtime.kill(2);
    runtime.settings = |settings| settings.state_budget = Some(LARGE);
    runtime.start(2);
    until_budget(&mut runtime, &[0, 1, 2], LARGE);
    assert!(!has_alarm(&runtime, 0) && !has_alarm(&runtime, 1));
    assert!(runtime.write(0, 10, Ack::Applied).done().outcome.is_ok());
}

#[test]
fn budget_is_not_exceeded_by_pipelined_writes() {
    let mut runtime = quorum();
    let write = |broker| {
        let (envelope, ack) = (envelope(register(broker, "localhost")), Ack::Applied);
        move |reply| {
            DriverInput::Propose(
                Proposal {
                    envelope,
                    ack,
                    weight: 1,
                },
                reply,
            )
        }
    };
    let writes = runtime.submit_together(0, (0..30).map(write));
    let accepted = writes.iter().filter(|write| write.done().outcome.is_ok());
    assert_eq!(accepted.count(), 10);
    assert_eq!(image(&runtime, 0).state_bytes(), SMALL);
}

#[test]
fn budget_of_a_dead_voter_applies_until_it_is_removed() {
    let mut runtime = quorum();
    runtime.kill(2);
    for node in [0, 1] {
        runtime.kill(node);
        runtime.start(node);
        assert_eq!(runtime.status(node).state_budget, Some(LARGE));
        until_budget(&mut runtime, &[0, 1], SMALL);
    }
    let leader = runtime.leader().unwrap();
    let voters = [0, 1].map(|node| runtime.member(node)).into();
    let expected = runtime.status(leader).committed_membership_index;
    let removal = runtime.change(leader, MembershipChange::Voters(voters), expected);
    runtime.wait_for_response(&removal);
    removal.done();
    until_budget(&mut runtime, &[0, 1], LARGE);
}

#[test]
fn replay_splits_large_entries_across_chunks() {
    let mut runtime = Runtime::initialized(1, |_| ());
    runtime.write(0, 1, Ack::Applied);
    runtime.submit(0, |reply| DriverInput::Heartbeat(heartbeat(1), reply));
    runtime.nodes[0].applier_held = true;
    for number in 1..=5 {
        let id = format!("0190a000-0000-7000-8000-00000000000{number}");
        let create = CreateTopic {
            topic_id: TopicId(id.parse().unwrap()),
            name: format!("topic-{number}").parse().unwrap(),
            layout: TopicLayout::Automatic {
                partitions: 10_000,
                replication_factor: 1,
            },
            configs: TopicConfigs::default(),
        };
        runtime.propose(0, Command::CreateTopic(create), Ack::Applied);
    }
    runtime.nodes[0].feed.clear();
    runtime.nodes[0].applier_held = false;
    runtime.settle();
    let chunks = runtime.nodes[0]
        .feed
        .iter()
        .filter_map(|input| match input {
            FeedInput::Changes { sets, .. } => Some(sets.len()),
            _ => None,
        });
    assert_eq!(chunks.collect::<Vec<_>>(), [2, 2, 1]);
    assert_eq!(image(&runtime, 0).counts().partitions, 50_000);
}
