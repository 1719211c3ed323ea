//! Membership changes under load: growing from one node to three and five, shrinking back to three,
//! and replacing a lost disk. Removed nodes must not disrupt the quorum.

mod removal;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{
    HttpResponse, Load, Quorum, QuorumOptions, check_exactly_once, start_fake_brokers, wait_until,
};
use reqwest::Method;
use serde_json::{Value, json};

fn options(nodes: u32, standby: u32) -> QuorumOptions {
    let options = QuorumOptions {
        nodes,
        standby,
        ..QuorumOptions::default()
    };
    options.with_long_sessions()
}

/// Starts a quorum and a write load.
async fn start(nodes: u32, standby: u32) -> anyhow::Result<(Quorum, Load)> {
    let mut quorum = Quorum::start(&options(nodes, standby)).await?;
    let controller = quorum.controller().await?;
    let ports = quorum.rest_ports();
    let load = Load::start(&quorum.rest(controller)?, &ports, 4).await?;
    load.progress(20).await?;
    Ok((quorum, load))
}

async fn term(quorum: &mut Quorum) -> anyhow::Result<u64> {
    let controller = quorum.leading().await?;
    let seen = quorum
        .rest(controller)?
        .get("/controller")
        .await?
        .success()?;
    seen.number("term")
}

fn ids(members: &Value) -> Vec<u64> {
    let members = members.as_array().cloned().unwrap_or_default();
    members
        .iter()
        .filter_map(|member| member["id"].as_u64())
        .collect()
}

/// Waits until the nodes in `on` report exactly `voters`, with no joint configuration.
async fn agree(quorum: &mut Quorum, on: &[u32], voters: &[u32]) -> anyhow::Result<()> {
    let wanted: Vec<u64> = voters.iter().map(|id| u64::from(*id)).collect();
    wait_until(
        &format!("nodes {on:?} report voters {voters:?}"),
        async || {
            for id in on {
                let seen = quorum.seen_by(*id).await.unwrap_or_default();
                if ids(&seen["voters"]) != wanted || !seen["outgoingVoters"].is_null() {
                    return Ok(None);
                }
            }
            Ok(Some(()))
        },
    )
    .await
}

/// Checks that removed nodes that are still running do not raise the term. A busy host causes the
/// occasional election, but a disruptive node causes them constantly, so one quiet attempt in five
/// is enough.
async fn assert_stable_term(quorum: &mut Quorum, load: &Load) -> anyhow::Result<()> {
    for _ in 0..5 {
        let before = term(quorum).await?;
        load.progress(100).await?;
        if term(quorum).await? == before {
            return Ok(());
        }
    }
    anyhow::bail!("every batch of 100 writes saw an election")
}

fn is(response: &HttpResponse, status: u16, code: &str) -> anyhow::Result<()> {
    ensure!(
        (response.status, response.code()) == (status, code),
        "{}: {}",
        response.status,
        response.text
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn quorum_grows_to_five_and_shrinks_to_three_under_load() -> anyhow::Result<()> {
    let (mut quorum, load) = start(1, 4).await?;
    let initial_term = term(&mut quorum).await?;
    for (newcomers, voters) in [([2, 3], vec![1, 2, 3]), ([4, 5], vec![1, 2, 3, 4, 5])] {
        for id in newcomers {
            quorum.add(id).await?;
            let seen = quorum.seen_by(id).await.context("no response")?;
            assert_eq!(seen["state"], "UNINITIALIZED", "{seen}");
            quorum.add_observer(id).await?;
        }
        quorum.set_voters(&voters).await?.success()?;
        agree(&mut quorum, &voters, &voters).await?;
        load.progress(40).await?;
    }
    // Growing needs no election, so unless a busy host caused one, no write has an unknown outcome.
    if term(&mut quorum).await? == initial_term {
        assert_eq!(load.unknown_outcomes(), 0, "a write had an unknown outcome");
    }

    let controller = quorum.leading().await?;
    let staying: Vec<u32> = quorum.others(controller).split_off(1);
    let removed: Vec<u32> = (1..=5).filter(|id| !staying.contains(id)).collect();
    let response = quorum.set_voters(&staying).await?.success()?;
    assert_eq!(ids(&response.json["voters"]).len(), 3);
    agree(&mut quorum, &staying, &staying).await?;
    load.progress(40).await?;
    assert_stable_term(&mut quorum, &load).await?;
    for id in removed {
        quorum.node(id)?.stop().await?;
    }
    load.progress(20).await?;
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    check_exactly_once(&quorum.rest(staying[0])?, &history).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn node_removed_while_down_is_harmless_and_can_rejoin() -> anyhow::Result<()> {
    let (mut quorum, load) = start(3, 0).await?;
    let controller = quorum.leading().await?;
    let (offline, stays) = (quorum.others(controller)[0], quorum.others(controller)[1]);
    quorum.node(offline)?.kill()?;
    let voters = {
        let mut voters = vec![controller, stays];
        voters.sort_unstable();
        voters
    };
    quorum.set_voters(&voters).await?.success()?;
    quorum.node(offline)?.start()?;
    wait_until("the removed node starts a pre-vote", async || {
        let seen = quorum.seen_by(offline).await.unwrap_or_default();
        Ok((seen["state"] == "PRE_CANDIDATE").then_some(()))
    })
    .await?;
    assert_stable_term(&mut quorum, &load).await?;
    assert_ne!(quorum.leading().await?, offline);
    let rejected = quorum.try_set_voters(&[1, 2, 3]).await?;
    is(&rejected, 409, "NOT_CAUGHT_UP")?;
    quorum.add_observer(offline).await?;
    quorum.set_voters(&[1, 2, 3]).await?.success()?;
    agree(&mut quorum, &[1, 2, 3], &[1, 2, 3]).await?;
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    check_exactly_once(&quorum.rest(offline)?, &history).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn lost_disk_is_replaced_under_the_same_node_id() -> anyhow::Result<()> {
    let (mut quorum, load) = start(3, 0).await?;
    let controller = quorum.leading().await?;
    let lost = quorum.others(controller)[0];
    let old = quorum.member(lost).await?;
    quorum.node(lost)?.kill()?;
    load.progress(20).await?;
    quorum.wipe(lost).await?;
    let new = quorum.member(lost).await?;
    assert_ne!(old, new);
    let without = quorum.try_set_voters(&[1, 2, 3]).await?;
    is(&without, 409, "NOT_CAUGHT_UP")?;
    quorum.add_observer(lost).await?;
    let response = quorum.set_voters(&[1, 2, 3]).await?.success()?;
    let voters = response.json["voters"].as_array().context("voters")?;
    assert!(
        voters.contains(&new) && !voters.contains(&old),
        "{voters:?}"
    );
    agree(&mut quorum, &[1, 2, 3], &[1, 2, 3]).await?;
    // With the controller down, progress depends on the new member's vote.
    quorum.node(controller)?.kill()?;
    load.progress(40).await?;
    quorum.node(controller)?.start()?;
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    check_exactly_once(&quorum.rest(lost)?, &history).await
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn observer_replicates_but_does_not_count_towards_quorum() -> anyhow::Result<()> {
    let (mut quorum, load) = start(1, 1).await?;
    quorum.add(2).await?;
    quorum.add_observer(2).await?;
    quorum.node(2)?.kill()?;
    load.progress(20).await?;
    quorum.node(2)?.start()?;
    load.progress(20).await?;
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    check_exactly_once(&quorum.rest(2)?, &history).await?;
    quorum.node(1)?.kill()?;
    let seen = quorum.seen_by(2).await.context("no response")?;
    assert_eq!(seen["state"], "OBSERVER");
    let topic = json!({ "topicName": "late", "numPartitions": 1, "replicationFactor": 1 });
    let rejected = quorum.rest(2)?.post("/topics", &topic).await?;
    assert_eq!(
        (rejected.status, &rejected.json["retriable"]),
        (503, &json!(true))
    );
    quorum.node(1)?.start()?;
    let seen = quorum.seen_by(2).await.context("no response")?;
    assert_eq!(ids(&seen["observers"]), [2]);
    quorum.remove_observer(2).await?;
    let again = quorum
        .change_members(Method::DELETE, "/observers/2", &Value::Null)
        .await?;
    is(&again, 404, "UNKNOWN_MEMBER")
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn expected_membership_index_rejects_concurrent_changes() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3, 0)).await?;
    let controller = quorum.leading().await?;
    let others = quorum.others(controller);
    // A new controller learns the commit index only after committing an entry in its own term.
    let now = wait_until("the controller knows the membership", async || {
        let seen = quorum.seen_by(controller).await.unwrap_or_default();
        Ok(seen["committedMembershipIndex"]
            .as_u64()
            .filter(|index| *index > 0))
    })
    .await?;
    let mut members = Vec::new();
    for id in [controller, others[0], others[1]] {
        members.push(quorum.member(id).await?);
    }
    let body = |count: usize, expected: u64| json!({ "voters": members[..count], "expectedMembershipIndex": expected });
    let rest = quorum.rest(controller)?;

    let elsewhere = quorum
        .rest(others[0])?
        .put("/quorum/voters", &body(2, now))
        .await?;
    is(&elsewhere, 503, "NOT_CONTROLLER")?;
    let stale = rest.put("/quorum/voters", &body(2, now + 7)).await?;
    is(&stale, 409, "STALE_MEMBERSHIP")?;
    assert_eq!(stale.number("membershipIndex")?, now);
    let equal = rest
        .put("/quorum/voters", &body(3, now + 7))
        .await?
        .success()?;
    assert_eq!(equal.number("membershipIndex")?, now, "not a no-op");

    let (two, one) = (body(2, now), body(1, now));
    let (two, one) = tokio::join!(
        rest.put("/quorum/voters", &two),
        rest.put("/quorum/voters", &one)
    );
    let (two, one) = (two?, one?);
    let (won, lost) = if two.is_success() {
        (two, one)
    } else {
        (one, two)
    };
    let won = won.success()?;
    let code = lost.code().to_owned();
    ensure!(
        lost.status == 409 && ["STALE_MEMBERSHIP", "MEMBERSHIP_CHANGING"].contains(&code.as_str()),
        "{}",
        lost.text
    );
    let seen = quorum.seen_by(controller).await.context("no response")?;
    assert_eq!(ids(&seen["voters"]), ids(&won.json["voters"]));
    assert_eq!(
        seen["committedMembershipIndex"],
        won.json["membershipIndex"]
    );
    Ok(())
}

/// Builds a request of nearly 1 MiB of JSON, about half that in the log. The state machine rejects
/// it because the brokers do not exist.
fn bulky(name: &str) -> Value {
    let first = u32::MAX - 20_000;
    let assignments: Vec<Vec<u32>> = (0..9_000)
        .map(|partition| (0..10).map(|replica| first + partition + replica).collect())
        .collect();
    json!({ "topicName": name, "assignments": assignments })
}

#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn controller_sheds_load_when_it_cannot_commit() -> anyhow::Result<()> {
    let mut quorum =
        Quorum::start(&options(3, 0).with("dmq.kraft.raft.election-timeout-ms", "600000")).await?;
    let controller = quorum.leading().await?;
    let rest = quorum.rest(controller)?;
    start_fake_brokers(&rest).await?;
    for id in quorum.others(controller) {
        quorum.node(id)?.pause()?;
    }
    let body = bulky("bulky").to_string();
    let mut waiting = tokio::task::JoinSet::new();
    // The controller admits only the first few, and the others wait for those to be applied.
    let requests = 20;
    for _ in 0..requests {
        let (rest, body) = (rest.clone(), body.clone());
        waiting.spawn(async move {
            let path = "/api/v1/metadata/topics?timeoutMs=60000";
            rest.send(Method::POST, path, Some(body), &[]).await
        });
    }
    let first = waiting.join_next().await.context("no request")???;
    is(&first, 503, "OVERLOADED")?;
    assert_eq!(first.header("retry-after"), Some("1"));
    for id in quorum.others(controller) {
        quorum.node(id)?.resume()?;
    }
    let mut rejected = 1;
    while let Some(response) = waiting.join_next().await {
        let response = response??;
        if response.status == 503 {
            is(&response, 503, "OVERLOADED")?;
            rejected += 1;
        } else {
            assert_eq!(response.status, 422, "{}", response.text);
        }
    }
    assert!(rejected < requests, "every request was rejected");
    // An oversized request fails without affecting the quorum (AutoMQ#2057).
    let large = "x".repeat(2 << 20);
    let large = json!({ "topicName": large, "numPartitions": 1, "replicationFactor": 1 });
    is(&rest.post("/topics", &large).await?, 413, "BODY_TOO_LARGE")?;
    let topic = json!({ "topicName": "small", "numPartitions": 1, "replicationFactor": 1 });
    let made = rest.post("/topics", &topic).await?.success()?;
    quorum.applied(made.index()?).await
}

/// Scaling in keeps the volumes, so a later scale-out can bring back a node whose log ends before
/// the others' logs start.
#[tokio::test]
#[ignore = "needs real nodes and PostgreSQL: cargo xtask test process"]
async fn removed_member_rejoins_with_an_outdated_log() -> anyhow::Result<()> {
    let mut quorum = Quorum::prepare_purging().await?;
    quorum.start_all()?;
    let controller = quorum.controller().await?;
    let ports = quorum.rest_ports();
    let load = Load::start(&quorum.rest(controller)?, &ports, 4).await?;
    load.progress(20).await?;
    let offline = quorum.others(controller)[0];
    let staying: Vec<u32> = (1..=3).filter(|id| *id != offline).collect();
    quorum.set_voters(&staying).await?.success()?;
    let last_index = quorum.leave_behind(offline).await?;
    quorum.node(offline)?.start()?;
    wait_until("the former member responds", async || {
        Ok(quorum.seen_by(offline).await.map(drop))
    })
    .await?;
    quorum.add_observer(offline).await?;
    wait_until("a snapshot replaces the old log", async || {
        let seen = quorum.seen_by(offline).await.context("no response")?;
        Ok((seen["logStartIndex"].as_u64() > Some(last_index)).then_some(()))
    })
    .await?;
    quorum.set_voters(&[1, 2, 3]).await?.success()?;
    agree(&mut quorum, &[1, 2, 3], &[1, 2, 3]).await?;
    load.progress(20).await?;
    let history = load.finish().await?;
    quorum.applied(history.last_index()).await?;
    quorum.same_state_everywhere().await?;
    check_exactly_once(&quorum.rest(offline)?, &history).await
}
