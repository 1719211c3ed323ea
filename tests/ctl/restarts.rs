//! `quorum wait` and `quorum certificates`, which make restarts and certificate changes safe.

use dmq_harness::local::{Process, Quorum};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use super::connect::secure_node;
use super::{has, sample_quorum, start_until, url, wait_for_output};

/// Starts `quorum wait`, and returns once it has printed `reason`.
async fn start_wait(shell: &Shell, flags: &str, reason: &str) -> anyhow::Result<Process> {
    start_until(shell, flags, &format!("dmqctl quorum wait {flags}"), reason).await
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn wait_blocks_until_a_stopped_voter_has_returned() -> anyhow::Result<()> {
    let mut quorum = Quorum::of_three().await?;
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    assert_eq!(
        shell.out("dmqctl quorum wait --safe-to-restart 3 --max-wait 60")?,
        "node 3 is safe to restart\n"
    );
    has(
        &shell.exits(1, "dmqctl quorum wait --caught-up 9 --max-wait 60")?,
        &["INVALID_REQUEST", "not a member"],
    );
    shell.exits(2, "dmqctl quorum wait")?;
    shell.exits(2, "dmqctl quorum wait --caught-up 1 --safe-to-restart 1")?;

    quorum.node(3)?.kill()?;
    let once = "dmqctl quorum wait --safe-to-restart 2 --max-wait 0";
    wait_for_output(&shell, once, &["is not safe to restart", "voter 3"]).await?;
    shell.exits(1, once)?;
    has(
        &shell.exits(1, "dmqctl quorum certificates")?,
        &["disabled", "unreachable", "did not respond: 3"],
    );
    let members: Value =
        serde_json::from_str(&shell.out("dmqctl quorum certificates -o json || true")?)?;
    assert_eq!(members[2], json!({"id": 3, "reachable": false}));

    let safe = start_wait(&shell, "--safe-to-restart 2", "voter 3").await?;
    let caught_up = start_wait(&shell, "--caught-up 3", "does not respond").await?;
    quorum.node(3)?.start()?;
    for mut wait in [safe, caught_up] {
        assert!(wait.wait().await?.success(), "{}", wait.output());
    }
    assert_eq!(quorum.rest(3)?.get("/quorum").await?.json["ready"], true);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn wait_supports_the_restart_of_the_only_voter() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    has(
        &shell.out("dmqctl quorum wait --safe-to-restart 1 --max-wait 60")?,
        &["only voter", "unavailable"],
    );
    quorum.node(1)?.kill()?;
    let mut wait = start_wait(&shell, "--caught-up 1", "Waiting until node 1").await?;
    quorum.node(1)?.start()?;
    assert!(wait.wait().await?.success(), "{}", wait.output());
    has(&shell.out("dmqctl topics list --local")?, &["orders"]);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn certificates_lists_the_files_that_a_node_has_loaded() -> anyhow::Result<()> {
    let (_quorum, shell, _) = secure_node().await?;
    let fingerprint = |name: &str| {
        let line = format!("openssl x509 -in {name}.pem -outform der | sha256sum");
        shell.out(&line).map(|printed| printed[..64].to_owned())
    };
    let (node, ca) = (fingerprint("node")?, fingerprint("ca")?);
    let list = "dmqctl quorum certificates --ca-file ca.pem --token-file token";
    let members: Value = serde_json::from_str(&shell.out(&format!("{list} -o json"))?)?;
    assert_eq!(
        members[0]["server"],
        json!({"mode": "permissive", "certificate": node, "authorities": [ca]})
    );
    assert_eq!(members[0]["peers"]["mode"], "disabled");
    has(&shell.out(list)?, &["permissive", &node[..12], &ca[..12]]);

    shell.out("cat ca.pem other-ca.pem > new.pem; mv new.pem ca.pem")?;
    let both = format!("{ca},{}", fingerprint("other-ca")?);
    wait_for_output(&shell, &format!("{list} -o wide"), &[&both]).await?;

    // Waiting cannot fix missing credentials.
    let wait = "dmqctl quorum wait --caught-up 1 --ca-file ca.pem --max-wait 60";
    let printed = shell.exits(1, wait)?;
    has(&printed, &["UNAUTHENTICATED"]);
    assert!(!printed.contains("Waiting"), "{printed}");
    Ok(())
}
