//! Validates the table of values and builds a [`Config`] from it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use dmq_files::path::expand;
use dmq_metadata::NodeId;
use dmq_settings::Setting;
use dmq_settings::table::{
    ADMIN_TOKEN_FILE, ADVERTISED_URL, AUTH_FILE, BROKER_SESSION_TIMEOUT_MS, CLUSTER_NODES,
    COMPAT_DMQ_JAVA, COMPAT_SERVICES_FILE, COMPAT_USERS_FILE, CONTROLLER_PORT, ELECTION_TIMEOUT_MS,
    HEARTBEAT_INTERVAL_MS, HEARTBEATS_PER_ELECTION_TIMEOUT_MIN, IDLE_TIMEOUT_MS, INSECURE,
    KAFKA_PORT, KEPT_ENTRIES, LOG_FORMAT, LOG_LEVEL, MANAGEMENT_PORT, MAX_IDLE_INTERVAL_MS,
    SERVER_HOST, SERVER_PAGE, SERVER_PORT, SNAPSHOT_BYTES, SNAPSHOT_INTERVAL_MS,
    STORE_PASSWORD_FILE, STORE_URL, STORE_USER, WRONG_TOKENS_PER_SECOND,
};

use super::sources::Table;
use super::values::{Values, narrow};
use super::{
    Bind, Config, ConfigError, JavaConfig, LogConfig, LogFormat, MemoryConfig, NodeAddress,
    RaftConfig, ServerConfig, authority, kafka, log_level, node_dir, node_id, own_entry, tls,
    warnings,
};

/// Validates each key and the constraints between keys. `empty` lists the paths that appear in the
/// file without a value.
pub(super) fn validate(
    table: &Table,
    empty: &[String],
    file: Option<PathBuf>,
) -> Result<Config, ConfigError> {
    let values = Values { table };
    let node_id = node_id::node_id(&values)?;
    let nodes = values.nodes()?;
    let own = own_entry(&nodes, node_id).ok_or_else(|| own_missing(&values, node_id, &nodes))?;
    let memory = MemoryConfig::read(&values)?;
    let server = server(&values, own, &memory)?;
    let management_port = values.optional(MANAGEMENT_PORT)?.map(narrow);
    distinct_ports(&values, own, &server, management_port)?;
    let raft = raft(&values)?;
    Ok(Config {
        node_id,
        cluster_id: values.cluster_id()?,
        server,
        management_port,
        peer_tls: tls::peers(&values)?,
        server_tls: tls::server(&values)?,
        management_tls: tls::management(&values)?,
        store_url: store_url(&values, node_id, &node_dir(&raft.log_dir, node_id))?,
        store_credentials: store_credentials(&values)?,
        kafka: kafka::read(&values, own, &nodes, &memory)?,
        raft,
        memory,
        broker_session_timeout: session_timeout(&values)?,
        java: java(&values)?,
        insecure: values.flag(INSECURE)?,
        admin_token_file: values.path(ADMIN_TOKEN_FILE)?,
        accounts_file: values.path(AUTH_FILE)?,
        wrong_tokens_per_second: values.number(WRONG_TOKENS_PER_SECOND)?,
        log: log(&values)?,
        nodes,
        file,
        warnings: warnings::of(table, empty),
    })
}

/// Placeholder for the node ID in `store.url`.
const NODE_ID_PLACEHOLDER: &str = "{id}";
/// The supported forms of `store.url`, for error messages.
const STORE_URLS: &str = "sqlite:, sqlite:/path or postgres://...";

/// A Java broker may need 10 s to find a new controller, or 29 s if it misses the push
/// notification.
const JAVA_SESSION_TIMEOUT: Duration = Duration::from_secs(30);

fn session_timeout(values: &Values<'_>) -> Result<Duration, ConfigError> {
    if values.flag(COMPAT_DMQ_JAVA)? && values.optional(BROKER_SESSION_TIMEOUT_MS)?.is_none() {
        return Ok(JAVA_SESSION_TIMEOUT);
    }
    values.millis(BROKER_SESSION_TIMEOUT_MS)
}

fn java(values: &Values<'_>) -> Result<Option<JavaConfig>, ConfigError> {
    if !values.flag(COMPAT_DMQ_JAVA)? {
        return Ok(None);
    }
    let services_file = values
        .path(COMPAT_SERVICES_FILE)?
        .ok_or(ConfigError::Missing {
            key: COMPAT_SERVICES_FILE.path,
            rule: "the path of services.json, because compat.dmq-java is true",
        })?;
    Ok(Some(JavaConfig {
        services_file,
        users_file: values.path(COMPAT_USERS_FILE)?,
    }))
}

fn raft(values: &Values<'_>) -> Result<RaftConfig, ConfigError> {
    let heartbeat_interval = values.millis(HEARTBEAT_INTERVAL_MS)?;
    let election_timeout = values.millis(ELECTION_TIMEOUT_MS)?;
    let least = heartbeat_interval * HEARTBEATS_PER_ELECTION_TIMEOUT_MIN;
    if election_timeout < least {
        let heartbeat = heartbeat_interval.as_millis();
        let rule = format!(
            "at least {HEARTBEATS_PER_ELECTION_TIMEOUT_MIN} times `{HEARTBEAT_INTERVAL_MS}` \
             ({heartbeat}), so {} or more",
            least.as_millis()
        );
        return Err(values.invalid(ELECTION_TIMEOUT_MS, election_timeout.as_millis(), rule));
    }
    Ok(RaftConfig {
        election_timeout,
        heartbeat_interval,
        log_dir: values.log_dir()?,
        snapshot_bytes: values.number(SNAPSHOT_BYTES)?,
        snapshot_interval: values.millis(SNAPSHOT_INTERVAL_MS)?,
        kept_entries: values.number(KEPT_ENTRIES)?,
        max_idle_interval: Some(values.millis(MAX_IDLE_INTERVAL_MS)?)
            .filter(|time| !time.is_zero()),
    })
}

fn server(
    values: &Values<'_>,
    own: &NodeAddress,
    memory: &MemoryConfig,
) -> Result<ServerConfig, ConfigError> {
    let host = match values.text(SERVER_HOST)? {
        None => Bind::default_for(&own.host),
        Some(text) => Bind::parse(&text).ok_or_else(|| {
            let rule = "an IP address (such as 127.0.0.1, 0.0.0.0 or ::) or localhost";
            values.invalid(SERVER_HOST, text, rule)
        })?,
    };
    let port = narrow(values.number(SERVER_PORT)?);
    let needs_tls = tls::server(values)?.is_some_and(|tls| tls.is_required);
    let scheme = if needs_tls { "https" } else { "http" };
    let advertised_url = match values.text(ADVERTISED_URL)? {
        None => format!("{scheme}://{}", authority(&own.host, port)),
        Some(text) => check_url(values, ADVERTISED_URL, &text, &["http", "https"])?,
    };
    Ok(ServerConfig {
        host,
        port,
        advertised_url,
        has_page: values.flag(SERVER_PAGE)?,
        kept_changes: memory.kept_changes(values)?,
        idle_timeout: values.millis(IDLE_TIMEOUT_MS)?,
        controller_port: values.optional(CONTROLLER_PORT)?.map(narrow),
    })
}

/// Validates `store.url` by constructing a store from it, which does not connect to anything.
pub(super) fn store_url(
    values: &Values<'_>,
    node_id: NodeId,
    node_dir: &Path,
) -> Result<String, ConfigError> {
    let text = values.text(STORE_URL)?;
    let text = store_paths(values, text.as_deref().unwrap_or(STORE_URL.default))?;
    // The placeholder gives each node its own database when nodes share a configuration and a
    // server.
    let text = &text.replace(NODE_ID_PLACEHOLDER, &node_id.to_string());
    match dmq_store::try_open(text, node_dir, &store_credentials(values)?) {
        Ok(_) => Ok(text.to_owned()),
        Err(rule) => Err(values.invalid(STORE_URL, text, format!("{STORE_URLS}; {rule}"))),
    }
}

/// Expands `~` in a SQLite path, and rejects `~` and `$` in the paths of a PostgreSQL URL.
fn store_paths(values: &Values<'_>, text: &str) -> Result<String, ConfigError> {
    let invalid = |rule: &str| values.invalid(STORE_URL, text, rule);
    if let Some(path) = text.strip_prefix("sqlite:") {
        let path = path.strip_prefix("//").unwrap_or(path);
        let expanded = expand(path).map_err(|rule| invalid(&rule))?;
        if expanded != Path::new(path) {
            return Ok(format!("sqlite:{}", expanded.display()));
        }
    }
    let names_file = |pair: &str| pair.starts_with("ssl") || pair.starts_with("host=");
    let query = text.split_once('?').map_or("", |(_, query)| query);
    let mut files = query.split('&').filter(|pair| names_file(pair));
    if files.any(|pair| pair.contains("=~") || pair.contains("=$")) {
        return Err(invalid(
            "absolute paths in the URL (`~` and variables are not expanded)",
        ));
    }
    Ok(text.to_owned())
}

pub(super) fn store_credentials(
    values: &Values<'_>,
) -> Result<dmq_store::Credentials, ConfigError> {
    Ok(dmq_store::Credentials {
        user: values.text(STORE_USER)?,
        password_file: values.path(STORE_PASSWORD_FILE)?,
    })
}

fn check_url(
    values: &Values<'_>,
    key: Setting,
    text: &str,
    schemes: &[&str],
) -> Result<String, ConfigError> {
    let uri = text.parse::<http::Uri>().ok();
    let known = uri
        .as_ref()
        .and_then(http::Uri::scheme_str)
        .is_some_and(|scheme| schemes.contains(&scheme));
    let host = uri.as_ref().and_then(http::Uri::host).unwrap_or_default();
    if known && !host.is_empty() {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        let rule = format!("a URL of the form {}://host:port", schemes.join(" or "));
        Err(values.invalid(key, dmq_store::redact(text), rule))
    }
}

fn log(values: &Values<'_>) -> Result<LogConfig, ConfigError> {
    let format = match values.text(LOG_FORMAT)? {
        None => LogFormat::Human,
        Some(text) if text.eq_ignore_ascii_case("human") => LogFormat::Human,
        Some(text) if text.eq_ignore_ascii_case("json") => LogFormat::Json,
        Some(other) => return Err(values.invalid(LOG_FORMAT, other, LOG_FORMAT.rule())),
    };
    let text = values
        .text(LOG_LEVEL)?
        .unwrap_or_else(|| LOG_LEVEL.default.to_owned());
    let level = log_level::filter(&text)
        .ok_or_else(|| values.invalid(LOG_LEVEL, text, LOG_LEVEL.rule()))?;
    Ok(LogConfig { format, level })
}

fn own_missing(values: &Values<'_>, id: NodeId, nodes: &[NodeAddress]) -> ConfigError {
    let known: Vec<String> = nodes.iter().map(|node| node.id.0.to_string()).collect();
    let rule = format!("one of the IDs in `{CLUSTER_NODES}` ({})", known.join(", "));
    node_id::invalid_node_id(values, id, rule)
}

/// Checks that no two of the node's ports are the same.
fn distinct_ports(
    values: &Values<'_>,
    own: &NodeAddress,
    server: &ServerConfig,
    management: Option<u16>,
) -> Result<(), ConfigError> {
    if server.port == own.port {
        let rule = format!("a port other than this node's peer port in `{CLUSTER_NODES}`");
        return Err(values.invalid(SERVER_PORT, server.port, rule));
    }
    let taken = |port: &u16| *port == own.port || *port == server.port;
    if let Some(port) = management.filter(taken) {
        let rule = format!("a port other than `{SERVER_PORT}` and this node's peer port");
        return Err(values.invalid(MANAGEMENT_PORT, port, rule));
    }
    let taken = |port: &u16| taken(port) || management == Some(*port);
    if let Some(port) = server.controller_port.filter(taken) {
        let rule = format!(
            "a port other than `{SERVER_PORT}`, `{MANAGEMENT_PORT}` and this node's peer port"
        );
        return Err(values.invalid(CONTROLLER_PORT, port, rule));
    }
    let taken = |port: &u16| taken(port) || server.controller_port == Some(*port);
    if let Some(port) = values
        .optional(KAFKA_PORT)?
        .map(narrow::<u16>)
        .filter(taken)
    {
        let rule = format!(
            "a port other than `{SERVER_PORT}`, `{CONTROLLER_PORT}`, `{MANAGEMENT_PORT}` and this \
             node's peer port"
        );
        return Err(values.invalid(KAFKA_PORT, port, rule));
    }
    Ok(())
}
