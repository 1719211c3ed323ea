//! `brokers quarantine` and `brokers release`.

use serde_json::{Value, json};

use super::{has, sample_quorum, wait_for_check};

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn quarantine_is_previewed_listed_and_released() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(1).await?;
    let parsed = |line: &str| anyhow::Ok(serde_json::from_str::<Value>(&shell.out(line)?)?);
    assert_eq!(
        shell.out("dmqctl brokers quarantine 102 --dry-run --strict")?,
        "Leaders to move: 1\nNo partition would suffer.\n"
    );
    let quarantine = "dmqctl brokers quarantine 103 --reason 'hung disk'";
    for (code, flags) in [(0, "--dry-run"), (1, "--dry-run --strict"), (1, "--strict")] {
        has(
            &shell.exits(code, &format!("{quarantine} {flags}"))?,
            &["sessions-1  still depends", "warning: 1 partition would"],
        );
    }
    for verb in ["quarantine", "release"] {
        has(
            &shell.exits(1, &format!("dmqctl brokers {verb} 9"))?,
            &[
                &format!("failed to {verb} broker 9"),
                "BROKER_ID_NOT_REGISTERED",
            ],
        );
    }
    wait_for_check(&shell, &[]).await?;

    has(
        &shell.out(&format!("{quarantine} --yes"))?,
        &["broker 103 quarantined"],
    );
    let again = parsed(&format!("{quarantine} -o json"))?;
    assert_eq!(again["keptPartitions"], json!(["sessions-1"]));
    let cause =
        "broker 103 is quarantined by an administrator (hung disk); run `brokers release 103`";
    wait_for_check(&shell, &[cause, "under-replicated partitions: 2"]).await?;
    has(
        &shell.exits(0, "dmqctl brokers list")?,
        &["102  Online", "103  Quarantined", cause],
    );
    has(
        &shell.out("dmqctl brokers describe 103")?,
        &["Quarantine:  manual", "hung disk", "Since:"],
    );
    assert!(!shell.exits(0, "dmqctl brokers get 102")?.contains(cause));
    let rows = parsed("dmqctl brokers list -o json")?;
    assert_eq!(rows[2]["quarantine"]["stage"], "QUARANTINED");
    assert_eq!(rows[1].get("quarantine"), None);

    assert_eq!(
        shell.out("dmqctl brokers release 103")?,
        "broker 103 released\n"
    );
    has(&shell.out("dmqctl brokers list")?, &["103  Online"]);

    shell.out(quarantine)?;
    quorum.fence_broker().await?;
    has(
        &shell.exits(0, "dmqctl brokers list")?,
        &["103  Fenced", cause],
    );
    Ok(())
}
