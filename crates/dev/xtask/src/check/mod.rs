//! `cargo xtask lint` checks crate layering, repository conventions, the rules table, formatting,
//! Clippy lints, other platforms, generated files, the GitHub workflows and the dependencies. It
//! reports every failure and never modifies files.

mod cycles;
mod drift;
mod external;
mod layers;
mod levels;
mod links;
mod platforms;
mod rules;
mod tidy;

use anyhow::bail;

pub(crate) use self::links::{link_targets, split_anchor};
use crate::process::{self, say};
use crate::workspace::{cargo, in_ci};

/// An optional component of the Rust toolchain.
#[derive(Clone, Copy)]
pub(crate) enum Component {
    Rustfmt,
    Clippy,
}

impl Component {
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Rustfmt => ("rustfmt", "fmt"),
            Self::Clippy => ("clippy", "clippy"),
        }
    }

    /// Whether the component is installed. In CI, tries to install it with `rustup` if it is not.
    pub(crate) fn is_installed(self) -> bool {
        let (component, subcommand) = self.names();
        let is_runnable = || process::output(cargo(&[subcommand, "--version"])).is_ok();
        if is_runnable() {
            return true;
        }
        if in_ci() {
            let mut add = std::process::Command::new("rustup");
            add.args(["component", "add", component]);
            let _ = process::output(add);
        }
        is_runnable()
    }
}

/// The result of one check.
enum Verdict {
    Passed,
    Failed(String),
    NotRun(String),
}

type Check = (&'static str, fn() -> anyhow::Result<Verdict>);

const CHECKS: [Check; 11] = [
    ("layers", layers::check),
    ("tidy", tidy::check),
    ("rules", rules::check),
    ("fmt", format),
    ("clippy", clippy),
    ("macos", platforms::macos),
    ("windows", platforms::windows),
    ("drift", drift::check),
    ("package", package),
    ("workflows", external::workflows),
    ("deny", external::dependencies),
];

/// Runs the named checks, or all of them if `names` is empty. Fails if any check fails.
pub(crate) fn lint(names: &[String]) -> anyhow::Result<()> {
    if let Some(unknown) = names
        .iter()
        .find(|name| CHECKS.iter().all(|(known, _)| known != name))
    {
        bail!(
            "unknown check `{unknown}`; choose from {}",
            CHECKS.map(|(known, _)| known).join(", ")
        );
    }
    let chosen = |name: &str| names.is_empty() || names.iter().any(|wanted| wanted == name);
    let mut summary = Vec::new();
    let mut failed = 0;
    for (name, check) in CHECKS.into_iter().filter(|(name, _)| chosen(name)) {
        let verdict = check().unwrap_or_else(|error| Verdict::Failed(format!("{error:#}")));
        summary.push(match verdict {
            Verdict::Passed => format!("lint {name}: ok"),
            // A contributor can work without a tool, but CI must not pass without it.
            Verdict::NotRun(why) if !in_ci() => format!("lint {name}: not run: {why}"),
            Verdict::NotRun(why) | Verdict::Failed(why) => {
                failed += 1;
                format!("lint {name}: FAILED\n{why}")
            }
        });
    }
    for line in summary {
        say(&line);
    }
    if failed > 0 {
        bail!("{failed} checks failed");
    }
    Ok(())
}

fn format() -> anyhow::Result<Verdict> {
    if !Component::Rustfmt.is_installed() {
        return Ok(Verdict::NotRun("rustfmt is not installed".into()));
    }
    process::run(cargo(&["fmt", "--all", "--check"]))?;
    Ok(Verdict::Passed)
}

fn clippy() -> anyhow::Result<Verdict> {
    if !Component::Clippy.is_installed() {
        return Ok(Verdict::NotRun("clippy is not installed".into()));
    }
    // Not the test profile, with which Cargo would check every target only as a test.
    let mut clippy = cargo(&["clippy", "--workspace", "--all-targets"]);
    clippy.args([crate::bench::SERVER_FEATURES, crate::generated::PROTOBUF]);
    clippy.args(["--", "-D", "warnings"]);
    process::run(clippy)?;
    Ok(Verdict::Passed)
}

/// Checks that every crate can be packaged, which requires versions on all of its dependencies.
fn package() -> anyhow::Result<Verdict> {
    let arguments = [
        "package",
        "--workspace",
        "--no-verify",
        "--allow-dirty",
        "--quiet",
        "--offline",
    ];
    process::run(cargo(&arguments))?;
    Ok(Verdict::Passed)
}

/// Returns a verdict that fails if there are any findings.
fn verdict(findings: &[String]) -> Verdict {
    if findings.is_empty() {
        Verdict::Passed
    } else {
        Verdict::Failed(findings.join("\n"))
    }
}
