//! Reads a password. It is never an argument, which other users and the shell's history would see.

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use console::Term;

use crate::commands::configs::read_value;
use crate::output::{print_stderr, suppress_notice};
use crate::signals::until_signal;

/// Reads the password from a file, or else from standard input, with a prompt on a terminal.
pub(super) async fn read(file: Option<&Path>) -> anyhow::Result<String> {
    suppress_notice();
    let password = match file.filter(|file| *file != Path::new("-")) {
        Some(file) => (File::open(file).map_err(Into::into).and_then(read_value))
            .with_context(|| format!("failed to read the password from {}", file.display()))?,
        None if io::stdin().is_terminal() => prompt().await?,
        None => (tokio::task::spawn_blocking(|| read_value(io::stdin())).await?)
            .context("failed to read the password from standard input")?,
    };
    ensure!(
        !password.contains(['\n', '\r']),
        "the password must be a single line"
    );
    Ok(password)
}

async fn prompt() -> anyhow::Result<String> {
    ensure!(
        Term::stderr().is_term(),
        "cannot ask for the password, because standard error is redirected; add --password-file"
    );
    let asking = async { Ok(tokio::task::spawn_blocking(ask_twice).await?) };
    let answer = until_signal(asking).await;
    if answer.is_err() {
        // The thread is still blocked, and so never turns the terminal's echo on again.
        let _ = Command::new("stty").arg("echo").status();
        print_stderr("\n");
    }
    answer?
}

fn ask_twice() -> anyhow::Result<String> {
    let ask = |prompt: &str| {
        let terminal = Term::stderr();
        terminal.write_str(prompt)?;
        terminal.read_secure_line()
    };
    let password = ask("Password: ")?;
    ensure!(!password.is_empty(), "the password is empty");
    ensure!(
        ask("Repeat the password: ")? == password,
        "the passwords differ, so nothing was changed"
    );
    Ok(password)
}
