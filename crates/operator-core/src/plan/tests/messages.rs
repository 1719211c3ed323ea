//! Tests that messages about a blocked rolling update are stable. Otherwise the operator would
//! rewrite the status every two seconds.

use dmq_api::rest::quorum::PostRestartResponse;
use jiff::SignedDuration;

use super::fixture::{Fixture, PlanExt as _};
use crate::report;

/// Asserts that two reconciles, two seconds apart, produce the same status. Returns their messages.
fn twice(round: impl Fn(u64) -> Fixture) -> [String; 2] {
    let (first, mut later) = (round(1), round(2));
    later.observed.now = first.observed.now + SignedDuration::from_secs(2);
    let messages = first.plan().message().to_owned();
    let stored = report::status(&first.observed, &first.plan(), None);
    let next = report::status(&later.observed, &later.plan(), Some(&stored));
    assert_eq!(stored, next);
    [messages, later.plan().message().to_owned()]
}

#[test]
fn unresponsive_voter_message_is_stable() {
    let messages = twice(|round| {
        let mut fixture = Fixture::running(3).new_template().replaced(1);
        let observed = &mut fixture
            .observed
            .leader
            .as_mut()
            .expect("leader exists")
            .quorum
            .voters;
        for voter in observed.iter_mut().filter(|voter| voter.id == 2) {
            voter.last_contact_ms = Some(48_213 + 2_000 * round);
            voter.lag = Some(1_000 + 97 * round);
        }
        for verdict in fixture.leader().pre_restart.values_mut() {
            verdict.successors.retain(|id| *id != 2);
            verdict.safe = false;
            verdict.reason = Some(format!(
                "1 of 3 voters would stay, 2 are needed; voter 2 is silent for {} ms",
                48_213 + 2_000 * round
            ));
        }
        fixture
    });
    let wanted = "cannot stop pod meta-2: 2 other voters must be up and caught up, but the controller \
         reports meta-1 as unhealthy";
    let [first, later] = messages;
    assert!(first.contains(wanted), "{first}");
    assert_eq!(first, later);
}

#[test]
fn catching_up_message_is_stable() {
    let with = |change: fn(&mut PostRestartResponse, u64)| {
        twice(move |round| {
            let mut fixture = Fixture::running(3).new_template().replaced(2);
            let member = fixture.observed.members.get_mut(&2).expect("member exists");
            let probe = member.post_restart.as_mut().expect("probe succeeded");
            probe.caught_up = false;
            probe.applied_index = 790 + round;
            change(probe, round);
            fixture
        })
    };
    let [first, later] = with(|probe, round| {
        probe.reason = Some(format!(
            "index {} is not applied, the node is at {}",
            812 + round,
            790 + round
        ));
    });
    assert!(
        first.ends_with("has not applied all committed entries"),
        "{first}"
    );
    assert_eq!(first, later);
    let [first, later] = with(|probe, _| probe.leader_id = None);
    assert!(
        first.ends_with("has not discovered the controller yet"),
        "{first}"
    );
    assert_eq!(first, later);
}
