//! The options that all commands share.

use std::path::PathBuf;

use crate::output::Format;

/// Which quorum to ask.
#[derive(Default, clap::Args)]
#[command(next_help_heading = "Which quorum")]
pub(crate) struct Target {
    #[arg(long = "url", value_name = "URL", value_delimiter = ',', global = true)]
    #[arg(
        help = "Addresses of nodes, separated by commas [env: DMQ_URL] [default: localhost:8080]"
    )]
    pub(crate) urls: Vec<String>,
    #[arg(long, value_name = "FILE", global = true)]
    #[arg(help = "File with a token [env: DMQ_TOKEN has the token itself]")]
    pub(crate) token_file: Option<PathBuf>,
    /// The authorities of the nodes' certificates, for https.
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) ca_file: Option<PathBuf>,
    /// Use this context, and ignore the environment.
    #[arg(long, value_name = "NAME", global = true)]
    pub(crate) context: Option<String>,
}

/// What both names of the program take.
#[derive(Clone, Copy, clap::Args)]
#[command(next_help_heading = "All commands")]
pub(crate) struct Options {
    /// Form of the output.
    #[arg(
        short,
        long,
        value_enum,
        value_name = "FORM",
        default_value = "table",
        ignore_case = true,
        global = true
    )]
    pub(crate) output: Format,
    /// Read the node's own state. That needs no majority, and the state may be old.
    #[arg(long, global = true)]
    pub(crate) local: bool,
    /// Time for one request with all its repeats.
    #[arg(long, value_name = "SECONDS", default_value = "15", value_parser = seconds, global = true)]
    pub(crate) timeout: u64,
}

/// Users of `kubectl` write `30s`.
fn seconds(text: &str) -> Result<u64, &'static str> {
    let number = text.strip_suffix('s').unwrap_or(text).parse().ok();
    number
        .filter(|number| (1..=3600).contains(number))
        .ok_or("write whole seconds from 1 to 3600")
}
