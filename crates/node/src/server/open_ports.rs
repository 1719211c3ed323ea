//! Keeps a node from starting with ports that other machines can use without credentials, unless
//! it is `insecure`.

use dmq_runtime::config::{Config, KafkaConfig, OpenPort, TlsConfig};
use dmq_runtime::exit::{Exit, Failure};
use dmq_settings::table::INSECURE;

const GUIDE: &str = "docs/guides/secure.md";

/// Fails if the node has open ports that it is not allowed, and otherwise logs what is unprotected.
pub(super) fn check(config: &Config) -> Result<(), Failure> {
    if let Some(reason) = objection(config) {
        return Err(Failure::new(Exit::Usage, format!("not starting: {reason}")));
    }
    let (address, open) = (config.server.host, config.open_ports());
    for port in &open {
        let remedy = remedy(*port);
        tracing::warn!(%address, "no credentials are required for {port}; {remedy}; see {GUIDE}");
    }
    if config.insecure && config.listens_beyond_loopback() && open.is_empty() {
        tracing::warn!("ignoring `{INSECURE}`: no port is open; remove it, so that none can open");
    }
    warn_about_plaintext(config);
    Ok(())
}

/// Explains why a node with this configuration does not start, if its open ports are the reason.
pub(crate) fn objection(config: &Config) -> Option<String> {
    let open = config.open_ports();
    if open.is_empty() || config.insecure {
        return None;
    }
    let ports = open.iter().map(|port| format!("{port}: {}", remedy(*port)));
    Some(format!(
        "the node listens on {}, and other machines would need no credentials for:\n  - {}\n\
         To prepare a secured cluster, run `dmqctl provision`. To secure an existing one, follow \
         {GUIDE}.\n\
         To leave them open, set `{INSECURE}: true`, or the environment variable {}=true.",
        config.server.host,
        ports.collect::<Vec<_>>().join("\n  - "),
        INSECURE.environment_variable()
    ))
}

fn remedy(port: OpenPort) -> &'static str {
    match port {
        OpenPort::Rest | OpenPort::Controller => "set `auth.file`",
        OpenPort::JavaRoutes => "these are open for as long as `compat.dmq-java` is true",
        OpenPort::Peer => "set `tls.peers.mode` to `required`",
        OpenPort::Kafka => {
            "set `kafka.sasl-mechanisms`, or `tls.kafka.ca-file` with the mode `required`"
        }
    }
}

/// Warns about ports that require credentials, but do not protect them.
fn warn_about_plaintext(config: &Config) {
    let address = config.server.host;
    if (config.kafka.as_ref()).is_some_and(KafkaConfig::exposes_passwords) {
        tracing::warn!(%address, "the Kafka port accepts SASL PLAIN without TLS, so passwords can be intercepted; set \
             `tls.kafka.mode` to `required`");
    }
    let is_required = |tls: &TlsConfig| tls.is_required;
    let requires_tls = config.server_tls.as_ref().is_some_and(is_required);
    if config.listens_beyond_loopback() && config.accounts_file.is_some() && !requires_tls {
        tracing::warn!(%address, "the REST port accepts plaintext, so tokens can be intercepted");
    }
}
