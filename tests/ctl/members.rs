//! Adds and replaces members with `format --join` and `quorum add --voter`.

use std::fs;

use anyhow::Context as _;
use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use dmq_harness::terminal::Shell;
use reqwest::Method;
use serde_json::json;

use super::{has, start_until, url, wait_for_output};

async fn start(nodes: u32, standby: u32) -> anyhow::Result<(Quorum, Shell)> {
    let options = QuorumOptions {
        nodes,
        standby,
        ..QuorumOptions::default()
    };
    let mut quorum = Quorum::start(&options).await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    Ok((quorum, shell))
}

fn format_command(quorum: &Quorum, id: u32, cluster: &str, flags: &str) -> String {
    format!(
        "dmq-metadata format --config {} --log-dir {} --node-id {id} --cluster-id {cluster} \
         {flags}",
        quorum.configuration_file(id).display(),
        quorum.dir().join("data").display(),
    )
}

fn add_command(quorum: &mut Quorum, id: u32) -> anyhow::Result<String> {
    Ok(format!("dmqctl quorum add {} --voter", url(quorum, id)?))
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn voters_added_without_editing_other_nodes_survive_a_full_restart() -> anyhow::Result<()> {
    let (mut quorum, shell) = start(3, 2).await?;
    // Node 3 misses the change, and the new nodes are only configured with node 1's address.
    quorum.node(3)?.kill()?;
    for (id, voters) in [(4, "1,2,3,4"), (5, "1,2,3,4,5")] {
        quorum.configure_alone(id, &[1])?;
        shell.out(&format_command(&quorum, id, "dmq", "--join"))?;
        quorum.node(id)?.start()?;
        let printed = shell.out(&add_command(&mut quorum, id)?)?;
        has(&printed, &[&format!("voters: {voters};")]);
    }
    for id in [1, 2, 4, 5] {
        quorum.node(id)?.kill()?;
    }
    // None of these three is in the configuration of another, and a majority needs all of them.
    for id in [3, 4, 5] {
        quorum.node(id)?.start()?;
    }
    let broker = json!({"id": 101, "host": "127.0.0.1", "port": 1}).to_string();
    wait_until("a write is committed", async || {
        let controller = quorum.leading().await?;
        let rest = quorum.rest(controller)?;
        let (path, body) = ("/api/v1/metadata/brokers", Some(broker.clone()));
        let response = rest.send(Method::POST, path, body, &[]).await?;
        Ok(response.is_success().then_some(()))
    })
    .await
    .with_context(|| quorum.logs())?;
    let on_node_3 = Shell::new(&url(&mut quorum, 3)?)?;
    wait_for_output(&on_node_3, "dmqctl brokers list --local -o name", &["101"]).await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn member_is_replaced_only_by_a_node_of_the_same_quorum() -> anyhow::Result<()> {
    let (mut quorum, shell) = start(3, 0).await?;
    let old = quorum.member(2).await?;
    let replace = format_command(&quorum, 2, "dmq", "--join --replace");
    let add = add_command(&mut quorum, 2)?;
    has(&shell.exits(3, &replace)?, &["stop the node"]);
    quorum.node(2)?.kill()?;
    quorum.node(2)?.without_bootstrap();
    let join = format_command(&quorum, 2, "dmq", "--join");
    has(&shell.exits(3, &join)?, &["already formatted"]);
    let foreign = format_command(&quorum, 2, "other", "--join");
    has(&shell.exits(1, &foreign)?, &["cluster ID mismatch"]);
    let foreign = format!("{foreign} --replace");
    has(&shell.exits(3, &foreign)?, &["belongs to cluster id dmq"]);
    let root = quorum.data_directory(2);
    let staging = root.with_extension("recovering");
    fs::create_dir(&staging)?;
    has(&shell.exits(3, &replace)?, &["is incomplete"]);
    fs::remove_dir(&staging)?;
    let target = quorum.dir().join("disk");
    fs::rename(&root, &target)?;
    std::os::unix::fs::symlink(&target, &root)?;
    has(&shell.exits(3, &replace)?, &["symbolic link"]);
    fs::remove_file(&root)?;
    fs::rename(&target, &root)?;
    let kept = |number: u32| root.with_extension(format!("before-replace-{number}"));
    assert!(!kept(1).exists());
    fs::write(root.join("identity"), "damaged")?;
    shell.out(&replace)?;
    assert_eq!(fs::read_to_string(kept(1).join("identity"))?, "damaged");

    quorum.wipe_for(2, "2-a").await?;
    has(
        &shell.exits(1, &add)?,
        &["has incarnation 2-", "later recovery or restore"],
    );
    let seen = quorum.seen_by(1).await.context("no response")?;
    assert_eq!(seen["membershipIndex"], 1, "{seen}");

    quorum.node(2)?.kill()?;
    has(
        &shell.exits(1, &format!("{add} --progress-timeout 1"))?,
        &["cannot identify", "Start that node"],
    );
    has(&shell.exits(3, &replace)?, &["is newer than"]);
    fs::remove_dir_all(&root)?;
    fs::create_dir_all(root.join("lost+found"))?;
    shell.out(&replace)?;
    assert!(!kept(2).exists());
    quorum.node(2)?.start()?;
    let printed = shell.out(&format!("{add} -o json"))?;
    let members: serde_json::Value = serde_json::from_str(&printed)?;
    let new = quorum.member(2).await?;
    assert_ne!(new, old);
    let voters = json!([quorum.member(1).await?, new, quorum.member(3).await?]);
    assert_eq!(members["voters"], voters);
    assert_eq!(members["observers"], json!([]));
    assert_eq!(shell.out(&format!("{add} -o json"))?, printed);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn stalled_node_remains_an_observer_until_the_command_is_repeated() -> anyhow::Result<()> {
    let (mut quorum, shell) = start(1, 1).await?;
    quorum.configure_alone(2, &[])?;
    let join = format_command(&quorum, 2, "dmq", "--join");
    has(&shell.exits(2, &join)?, &["dmq.kraft.cluster.nodes"]);
    shell.out(&format_command(&quorum, 2, "dmq", ""))?;
    quorum.start_empty(2).await?;
    let add = add_command(&mut quorum, 2)?;
    let expected = ["node 1 has no address for node 2", "remains an observer"];
    wait_for_output(&shell, &format!("{add} --progress-timeout 1"), &expected).await?;
    quorum.configure_alone(2, &[1])?;
    has(&shell.out(&add)?, &["voters: 1,2;"]);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn voter_that_the_majority_needs_is_not_replaced() -> anyhow::Result<()> {
    let (mut quorum, shell) = start(3, 0).await?;
    let controller = quorum.controller().await?;
    let followers = quorum.others(controller);
    for &id in &followers {
        quorum.node(id)?.kill()?;
    }
    // The controller has not noticed yet that it has lost its majority.
    let replace = format_command(&quorum, followers[0], "dmq", "--join --replace");
    let mut waiting = start_until(&shell, "replace", &replace, "waiting for a majority").await?;
    waiting.kill()?;
    let kept = quorum.data_directory(followers[0]);
    assert!(!kept.with_extension("before-replace-1").exists());
    let prepare = format_command(&quorum, followers[0], "dmq", "--join --if-empty");
    has(&shell.out(&prepare)?, &["unchanged"]);
    Ok(())
}
