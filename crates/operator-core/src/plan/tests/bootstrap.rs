//! Tests that the bootstrap runs once, in the right order, and never over an earlier quorum.

use std::sync::Arc;

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, World};
use crate::observed::{Claim, CreateOnce, Growth, Identity, Voter};
use crate::plan::{Action, Plan, Requeue, Stage};

fn identity() -> Identity {
    Identity {
        cluster_id: "AAAAAAAAAAAAAAAAAAAABw".to_owned(),
        incarnation: "1".to_owned(),
        cluster_uid: "00000000-0000-0000-0000-000000000007".to_owned(),
    }
}

/// Returns a scene in which all nodes are reachable and uninitialised, and no voters are recorded.
fn all_empty(replicas: i32) -> Fixture {
    let mut world = World::new(replicas);
    for _ in 0..60 {
        world.tick();
        let ready = world
            .pods
            .values()
            .filter(|pod| pod.up_since.is_some())
            .count();
        if ready == usize::try_from(replicas).expect("in range") {
            return Fixture::of(&world);
        }
        world.reconcile(&mut Log::default());
    }
    panic!("the pods did not start");
}

/// Like [`all_empty`], with the voters recorded.
fn voters_written(replicas: i32) -> Fixture {
    let mut fixture = all_empty(replicas);
    let planned = fixture.plan();
    let Some(Action::CreateVoters(voters)) = planned.actions.last() else {
        panic!("{planned:?}");
    };
    fixture.observed.voters = CreateOnce::Set(voters.clone());
    fixture
}

fn claim(name: &str) -> Claim {
    Claim {
        name: name.to_owned(),
        uid: String::new(),
        first_uid: String::new(),
        size: "10Gi".to_owned(),
        bound: true,
        storage_class: Some("fast".to_owned()),
        class_missing: false,
        volume: None,
        provisioned_for: None,
        tied_to: Vec::new(),
        reach: None,
        terminating: false,
        cluster_id: None,
        growth: Growth::default(),
    }
}

#[test]
fn identity_is_created_before_anything_else() {
    let planned = Fixture::created(3).plan();
    assert_eq!(planned.actions, [Action::CreateIdentity(identity())]);
    assert_eq!(planned.requeue, Requeue::Now);
    assert!(planned.at(Stage::Bootstrapping));
}

#[test]
fn cluster_id_is_taken_from_spec() {
    let fixture = Fixture::created(3).spec(|spec| spec.cluster_id = Some("orders".to_owned()));
    let Action::CreateIdentity(planned) = &fixture.plan().actions[0] else {
        panic!("expected CreateIdentity");
    };
    assert_eq!(planned.cluster_id, "orders");
}

#[test]
fn owned_resources_are_created_after_identity() {
    let mut fixture = Fixture::created(5);
    fixture.observed.identity = CreateOnce::Set(identity());
    let planned = fixture.plan();
    let set = Action::ApplyStatefulSet {
        replicas: 5,
        claim_sizes: std::collections::BTreeMap::new(),
    };
    assert_eq!(
        planned.actions,
        [Action::CreateToken, Action::ApplyOwnedResources, set]
    );
}

#[test]
fn voters_are_not_recorded_while_a_node_is_unresponsive() {
    let planned = all_empty(3).silent(1).plan();
    assert!(
        !planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::CreateVoters(_)))
    );
    assert_eq!(planned.waits(), Some("WaitingForPods"));
    assert!(
        planned.message().contains("meta-1"),
        "{}",
        planned.message()
    );
}

#[test]
fn voters_are_recorded_once_all_nodes_respond() {
    let fixture = all_empty(3);
    let planned = fixture.plan();
    let voters: Vec<Voter> = (0..3_u32)
        .map(|ordinal| Voter {
            id: ordinal + 1,
            directory_id: fixture.observed.members[&i32::try_from(ordinal).expect("in range")]
                .quorum
                .directory_id,
        })
        .collect();
    assert_eq!(planned.actions.last(), Some(&Action::CreateVoters(voters)));
    assert_eq!(planned.requeue, Requeue::Now);
}

#[test]
fn initial_voter_count_follows_spec() {
    let writes = |planned: &Plan| {
        planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::CreateVoters(_)))
    };
    let pods = |planned: &Plan| {
        planned.actions.iter().find_map(|action| match action {
            Action::ApplyStatefulSet { replicas, .. } => Some(*replicas),
            _ => None,
        })
    };
    let more = all_empty(3).spec(|spec| spec.replicas = 5).plan();
    assert_eq!((writes(&more), pods(&more)), (false, Some(5)));
    assert!(more.report.rejected.is_empty(), "{:?}", more.report);
    let fewer = all_empty(3).spec(|spec| spec.replicas = 1).plan();
    assert_eq!((writes(&fewer), pods(&fewer)), (false, Some(1)));
    assert_eq!(fewer.waits(), Some("ReplicasDiffer"));
    let mut scaled = all_empty(3);
    scaled
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists")
        .replicas = 1;
    let planned = scaled.plan();
    assert_eq!((writes(&planned), pods(&planned)), (false, Some(3)));
}

#[test]
fn leftover_identity_without_voters_is_reported_as_data_loss() {
    let mut fixture = all_empty(3);
    Arc::make_mut(&mut fixture.observed.cluster).metadata.uid = Some("another".to_owned());
    let planned = fixture.plan();
    assert!(
        !planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::CreateVoters(_) | Action::Initialize { .. }))
    );
    assert_eq!(planned.stalled(), Some("DataLost"));
}

#[test]
fn voters_are_not_recorded_while_a_pod_is_terminating() {
    let planned = all_empty(3).terminating(2).plan();
    assert!(
        !planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::CreateVoters(_)))
    );
}

#[test]
fn node_from_another_cluster_blocks_bootstrap() {
    let mut fixture = all_empty(3);
    fixture
        .observed
        .members
        .get_mut(&1)
        .expect("member exists")
        .quorum
        .cluster_id = "other".to_owned();
    let planned = fixture.plan();
    assert_eq!(planned.stalled(), Some("WrongIdentity"));
    assert!(
        planned.message().contains("meta-1") && planned.message().contains("other"),
        "{}",
        planned.message()
    );
}

#[test]
fn duplicate_directory_ids_block_bootstrap() {
    let mut fixture = all_empty(3);
    let copied = fixture.observed.members[&0].quorum.directory_id;
    fixture
        .observed
        .members
        .get_mut(&1)
        .expect("member exists")
        .quorum
        .directory_id = copied;
    assert_eq!(fixture.plan().stalled(), Some("WrongIdentity"));
}

#[test]
fn initialise_request_goes_to_lowest_node_id() {
    let fixture = voters_written(3);
    let CreateOnce::Set(voters) = fixture.observed.voters.clone() else {
        panic!("voters should be recorded");
    };
    let last = Action::Initialize {
        ordinal: 0,
        cluster_id: identity().cluster_id,
        incarnation: "1".to_owned(),
        voters,
    };
    assert_eq!(fixture.plan().actions.last(), Some(&last));
}

#[test]
fn quorum_is_not_initialised_while_a_voter_is_unresponsive() {
    let planned = voters_written(3).silent(2).plan();
    assert!(
        !planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::Initialize { .. }))
    );
    assert_eq!(planned.waits(), Some("WaitingForPods"));
}

#[test]
fn changed_directory_id_is_reported_as_data_loss() {
    let planned = voters_written(3).emptied(1).plan();
    assert!(planned.at(Stage::DataLost));
    assert_eq!(planned.stalled(), Some("DataLost"));
    assert!(
        planned.message().contains("meta-1"),
        "{}",
        planned.message()
    );
    assert!(
        !planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::Initialize { .. }))
    );
}

#[test]
fn quorum_is_not_bootstrapped_again_after_total_data_loss() {
    let mut fixture = Fixture::running(3).leaderless();
    for ordinal in 0..3 {
        fixture = fixture.emptied(ordinal);
    }
    // Three cases: the full state, no status, and no voters ConfigMap.
    let forgotten = fixture.clone().without_status();
    let mut unwritten = fixture.clone();
    unwritten.observed.voters = CreateOnce::Absent;
    for fixture in [fixture, forgotten, unwritten] {
        let planned = fixture.plan();
        assert!(planned.at(Stage::DataLost), "{:?}", planned.report);
        assert!(planned.is_harmless());
        let writes = |action: &Action| {
            matches!(
                action,
                Action::CreateVoters(_) | Action::Initialize { .. } | Action::CreateIdentity(_)
            )
        };
        assert!(!planned.actions.iter().any(writes), "{:?}", planned.actions);
        assert!(
            planned
                .message()
                .contains("delete configmap,pvc -l dmq.io/cluster=meta"),
            "{}",
            planned.message()
        );
    }
}

#[test]
fn bootstrap_resumes_after_custom_resource_is_recreated() {
    let planned = voters_written(3).without_status().plan();
    assert!(matches!(
        planned.actions.last(),
        Some(Action::Initialize { .. })
    ));
}

#[test]
fn recreated_resource_adopts_existing_quorum() {
    let mut fixture = Fixture::running(3).without_status();
    let CreateOnce::Set(identity) = &mut fixture.observed.identity else {
        panic!("a running quorum should have an identity");
    };
    identity.cluster_uid = "another".to_owned();
    let planned = fixture.plan();
    assert!(planned.at(Stage::Steady), "{:?}", planned.report);
    assert!(planned.is_harmless());
}

#[test]
fn recreated_resource_with_fewer_replicas_keeps_its_voters() {
    let mut fixture = Fixture::running(5)
        .without_status()
        .spec(|spec| spec.replicas = 3);
    fixture.observed.stateful_set = None;
    fixture.observed.pods.clear();
    fixture.observed.members.clear();
    let planned = fixture.leaderless().plan();
    let pods = planned.actions.iter().find_map(|action| match action {
        Action::ApplyStatefulSet { replicas, .. } => Some(*replicas),
        _ => None,
    });
    assert_eq!(pods, Some(5));
}

#[test]
fn cluster_id_mismatch_is_rejected() {
    let planned = Fixture::running(3)
        .spec(|spec| spec.cluster_id = Some("orders".to_owned()))
        .plan();
    assert!(planned.at(Stage::Blocked));
    assert_eq!(planned.stalled(), Some("ClusterIdMismatch"));
    assert!(planned.actions.is_empty());
}

#[test]
fn pvcs_without_identity_are_not_reused() {
    let mut fixture = Fixture::created(3);
    fixture
        .observed
        .claims
        .insert(("log".to_owned(), 1), claim("log-meta-1"));
    let planned = fixture.plan();
    assert!(planned.at(Stage::Blocked));
    assert_eq!(planned.stalled(), Some("ClaimsWithoutIdentity"));
    assert!(planned.actions.is_empty());

    let fixture = fixture.spec(|spec| spec.cluster_id = Some("orders".to_owned()));
    assert!(
        matches!(fixture.plan().actions[..], [Action::CreateIdentity(_)]),
        "an explicit cluster ID should allow reuse"
    );

    let mut fixture = fixture;
    fixture
        .observed
        .claims
        .insert(("log".to_owned(), 4), claim("log-meta-4"));
    let planned = fixture.plan();
    assert_eq!(planned.stalled(), Some("ClaimsWithoutIdentity"));
    assert!(
        planned.message().contains("at least 5"),
        "{}",
        planned.message()
    );
}

#[test]
fn leftover_pvcs_are_reused_only_if_the_cluster_id_matches() {
    let mut fixture = Fixture::created(3);
    let mut kept = claim("log-meta-1");
    kept.cluster_id = Some("orders".to_owned());
    fixture.observed.claims.insert(("log".to_owned(), 1), kept);
    for wrong in [None, Some("payments".to_owned())] {
        fixture = fixture.spec(|spec| spec.cluster_id = wrong);
        let planned = fixture.plan();
        assert_eq!(planned.stalled(), Some("ClaimsWithoutIdentity"));
        assert!(
            planned.message().contains("spec.clusterId: orders"),
            "{}",
            planned.message()
        );
    }
    let planned = fixture
        .spec(|spec| spec.cluster_id = Some("orders".to_owned()))
        .plan();
    assert!(
        matches!(planned.actions[..], [Action::CreateIdentity(_)]),
        "{planned:?}"
    );
}

#[test]
fn bootstrap_waits_for_terminating_pvcs() {
    let mut fixture = Fixture::created(3);
    let mut leaving = claim("log-meta-1");
    leaving.terminating = true;
    fixture
        .observed
        .claims
        .insert(("log".to_owned(), 1), leaving);
    let planned = fixture.plan();
    assert_eq!(planned.waits(), Some("ClaimsTerminating"));
    assert!(planned.actions.is_empty());

    fixture.observed.identity = CreateOnce::Set(identity());
    let planned = fixture.plan();
    assert!(
        !planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::ApplyStatefulSet { .. }))
    );
}

#[test]
fn missing_identity_is_adopted_from_running_quorum() {
    let mut fixture = Fixture::running(3);
    fixture.observed.identity = CreateOnce::Absent;
    let planned = fixture.plan();
    assert_eq!(planned.actions, [Action::CreateIdentity(identity())]);

    let planned = fixture.leaderless().plan();
    assert!(planned.at(Stage::Blocked));
    assert_eq!(planned.stalled(), Some("IdentityMissing"));
    assert!(planned.actions.is_empty());
}

#[test]
fn cluster_id_is_adopted_from_empty_nodes_only_if_they_all_agree() {
    let mut fixture = all_empty(3);
    fixture.observed.identity = CreateOnce::Absent;
    assert_eq!(fixture.plan().actions, [Action::CreateIdentity(identity())]);
    assert_eq!(
        fixture.clone().silent(0).plan().stalled(),
        Some("IdentityMissing")
    );
    fixture
        .observed
        .members
        .get_mut(&2)
        .expect("member exists")
        .quorum
        .cluster_id = "other".to_owned();
    assert_eq!(fixture.plan().stalled(), Some("IdentityMissing"));
}

#[test]
fn unreadable_config_maps_are_never_overwritten() {
    let mut fixture = all_empty(3);
    fixture.observed.voters = CreateOnce::Unreadable("not JSON".to_owned());
    let planned = fixture.plan();
    assert_eq!(planned.stalled(), Some("VotersUnreadable"));
    fixture.observed.identity = CreateOnce::Unreadable("no key clusterId".to_owned());
    let planned = fixture.plan();
    assert_eq!(planned.stalled(), Some("IdentityUnreadable"));
    assert!(planned.actions.is_empty());
}

#[test]
fn running_quorum_tolerates_missing_voters_config_map() {
    let mut fixture = Fixture::running(3);
    fixture.observed.voters = CreateOnce::Absent;
    let planned = fixture.plan();
    assert!(planned.at(Stage::Steady), "{:?}", planned.report);
    assert!(
        !planned
            .actions
            .iter()
            .any(|action| matches!(action, Action::CreateVoters(_)))
    );
}

#[test]
fn pod_that_never_started_is_recreated_on_template_change() {
    let fixture = all_empty(3).broken(1, "ImagePullBackOff");
    assert_eq!(fixture.plan().stalled(), None, "the pod may still start");
    let waiting = fixture.clone().failed(1, "ImagePullBackOff").plan();
    assert!(waiting.is_harmless());
    assert_eq!(waiting.stalled(), Some("PodStuck"));
    assert!(
        waiting.message().contains("ImagePullBackOff"),
        "{}",
        waiting.message()
    );

    let planned = fixture.new_template().plan();
    assert_eq!(planned.deletes(), Some("meta-1"));
    let begun = planned
        .actions
        .iter()
        .any(|action| matches!(action, Action::BeginOperation(_)));
    assert!(begun, "the operation should be recorded first");
}

#[test]
fn pod_creation_failure_stalls_bootstrap_after_deadline() {
    let refused = |seconds| {
        (0..3).fold(all_empty(3), |fixture, ordinal| {
            fixture.refused(ordinal, seconds)
        })
    };
    let planned = refused(59).plan();
    assert_eq!(
        (planned.stalled(), planned.waits()),
        (None, Some("WaitingForPods"))
    );
    let planned = refused(60).plan();
    assert_eq!(planned.stalled(), Some("PodStuck"));
    assert!(
        planned.message().contains("exceeded quota"),
        "{}",
        planned.message()
    );
}

#[test]
fn missing_storage_class_is_reported() {
    let mut fixture = all_empty(3).broken(1, "Unschedulable");
    let mut unbound = claim("log-meta-1");
    unbound.class_missing = true;
    fixture
        .observed
        .claims
        .insert(("log".to_owned(), 1), unbound);
    let planned = fixture.clone().waiting(59).plan();
    assert_eq!(
        (planned.stalled(), planned.waits()),
        (None, Some("StorageClassMissing"))
    );
    assert!(planned.message().contains("fast"), "{}", planned.message());
    assert_eq!(
        fixture.waiting(60).plan().stalled(),
        Some("StorageClassMissing")
    );
}

#[test]
fn first_election_is_reported_as_bootstrapping() {
    let world = steady(3);
    let planned = Fixture::of(&world).without_status().leaderless().plan();
    assert!(planned.at(Stage::Bootstrapping));
    assert_eq!(planned.waits(), Some("NoLeader"));
}
