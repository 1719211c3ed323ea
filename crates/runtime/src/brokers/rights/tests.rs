//! Tests which topics are tested, and what a caller learns about them.

use dmq_metadata::fixtures::{assigned, delete, topic_id};
use dmq_metadata::kafka::{Acl, AclOperation, PatternType, Permission, ResourceType};
use dmq_metadata::{AlterAcls, Command};

use super::*;
use crate::brokers::fixture::{
    Cluster, TOPIC_AUTHORIZATION_FAILED, accept, config, fetched, listed, listen, respond,
};

const BROKER: u32 = 2;

fn add_acl(pattern: PatternType, name: &str) -> Command {
    let acl = Acl {
        resource_type: ResourceType::Topic,
        pattern,
        resource_name: name.to_owned(),
        principal: "User:app".to_owned(),
        host: "*".to_owned(),
        operation: AclOperation::Write,
        permission: Permission::Allow,
    };
    Command::AlterAcls(AlterAcls {
        create: vec![acl],
        delete: Vec::new(),
    })
}

struct Scene {
    cluster: Cluster,
    coverage: Coverage,
    denied: DeniedRights,
}

impl Scene {
    fn new(topics: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut cluster = Cluster::new();
        for name in topics {
            cluster.commit(assigned(name.as_ref(), &[&[BROKER], &[BROKER]]));
        }
        Self {
            cluster,
            coverage: Coverage::new(BrokerId(BROKER)),
            denied: DeniedRights::new(),
        }
    }

    /// Runs a test in which the broker denies the given topics, and returns the tested ones.
    fn test(&mut self, is_periodic: bool, closed: &[&str]) -> Vec<String> {
        let image = &self.cluster.image;
        let plan = self.coverage.plan(image.clone(), is_periodic);
        let name = |(id, _)| image.topic_by_id(id).unwrap().name.to_string();
        let mut names: Vec<String> = plan.partitions().map(name).collect();
        names.sort();
        let denial = |name: &&str| (topic_id(name), [AclOperation::Read].into());
        (self.coverage, self.denied) = plan.finish(closed.iter().map(denial).collect());
        names
    }
}

#[test]
fn topic_is_tested_when_it_is_new_and_when_a_matching_acl_changes() {
    let mut scene = Scene::new(["a", "ab", "b"]);
    assert_eq!(scene.test(false, &[]), ["a", "ab", "b"]);
    for (command, expected) in [
        (assigned("c", &[&[BROKER]]), &["c"][..]),
        (assigned("elsewhere", &[&[1]]), &[]),
        (add_acl(PatternType::Literal, "a"), &["a"]),
        (add_acl(PatternType::Prefixed, "a"), &["a", "ab"]),
        (delete("b"), &[]),
        (add_acl(PatternType::Literal, "*"), &["a", "ab", "c"]),
    ] {
        scene.cluster.commit(command);
        assert_eq!(scene.test(false, &[]), expected);
        assert!(scene.test(false, &[]).is_empty());
    }
}

#[test]
fn denial_lasts_until_its_topic_passes_a_test_or_is_deleted() {
    let mut scene = Scene::new(["a", "b"]);
    scene.test(false, &["a", "b"]);
    scene.test(false, &[]);
    assert_eq!(scene.denied[&AclOperation::Read].len(), 2);
    scene.cluster.commit(add_acl(PatternType::Literal, "a"));
    scene.test(false, &[]);
    assert_eq!(scene.denied[&AclOperation::Read].len(), 1);
    scene.cluster.commit(delete("b"));
    scene.test(false, &[]);
    assert!(scene.denied.is_empty());
}

#[test]
fn periodic_tests_take_one_batch_each_and_repeat_those_after_an_acl() {
    let count = BATCH_PARTITIONS * 3 / 2;
    let mut scene = Scene::new((0..count).map(|number| format!("t{number}")));
    assert_eq!(scene.test(false, &[]).len(), count);
    let first = scene.test(true, &[]);
    let second = scene.test(true, &[]);
    assert_eq!(first.len(), BATCH_PARTITIONS);
    assert_eq!(
        first.iter().chain(&second).collect::<BTreeSet<_>>().len(),
        count
    );

    let changed = &second[0];
    scene.cluster.commit(add_acl(PatternType::Literal, changed));
    scene.test(false, &[]);
    let third = scene.test(true, &[]);
    assert!(third.contains(changed) && third.len() == first.len() + 1);
}

#[tokio::test]
async fn broker_counts_as_untested_until_it_has_responded() {
    let mut cluster = Cluster::new();
    cluster.fence(1);
    let socket = listen(&mut cluster, 1).await;
    let image = cluster.image.clone();
    let client = Arc::new(LogEndClient::new(&config(None), "dmq".parse().unwrap()));
    let tests = Arc::new(RightsTests::new(
        client,
        Box::new(move || Some(image.clone())),
    ));
    let mut task = JoinSet::new();
    task.spawn(Arc::clone(&tests).run());
    let index = cluster.image.index();
    let mut stream = accept(&socket).await;
    respond(&mut stream, &listed(0, 0)).await;
    assert_eq!(
        tests.catch_up(index, Duration::ZERO).await,
        [BrokerId(1)].into()
    );

    respond(&mut stream, &fetched(TOPIC_AUTHORIZATION_FAILED)).await;
    assert!(tests.catch_up(index, Duration::MAX).await.is_empty());
    let denied = tests.denied(cluster.image.broker(BrokerId(1)).unwrap());
    let orders = ["orders".parse().unwrap()].into();
    assert_eq!(denied, Some([(AclOperation::Read, orders)].into()));
}
