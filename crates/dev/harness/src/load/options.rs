//! Command-line options of `dmq-load`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;

/// Writes continuously to a metadata quorum and prints a JSON report every 100 ms
#[derive(Clone, Debug, Parser)]
#[command(name = "dmq-load", version, max_term_width = 100)]
pub struct Options {
    /// REST URL of a node or Service, as `http://host:port` (can be repeated)
    #[arg(long = "node", value_name = "URL", required = true)]
    pub nodes: Vec<String>,
    /// PEM file with the CA certificates for HTTPS URLs
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// File containing an admin token
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Number of concurrent clients, each with one write in flight
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub clients: u32,
    /// Topic whose partitions are updated; also the name prefix for temporary topics
    #[arg(long, default_value = "load")]
    pub topic: String,
    /// Delay between a client's writes in milliseconds, which keeps CPU usage low
    #[arg(long = "pause-ms", default_value = "10", value_name = "MILLISECONDS", value_parser = milliseconds)]
    pub pause: Duration,
}

fn milliseconds(text: &str) -> Result<Duration, std::num::ParseIntError> {
    text.parse().map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_required_and_other_options_have_defaults() {
        assert!(Options::try_parse_from(["dmq-load"]).is_err());
        let options =
            Options::try_parse_from(["dmq-load", "--node", "http://a:1", "--node=http://b:1"])
                .unwrap();
        assert_eq!(options.nodes, ["http://a:1", "http://b:1"]);
        assert_eq!((options.clients, options.topic.as_str()), (8, "load"));
        assert_eq!(options.pause, Duration::from_millis(10));
    }
}
