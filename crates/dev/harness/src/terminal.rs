//! Runs shell commands with the project's binaries on `PATH`, and renders screenshots for the docs.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::local::server_binary;

/// A shell in a temporary directory, isolated from the user's contexts and tokens.
pub struct Shell {
    dir: tempfile::TempDir,
    url: String,
}

impl Shell {
    /// Creates a shell with `DMQ_URL` set to `url`.
    pub fn new(url: &str) -> anyhow::Result<Self> {
        let (dir, server) = (tempfile::tempdir()?, server_binary()?);
        for (name, program) in [
            ("dmq-metadata", "dmq-metadata"),
            ("dmqctl", "dmqctl"),
            ("kubectl-dmq", "dmqctl"),
        ] {
            std::os::unix::fs::symlink(server.with_file_name(program), dir.path().join(name))?;
        }
        Ok(Self {
            dir,
            url: url.to_owned(),
        })
    }

    /// Returns the working directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Runs a command line, expects it to succeed, and returns its stdout.
    pub fn out(&self, line: &str) -> anyhow::Result<String> {
        let output = self.command(line).output()?;
        ensure!(output.status.success(), "`{line}`: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs a command line, expects the given exit code, and returns its stdout and stderr.
    pub fn exits(&self, status: i32, line: &str) -> anyhow::Result<String> {
        let output = self.command(line).output()?;
        ensure!(output.status.code() == Some(status), "`{line}`: {output:?}");
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    }

    /// Runs a command line in a pseudo-terminal of the given width. It must not contain single
    /// quotes.
    pub fn on_terminal(&self, columns: u16, line: &str) -> anyhow::Result<String> {
        Ok(self
            .out(&format!(
                "script -qec 'stty rows 50 cols {columns}; {line}' /dev/null"
            ))?
            .replace("\r\n", "\n"))
    }

    /// Builds the [`Command`] for a command line.
    pub fn command(&self, line: &str) -> Command {
        let path = format!(
            "{}:{}",
            self.dir().display(),
            std::env::var("PATH").unwrap_or_default()
        );
        let mut command = Command::new("bash");
        command
            .args(["-eo", "pipefail", "-c", line])
            .current_dir(self.dir());
        command.envs([
            ("PATH", &*path),
            ("DMQ_URL", &self.url),
            ("DMQCTL_CONFIG", "contexts.yaml"),
            ("TERM", "xterm"),
            ("SHELL", "/bin/sh"),
        ]);
        for name in [
            "DMQ_TOKEN",
            "NO_COLOR",
            "CLICOLOR",
            "CLICOLOR_FORCE",
            "BASH_ENV",
        ] {
            command.env_remove(name);
        }
        command
    }
}

/// Writes a file to `docs/pictures` if `DMQ_WRITE` is set.
pub fn save_picture(name: &str, content: &[u8]) -> anyhow::Result<()> {
    if std::env::var_os("DMQ_WRITE").is_none() {
        return Ok(());
    }
    let dir = crate::checkout().join("docs/pictures");
    std::fs::create_dir_all(&dir)?;
    std::fs::write(dir.join(name), content).context(name.to_owned())
}

/// Renders terminal output as an SVG that is `columns` characters wide.
pub fn svg(columns: u16, text: &str) -> String {
    let mut text = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace("\x1b[0m", "</tspan>");
    for (code, colour) in [(31, "#ff8b85"), (32, "#5fd08a"), (33, "#f0b849")] {
        text = text.replace(
            &format!("\x1b[{code}m"),
            &format!("<tspan fill='{colour}'>"),
        );
    }
    let (width, height) = (columns * 8 + 24, text.lines().count() * 18 + 24);
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{width}' height='{height}' font-family='monospace' font-size='13' fill='#e7eaee'>\n<rect width='100%' height='100%' rx='8' fill='#1b2027'/>\n"
    );
    for (row, line) in text.lines().enumerate() {
        let _ = writeln!(
            svg,
            "<text x='12' y='{}' xml:space='preserve'>{line}</text>",
            row * 18 + 26
        );
    }
    svg + "</svg>\n"
}
