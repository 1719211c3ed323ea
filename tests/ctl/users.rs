//! Tests the commands for SCRAM users. The `kafka` suite checks that a broker accepts them.

use std::fs;

use super::admin::{check, kafka_quorum, rows};
use super::has;

/// Answers each prompt once the terminal's echo is off, because what is typed ahead is discarded.
const PROMPT: &str = r#"
    touch log
    type_after() {
      until grep -q "$1" log && stty -aF "$(cat tty)" | grep -qw -- -echo; do
        kill -0 $$; sleep 0.05
      done
      echo hunter2
    }
    timeout -s KILL 120 script -qefc 'tty >tty; dmqctl users set cy' /dev/null >log \
      < <(type_after Password; type_after Repeat)
    cat log"#;

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn users_are_created_changed_and_deleted_without_showing_a_password() -> anyhow::Result<()> {
    let (mut quorum, shell) = kafka_quorum(None).await?;
    fs::write(shell.dir().join("secret"), "\u{feff}hunter2\r\n")?;
    let printed = shell.exits(
        0,
        "echo hunter2 | dmqctl users set ann
         dmqctl users set bob --password-file secret --mechanism scram-sha-512 --iterations 8192 -o json
         dmqctl users set bob --password-file - <secret
         dmqctl users set cy --dry-run <secret
         dmqctl users list -o json",
    )?;
    assert!(!(printed + &quorum.node(1)?.log()).contains("hunter2"));
    assert_eq!(
        rows(&shell, "users list")?,
        [
            "ann SCRAM-SHA-256 4096",
            "ann SCRAM-SHA-512 4096",
            "bob SCRAM-SHA-512 8192"
        ]
    );
    assert_eq!(shell.out("dmqctl users list -o name")?, "ann\nbob\n");
    check(
        &shell,
        &[
            (
                0,
                "users set ann --mechanism scram-sha-256 <secret",
                "previous password for SCRAM-SHA-512",
            ),
            (1, "users set ann </dev/null", "empty"),
            (1, "users set ann <<<$'a\\nb'", "single line"),
            (1, "users set ann --password-file none", "from none"),
            (1, "users set '' <secret", "must not be empty"),
            (2, "users set ann --iterations 1", "4096"),
            (
                1,
                "users delete bob --mechanism scram-sha-256",
                "no SCRAM-SHA-256",
            ),
            (0, "users delete ann --dry-run", "2 credentials would be"),
            (0, "users delete ann", "2 credentials deleted"),
            (1, "users delete ann", "users list"),
            (0, "users delete ann --if-exists", "0 credentials"),
        ],
    )?;

    let shown = shell.out(PROMPT)?;
    has(&shown, &["Repeat the password", "password set"]);
    assert!(!shown.contains("hunter2"), "{shown}");
    assert_eq!(shell.out("dmqctl users list -o name")?, "bob\ncy\n");
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn user_that_brokers_may_log_in_as_changes_only_with_force() -> anyhow::Result<()> {
    let (_quorum, shell) = kafka_quorum(Some("User:root")).await?;
    shell
        .out("dmqctl acls add --allow-principal User:broker --operation ClusterAction --cluster")?;
    for user in ["root", "broker"] {
        let (set, delete) = (
            format!("users set {user} <<<x"),
            format!("users delete {user}"),
        );
        let forced = format!("{delete} --force");
        check(
            &shell,
            &[
                (0, &set, "password set"),
                (1, &set, "locked out"),
                (1, &delete, "locked out"),
                (0, &forced, "2 credentials deleted"),
            ],
        )?;
    }
    check(
        &shell,
        &[
            (0, "users set ann <<<x", "password set"),
            (0, "users delete ann", "2 credentials deleted"),
        ],
    )
}
