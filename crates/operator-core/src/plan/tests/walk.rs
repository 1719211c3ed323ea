//! Random walks that interleave user actions, crashes, failures and incomplete observations. The
//! operator must never violate an invariant, and the quorum must converge once the faults stop.

use std::cell::RefCell;
use std::io::Write as _;

use dmq_crd::Reason;
use dmq_crd::names::annotation;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestRng, TestRunner};

use super::events::{Event, apply_event, event};
use super::fixture::steady;
use super::model::{Log, World};
use super::recovering::suggested_request;
use super::table_of_operations;
use crate::observed::Problem;
use crate::plan::{Plan, Stage};

/// Walks per second on a slow machine.
const WALKS_PER_SECOND: u32 = 16;

/// Ends all faults: the user fixes the spec, and Kubernetes recovers.
pub(super) fn clear_faults(world: &mut World) {
    world.missing = false;
    world.conflict = false;
    world.invalid = false;
    world.transfers_fail = false;
    world.can_grow = true;
    world.no_room.clear();
    world.cordoned.clear();
    world.refuses = None;
    world.plan_only(false);
    world.doomed_claims.clear();
    // The user restores the identity, as the status message advises.
    world.identity = world.identity.take().or(world.checker.identity.clone());
    let highest = world.set.as_ref().and_then(|set| {
        set.revisions
            .iter()
            .map(|known| known.version.clone())
            .max()
    });
    world.edit(|spec| {
        spec.suspend = false;
        spec.hibernate = false;
        spec.version = highest.or(spec.version.take());
        if spec
            .config
            .get("log.level")
            .is_some_and(|level| level.starts_with("broken"))
        {
            spec.config
                .insert("log.level".to_owned(), "mended".to_owned());
        }
    });
    force_stuck_pods(world);
}

fn force_stuck_pods(world: &mut World) {
    let stuck: Vec<i32> = world
        .pods
        .iter()
        .filter(|(_, pod)| pod.stuck)
        .map(|(ordinal, _)| *ordinal)
        .collect();
    for ordinal in stuck {
        world.lose_pod(ordinal);
    }
}

/// Follows the advice in the status as a user would, for example by overriding a version check,
/// requesting a replacement or deleting broken outdated pods.
fn follow_the_hint(world: &mut World, plan: &Plan) {
    let refused = |problem: &Problem| problem.reason == Reason::UpgradeRejected;
    if plan.report.rejected.iter().any(refused) {
        let all = world.cluster.metadata.annotations.get_or_insert_default();
        all.insert(
            annotation::ALLOW_UNSAFE_UPGRADE.to_owned(),
            "true".to_owned(),
        );
        world.version += 1;
    }
    let stalled = plan.report.stalled.as_ref();
    if let Some(asked) = stalled.filter(|stalled| stalled.reason == Reason::ApprovalRequired) {
        let revision = asked.message.rsplit('=').next().unwrap_or_default();
        world.approve(revision);
    }
    let refused = |problem: &Problem| problem.reason == Reason::ReplaceRejected;
    if plan.report.rejected.iter().any(refused) {
        world.ask_to_replace(None);
    }
    recover_if_suggested(world, plan);
    let stalled = plan.report.stalled.as_ref();
    if let Some(lost) = stalled.filter(|stalled| stalled.reason == Reason::MemberDataLost) {
        // Once a completed request is removed, the next message has only the new one.
        let must_remove = lost.message.contains("dmq.io/replace-");
        let ordinal = lost.message.rsplit('=').next();
        world.ask_to_replace(ordinal.filter(|_| !must_remove));
    }
    // A non-voter with an unusable volume only recovers if the user deletes that volume.
    let useless: Vec<i32> = world.bad.keys().copied().collect();
    for ordinal in useless {
        if !world.voting().contains(&ordinal) && world.pods.contains_key(&ordinal) {
            world.doomed_claims.insert(ordinal);
            world.stop(ordinal);
        }
    }
    if plan.report.stage != Stage::QuorumLost {
        return;
    }
    let target = world.set.as_ref().and_then(|set| set.update);
    let broken: Vec<i32> = world
        .pods
        .iter()
        .filter(|(_, pod)| Some(pod.revision) != target && pod.ready_since.is_none())
        .map(|(ordinal, _)| *ordinal)
        .collect();
    for ordinal in broken {
        world.stop(ordinal);
    }
}

/// Follows the recovery advice for a quorum whose majority is permanently lost.
fn recover_if_suggested(world: &mut World, plan: &Plan) {
    let refused = |problem: &&Problem| problem.reason == Reason::RecoveryRejected;
    if plan.report.rejected.iter().any(|problem| refused(&problem)) {
        world.ask_to_recover(None);
        return;
    }
    let stalled = plan.report.stalled.as_ref();
    let lost = stalled.filter(|stalled| stalled.reason == Reason::QuorumLost);
    let request = lost.and_then(|lost| suggested_request(&lost.message));
    if request.is_some() && world.checker.data_was_lost {
        world.ask_to_recover(request);
    }
}

/// Clears all faults and runs until the quorum converges. On timeout, the error contains the last
/// plan's report.
pub(super) fn converge(world: &mut World, log: &mut Log) -> Result<(), String> {
    clear_faults(world);
    let mut latest = None;
    let mut lost_for = 0;
    for _ in 0..400 {
        world.tick();
        let plan = world.reconcile(log);
        if let Some(violation) = &world.checker.violation {
            return Err(violation.clone());
        }
        follow_the_hint(world, &plan);
        let stage = plan.report.stage;
        let stalled = plan.report.stalled.is_some();
        let rest = stage == Stage::Steady && plan.report.progress.is_none();
        if rest
            && !stalled
            && world.sizes_are_in_place()
            && world
                .cluster
                .status
                .as_ref()
                .is_none_or(|known| known.operation.is_none())
        {
            let labelled: Vec<i32> = world
                .pods
                .iter()
                .filter(|(_, pod)| pod.labelled)
                .map(|(ordinal, _)| *ordinal)
                .collect();
            let leader: Vec<i32> = world.leader.into_iter().collect();
            if labelled != leader {
                return Err(format!(
                    "labelled pods are {labelled:?}, but the leader is {leader:?}"
                ));
            }
            return check_members_match_spec(world);
        }
        if stage == Stage::DataLost && world.was_recreated_before_bootstrap() {
            return Ok(());
        }
        // Lost data never comes back, so a persistent report of the loss also counts as converged.
        let reason = plan.report.stalled.as_ref().map(|known| &known.reason);
        // The exception is a quorum with a survivor, which can be recovered.
        let message = plan.report.stalled.as_ref().map(|known| &*known.message);
        let lost = matches!(reason, Some(Reason::DataLost | Reason::QuorumLost))
            && message.and_then(suggested_request).is_none();
        lost_for = if lost && world.checker.data_was_lost {
            lost_for + 1
        } else {
            0
        };
        if lost_for > 100 {
            return Ok(());
        }
        latest = Some(plan);
    }
    let report = latest.map_or_default(|plan| plan.report);
    Err(format!(
        "did not converge: {report:?}, operation {:?}",
        world
            .cluster
            .status
            .as_ref()
            .map(|known| known.operation.clone())
    ))
}

fn check_members_match_spec(world: &World) -> Result<(), String> {
    let asked: Vec<i32> = (0..world.cluster.spec.replicas).collect();
    let mut voting = world.voting();
    voting.sort_unstable();
    let pods: Vec<i32> = world.pods.keys().copied().collect();
    let config = world.config().expect("quorum is initialised");
    let status = world.cluster.status.as_ref();
    if let Some(old) = status.and_then(|status| status.replacement.as_ref())
        && config
            .voters
            .iter()
            .any(|voter| voter.directory_id.to_string() == old.directory_id)
    {
        return Err(format!("{old:?} was never replaced"));
    }
    if voting == asked && pods == asked && config.observers.is_empty() && config.outgoing.is_none()
    {
        return Ok(());
    }
    Err(format!(
        "expected members {asked:?}, found pods {pods:?} and {config:?}"
    ))
}

/// Outcomes that the walks must reach at least once.
const REQUIRED_COVERAGE: &[&str] = &[
    "action AddObserver",
    "action ApplyOwnedResources",
    "action ApplyStatefulSet",
    "action BeginOperation",
    "action CreateIdentity",
    "action CreateToken",
    "action CreateVoters",
    "action DeleteClaims",
    "action DeletePod",
    "action DeleteStatefulSet",
    "action DeleteTask",
    "action EndOperation",
    "action GrowClaim",
    "action Initialize",
    "action LabelController",
    "action RaiseFeatureLevel",
    "action RemoveObserver",
    "action RestoreBackup",
    "action ScaleStatefulSet",
    "action RefreshAddresses",
    "action Transfer",
    "action UnlabelController",
    "action Voters",
    "progress ApplyingTemplate",
    "progress CatchingUp",
    "progress CreatingPods",
    "progress DeletingClaims",
    "progress FailedCreate",
    "progress GrowingVolume",
    "progress Hibernating",
    "progress Initializing",
    "progress MembersUnhealthy",
    "progress MembershipChanging",
    "progress MinReadySeconds",
    "progress NoAnswer",
    "progress NoLeader",
    "progress PodMissing",
    "progress PodStarting",
    "progress PodStopping",
    "progress QuorumAtRisk",
    "progress RaisingFeatureLevel",
    "progress ReplacingMember",
    "progress ReplacingPod",
    "progress ReplacingPods",
    "progress ReplicasDiffer",
    "progress RestoringBackup",
    "progress SecretMissing",
    "progress TransferringLeadership",
    "progress WaitingForPods",
    "progress WaitingForRevision",
    "progress WritingIdentity",
    "progress WritingVoters",
    "rejected ReplaceRejected",
    "rejected ResizeRejected",
    "rejected ScaleRejected",
    "rejected UpgradeRejected",
    "requeue Idle",
    "requeue Now",
    "requeue Soon",
    "stage Blocked",
    "stage Bootstrapping",
    "stage DataLost",
    "stage Hibernated",
    "stage Invalid",
    "stage NoLeader",
    "stage QuorumLost",
    "stage Replacing",
    "stage RollPaused",
    "stage Rolling",
    "stage Scaling",
    "stage Steady",
    "stage Suspended",
    "stalled ApprovalRequired",
    "stalled ClaimTerminating",
    "stalled DataLost",
    "stalled IdentityMissing",
    "stalled InvalidSpec",
    "stalled MemberDataLost",
    "stalled NameConflict",
    "stalled PodStuck",
    "stalled QuorumLost",
    "stalled RollPaused",
    "stalled SecretMissing",
];

#[test]
fn random_walks_are_safe_and_converge() {
    let seconds = std::env::var("DMQ_TEST_SECONDS").map_or(Ok(2), |text| text.parse::<u32>());
    let config = Config {
        // Use a fixed number of cases rather than a time limit, so that runs are reproducible.
        cases: WALKS_PER_SECOND * seconds.unwrap(),
        failure_persistence: None,
        max_shrink_iters: 100,
        ..Config::default()
    };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let log = RefCell::new(Log::default());
    let start = (
        prop_oneof![1 => Just(1), 4 => Just(3), 2 => Just(5), 1 => Just(7)],
        any::<bool>(),
        any::<bool>(),
    );
    let walks = (start, prop::collection::vec(event(), 1..90));
    let outcome = runner.run(&walks, |((replicas, pause, running), events)| {
        let mut world = if running {
            steady(replicas)
        } else if events.len() % 4 == 0 {
            World::with_backup(replicas)
        } else {
            World::new(replicas)
        };
        world.cluster.spec.update_strategy.pause_on_failure = pause;
        if events.len() % 5 == 0 {
            // This model has no Secrets. The walks in `securing` cover the certificates.
            world.cluster.spec.kafka = Some(serde_yaml::from_str("tls: {mode: Disabled}").unwrap());
        }
        let mut mine = Log::default();
        for event in &events {
            apply_event(&mut world, event, &mut mine);
            if let Some(violation) = &world.checker.violation {
                return Err(TestCaseError::fail(violation.clone()));
            }
        }
        let rest = converge(&mut world, &mut mine);
        log.borrow_mut().add(&mine);
        rest.map_err(TestCaseError::fail)
    });
    if let Err(failure) = outcome {
        panic!("{failure}");
    }
    let log = log.into_inner();
    table_of_operations::allows(&log);
    if !super::is_exhaustive() {
        return;
    }
    let table: Vec<String> = log
        .fired
        .iter()
        .map(|(what, count)| format!("{count:>9}  {what}"))
        .collect();
    let never: Vec<&str> = REQUIRED_COVERAGE
        .iter()
        .copied()
        .filter(|what| !log.fired.contains_key(*what))
        .collect();
    let table = table.join("\n");
    assert!(never.is_empty(), "never reached: {never:?}\n{table}");
    // Shown with --nocapture, or when a test fails.
    let _ = writeln!(std::io::stderr(), "{table}");
}

/// Two pods are down, one of them stopped by the operator, when the template changes again. No
/// other pod may be stopped until that one is back.
#[test]
fn second_template_change_waits_for_stopped_pod() {
    let mut world = steady(5);
    world.cluster.spec.update_strategy.pause_on_failure = false;
    let mut log = Log::default();
    let mut happens = |world: &mut World, event| {
        apply_event(world, &event, &mut log);
        assert_eq!(world.checker.violation, None);
    };
    happens(&mut world, Event::Version(2));
    for _ in 0..60 {
        happens(&mut world, Event::Time(1, true));
        if world.checker.stopped_by_operator.contains(&2) {
            break;
        }
    }
    assert!(
        world.checker.stopped_by_operator.contains(&2),
        "pod 2 was never stopped"
    );
    happens(&mut world, Event::LosePod(3));
    happens(&mut world, Event::Template(3));
    for _ in 0..60 {
        happens(&mut world, Event::Time(1, true));
    }
    assert_eq!(converge(&mut world, &mut log), Ok(()));
}
