//! The quorum's state budget and its alarm, and memory use during replay.

use dmq_metadata::{Command, CreateTopic, FeatureLevel, Image, TopicConfigs, TopicId, TopicLayout};
use dmq_raft::MembershipChange;
use dmq_replica::{Ack, AlarmKind, DriverInput, FeedInput, Proposal, Settings};

use crate::service::two_of_three;
use crate::shell::{Shell, envelope, heartbeat, register};

/// The estimated size of a broker on `localhost`.
const BROKER_BYTES: u64 = 352;
const SMALL: u64 = 10 * BROKER_BYTES;
const LARGE: u64 = 1 << 30;

/// Gives the third node a budget of ten brokers.
fn third_is_small(settings: &mut Settings) {
    let is_small = settings.raft.id.node.0 == 3;
    settings.state_budget = Some(if is_small { SMALL } else { LARGE });
}

fn image(shell: &Shell, node: usize) -> &Image {
    &shell.nodes[node].member.as_ref().unwrap().view.image
}

fn until_budget(shell: &mut Shell, nodes: &[usize], budget: u64) {
    shell.until("the nodes agree on the budget", |shell| {
        let has_it = |node: &usize| shell.status(*node).state_budget == Some(budget);
        nodes.iter().all(has_it)
    });
}

fn quorum() -> Shell {
    let mut shell = Shell::initialized(3, third_is_small);
    until_budget(&mut shell, &[0, 1, 2], SMALL);
    shell
}

#[test]
fn budget_alarm_is_raised_on_every_node_before_growth_is_rejected() {
    let mut shell = quorum();
    let has_alarm =
        |shell: &Shell, node: usize| shell.nodes[node].has_alarm(AlarmKind::StateBudget);
    assert!(!has_alarm(&shell, 0));
    for broker in 0..10 {
        assert!(shell.write(0, broker, Ack::Applied).done().outcome.is_ok());
    }
    shell.until("all nodes raise the alarm", |shell| {
        (0..3).all(|node| has_alarm(shell, node))
    });
    assert!(shell.write(0, 10, Ack::Applied).done().outcome.is_err());

    shell.kill(2);
    shell.settings = |settings| settings.state_budget = Some(LARGE);
    shell.start(2);
    until_budget(&mut shell, &[0, 1, 2], LARGE);
    assert!(!has_alarm(&shell, 0) && !has_alarm(&shell, 1));
    assert!(shell.write(0, 10, Ack::Applied).done().outcome.is_ok());
}

#[test]
fn budget_is_not_exceeded_by_pipelined_writes() {
    let mut shell = quorum();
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
    let writes = shell.submit_together(0, (0..30).map(write));
    let accepted = writes.iter().filter(|write| write.done().outcome.is_ok());
    assert_eq!(accepted.count(), 10);
    assert_eq!(image(&shell, 0).state_bytes(), SMALL);
}

#[test]
fn budget_of_a_dead_voter_applies_until_it_is_removed() {
    let mut shell = quorum();
    shell.kill(2);
    for node in [0, 1] {
        shell.kill(node);
        shell.start(node);
        assert_eq!(shell.status(node).state_budget, Some(LARGE));
        until_budget(&mut shell, &[0, 1], SMALL);
    }
    let leader = shell.leader().unwrap();
    let voters = [0, 1].map(|node| shell.member(node)).into();
    let expected = shell.status(leader).committed_membership_index;
    let removal = shell.change(leader, MembershipChange::Voters(voters), expected);
    shell.wait_for_response(&removal);
    removal.done();
    until_budget(&mut shell, &[0, 1], LARGE);
}

#[test]
fn exceeding_the_budget_only_raises_an_alarm_below_level_6() {
    let mut shell = two_of_three(Some(FeatureLevel::REGISTRATION));
    shell.until("the initial feature level is set", |shell| {
        (0..2).all(|node| shell.status(node).feature_level == FeatureLevel::REGISTRATION)
    });
    shell.settings = |settings| settings.state_budget = Some(BROKER_BYTES);
    for node in 0..2 {
        shell.kill(node);
        shell.start(node);
    }
    shell.until("a controller is ready", |shell| {
        shell.leader().is_some_and(|node| shell.status(node).ready)
    });
    let leader = shell.leader().unwrap();
    let is_accepted = |shell: &mut Shell, command| {
        let write = shell.propose(leader, command, Ack::Applied);
        shell.wait_for_response(&write);
        write.done().outcome.is_ok()
    };
    for broker in 0..2 {
        assert!(is_accepted(&mut shell, register(broker, "localhost")));
    }
    assert!(shell.nodes[leader].has_alarm(AlarmKind::StateBudget));

    for peer in 0..3 {
        shell.handshake(leader, peer);
    }
    let raise = Command::SetFeatureLevel(FeatureLevel::DATA_PROTECTION);
    assert!(is_accepted(&mut shell, raise));
    assert!(!is_accepted(&mut shell, register(2, "localhost")));
}

#[test]
fn replay_splits_large_entries_across_chunks() {
    let mut shell = Shell::initialized(1, |_| ());
    shell.write(0, 1, Ack::Applied);
    shell.submit(0, |reply| DriverInput::Heartbeat(heartbeat(1), reply));
    shell.nodes[0].applier_held = true;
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
        shell.propose(0, Command::CreateTopic(create), Ack::Applied);
    }
    shell.nodes[0].feed.clear();
    shell.nodes[0].applier_held = false;
    shell.settle();
    let chunks = shell.nodes[0].feed.iter().filter_map(|input| match input {
        FeedInput::Changes { sets, .. } => Some(sets.len()),
        _ => None,
    });
    assert_eq!(chunks.collect::<Vec<_>>(), [2, 2, 1]);
    assert_eq!(image(&shell, 0).counts().partitions, 50_000);
}
