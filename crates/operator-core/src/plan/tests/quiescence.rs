//! Tests when a quorum counts as being at rest.

use dmq_crd::MaintenanceWindow;
use jiff::SignedDuration;

use super::fixture::{Scene, steady};
use super::model::Log;
use crate::observed::{Author, Conflict};
use crate::quiescence::is_quiescent;
use crate::report;

/// Stores the status that a reconcile of this scene would write.
fn reported(scene: Scene) -> Scene {
    let last = scene.seen.cluster.status.as_ref();
    let next = report::status(&scene.seen, &scene.plan(), last);
    scene.status(|status| *status = next)
}

fn later(mut scene: Scene, hours: i64) -> Scene {
    scene.seen.now += SignedDuration::from_hours(hours);
    scene
}

#[test]
fn healthy_hibernated_and_suspended_quorums_stay_at_rest() {
    let mut world = steady(3);
    world.edit(|spec| spec.hibernate = true);
    for _ in 0..60 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    for (what, scene) in [
        ("healthy", Scene::running(3)),
        ("hibernated", Scene::of(&world)),
        (
            "suspended",
            Scene::running(3).spec(|spec| spec.suspend = true),
        ),
    ] {
        let scene = reported(scene);
        assert!(is_quiescent(&scene.seen), "{what}: {:?}", scene.plan());
        assert!(is_quiescent(&later(scene, 24).seen), "{what}");
    }
}

#[test]
fn change_that_only_the_members_report_ends_the_rest() {
    let running = reported(Scene::running(3));
    let mut alarmed = running.clone();
    let member = alarmed.seen.members.get_mut(&1).unwrap();
    member.quorum.alarms.push("NOSPACE".to_owned());
    for (what, scene) in [
        ("alarm", alarmed),
        ("lag", running.clone().lagging(1, 5_000)),
        ("no response", running.clone().silent(1)),
        ("no leader", running.leaderless()),
    ] {
        assert!(!is_quiescent(&scene.seen), "{what}");
    }
}

#[test]
fn opening_maintenance_window_ends_the_rest() {
    // The scene is set at about 22:30.
    let window = MaintenanceWindow {
        schedule: "0 3 * * *".to_owned(),
        duration_minutes: 60,
    };
    let mut scene =
        Scene::running(3).spec(|spec| spec.update_strategy.maintenance_window = Some(window));
    let set = scene.seen.stateful_set.as_mut().unwrap();
    (set.applied, set.template_change) = (false, Some(Author::Operator));
    let scene = reported(scene);
    assert!(is_quiescent(&later(scene.clone(), 1).seen));
    assert!(!is_quiescent(&later(scene, 5).seen));
}

#[test]
fn quorum_with_a_reported_problem_is_not_at_rest() {
    let mut taken = Scene::running(3);
    taken.seen.conflicts.push(Conflict {
        object: "Service/meta".to_owned(),
        owner: "Deployment/web".to_owned(),
        leaving: false,
    });
    let fixed = Scene::running(3).with_fixed_volumes();
    let too_small = fixed.spec(|spec| spec.storage.size = "500Gi".to_owned());
    for (what, scene) in [
        ("name conflict", taken),
        ("rejected resize", too_small),
        (
            "failed pod",
            Scene::running(3).failed(1, "CrashLoopBackOff"),
        ),
    ] {
        assert!(!is_quiescent(&reported(scene).seen), "{what}");
    }
}
