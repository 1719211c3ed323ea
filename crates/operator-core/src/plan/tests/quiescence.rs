//! Tests when a quorum counts as being at rest.

use dmq_crd::MaintenanceWindow;
use jiff::SignedDuration;

use super::fixture::{Fixture, steady};
use super::model::Log;
use crate::observed::{Author, Conflict};
use crate::quiescence::is_quiescent;
use crate::report;

/// Stores the status that a reconcile of this scene would write.
fn reported(fixture: Fixture) -> Fixture {
    let last = fixture.observed.cluster.status.as_ref();
    let next = report::status(&fixture.observed, &fixture.plan(), last);
    fixture.status(|status| *status = next)
}

fn later(mut fixture: Fixture, hours: i64) -> Fixture {
    fixture.observed.now += SignedDuration::from_hours(hours);
    fixture
}

#[test]
fn healthy_hibernated_and_suspended_quorums_stay_at_rest() {
    let mut world = steady(3);
    world.edit(|spec| spec.hibernate = true);
    for _ in 0..60 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    for (what, fixture) in [
        ("healthy", Fixture::running(3)),
        ("hibernated", Fixture::of(&world)),
        (
            "suspended",
            Fixture::running(3).spec(|spec| spec.suspend = true),
        ),
    ] {
        let fixture = reported(fixture);
        assert!(
            is_quiescent(&fixture.observed),
            "{what}: {:?}",
            fixture.plan()
        );
        assert!(is_quiescent(&later(fixture, 24).observed), "{what}");
    }
}

#[test]
fn change_that_only_the_members_report_ends_the_rest() {
    let running = reported(Fixture::running(3));
    let mut alarmed = running.clone();
    let member = alarmed.observed.members.get_mut(&1).unwrap();
    member.quorum.alarms.push("NOSPACE".to_owned());
    for (what, fixture) in [
        ("alarm", alarmed),
        ("lag", running.clone().lagging(1, 5_000)),
        ("no response", running.clone().silent(1)),
        ("no leader", running.leaderless()),
    ] {
        assert!(!is_quiescent(&fixture.observed), "{what}");
    }
}

#[test]
fn opening_maintenance_window_ends_the_rest() {
    // The scene is set at about 22:30.
    let window = MaintenanceWindow {
        schedule: "0 3 * * *".to_owned(),
        duration_minutes: 60,
    };
    let mut fixture =
        Fixture::running(3).spec(|spec| spec.update_strategy.maintenance_window = Some(window));
    let set = fixture.observed.stateful_set.as_mut().unwrap();
    (set.applied, set.template_change) = (false, Some(Author::Operator));
    let fixture = reported(fixture);
    assert!(is_quiescent(&later(fixture.clone(), 1).observed));
    assert!(!is_quiescent(&later(fixture, 5).observed));
}

#[test]
fn quorum_with_a_reported_problem_is_not_at_rest() {
    let mut taken = Fixture::running(3);
    taken.observed.conflicts.push(Conflict {
        object: "Service/meta".to_owned(),
        owner: "Deployment/web".to_owned(),
        leaving: false,
    });
    let fixed = Fixture::running(3).with_fixed_volumes();
    let too_small = fixed.spec(|spec| spec.storage.size = "500Gi".to_owned());
    for (what, fixture) in [
        ("name conflict", taken),
        ("rejected resize", too_small),
        (
            "failed pod",
            Fixture::running(3).failed(1, "CrashLoopBackOff"),
        ),
    ] {
        assert!(!is_quiescent(&reported(fixture).observed), "{what}");
    }
}
