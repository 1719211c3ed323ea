//! Global command-line options.

use std::path::PathBuf;

use crate::output::Format;

/// Selects the quorum to connect to.
#[derive(Default, clap::Args)]
#[command(next_help_heading = "Connection options")]
pub(crate) struct Target {
    #[arg(long = "url", value_name = "URL", value_delimiter = ',', global = true)]
    #[arg(help = "Comma-separated node addresses [env: DMQ_URL] [default: localhost:8080]")]
    pub(crate) urls: Vec<String>,
    #[arg(long, value_name = "FILE", global = true)]
    #[arg(help = "File containing a bearer token (or set DMQ_TOKEN to the token itself)")]
    pub(crate) token_file: Option<PathBuf>,
    /// CA certificates for verifying the nodes over HTTPS, instead of the system trust store.
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) ca_file: Option<PathBuf>,
    /// Client certificate in PEM format, followed by any intermediates.
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) cert_file: Option<PathBuf>,
    /// Private key of the client certificate, unless --cert-file contains it.
    #[arg(long, value_name = "FILE", global = true)]
    pub(crate) key_file: Option<PathBuf>,
    /// Use this context, ignoring `DMQ_URL` and `DMQ_TOKEN`.
    #[arg(long, value_name = "NAME", global = true)]
    pub(crate) context: Option<String>,
}

/// Options shared by `dmqctl` and the `kubectl` plugin.
#[derive(Clone, Copy, clap::Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Options {
    /// Output format.
    #[arg(
        short,
        long,
        value_enum,
        value_name = "FORMAT",
        default_value = "table",
        ignore_case = true,
        global = true
    )]
    pub(crate) output: Format,
    /// Read the node's local state. Works without a majority, but may be stale.
    #[arg(long, global = true)]
    pub(crate) local: bool,
    /// Timeout for each request, including retries.
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = seconds, global = true)]
    pub(crate) timeout: u64,
}

fn seconds(text: &str) -> Result<u64, &'static str> {
    let number = dmq_settings::units::duration_in(text, 1_000).ok();
    number
        .filter(|number| (1..=3600).contains(number))
        .ok_or("expected whole seconds from 1s to 1h, such as 30s or 2m")
}
