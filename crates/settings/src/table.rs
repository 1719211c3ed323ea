//! The table of all node settings. It drives configuration parsing and `--help`, and the
//! configuration reference and the CRD's validation rules are generated from it.

use crate::setting::Kind::{List, LogFilter, Nodes, Number, OneOf, PoolSizes, Signed, Text};
use crate::setting::Setting;

/// Largest valid node ID.
pub const ID_MAX: u64 = (u32::MAX >> 1) as u64;
/// With a shorter election timeout, followers would depose healthy leaders.
pub const HEARTBEATS_PER_ELECTION_TIMEOUT_MIN: u32 = 3;

/// Returns the prefixes of the settings' environment variables, such as `SERVER` for `server.port`.
/// Other software also uses `TLS` and `COMPAT`, so those prefixes include the second word.
pub fn sections() -> Vec<String> {
    let section = |setting: &Setting| {
        let variable = setting.environment_variable();
        let is_common = variable.starts_with("TLS_") || variable.starts_with("COMPAT_");
        let words = if is_common { 2 } else { 1 };
        let words: Vec<&str> = variable.split('_').take(words).collect();
        words.join("_")
    };
    let mut sections = Vec::new();
    for section in SETTINGS.iter().map(section) {
        if !sections.contains(&section) {
            sections.push(section);
        }
    }
    sections
}

/// Defines settings from rows of the form `NAME = path, kind, default, help;`.
macro_rules! settings {
    ($($name:ident = $path:literal, $kind:expr, $default:literal, $help:literal;)*) => {
        $(
            #[doc = concat!("`", $path, "`.")]
            pub const $name: Setting = Setting {
                path: $path,
                kind: $kind,
                default: $default,
                help: $help,
            };
        )*

        /// All settings, in documentation order.
        pub const SETTINGS: &[Setting] = &[$($name),*];
    };
}

settings! {
    NODE_ID = "dmq.kraft.node-id", Number(1, ID_MAX), "",
        "ID of this node, unique within the quorum";
    POD_INDEX = "dmq.kraft.pod-index", Number(0, ID_MAX - 1), "",
        "Pod ordinal, used instead of the node ID on Kubernetes; the node ID is base + ordinal + 1";
    NODE_ID_BASE = "dmq.kraft.node-id-base", Number(0, ID_MAX - 1), "0",
        "Offset added to the pod ordinal when deriving the node ID";
    CLUSTER_ID = "dmq.kraft.cluster.id", Text, "dmq",
        "Cluster ID, 1-64 characters from [A-Za-z0-9_-], optionally ending in = or ==; assigned \
         by --bootstrap and must match the data directory afterwards";
    CLUSTER_NODES = "dmq.kraft.cluster.nodes", Nodes, "",
        "Peer addresses of this node and others, as [{id: 1, host: localhost, port: 9093}, ...]";
    ELECTION_TIMEOUT_MS = "dmq.kraft.raft.election-timeout-ms", Number(30, 600_000), "1000",
        "Election timeout, randomised in [t, 2t); must be at least three heartbeat intervals";
    HEARTBEAT_INTERVAL_MS = "dmq.kraft.raft.heartbeat-interval-ms", Number(10, 60_000), "150",
        "Interval between the controller's Raft heartbeats";
    LOG_DIR = "dmq.kraft.raft.log-dir", Text, "./data/raft-log",
        "Parent of the node's data directory, node-<id>";
    SNAPSHOT_BYTES = "dmq.kraft.raft.snapshot-bytes", Number(4_096, 1 << 40), "20971520",
        "Log growth that triggers a snapshot";
    SNAPSHOT_INTERVAL_MS = "dmq.kraft.raft.snapshot-interval-ms", Number(100, 31_536_000_000), "3600000",
        "Maximum time between snapshots";
    KEPT_ENTRIES = "dmq.kraft.raft.kept-entries", Number(0, 1 << 40), "10000",
        "Number of log entries to retain before the latest snapshot";
    MAX_IDLE_INTERVAL_MS = "dmq.kraft.raft.max-idle-interval-ms", Number(0, 86_400_000), "0",
        "Append an empty entry when the controller has had no writes for this long; 0 disables \
         this";
    STATE_BUDGET_BYTES = "dmq.kraft.state-budget-bytes", Number(1 << 20, 1 << 40), "",
        "Maximum estimated size of the metadata; the smallest value among the voters applies; \
         defaults to a quarter of the node's available memory";
    SERVER_HOST = "server.host", Text, "",
        "IP address to bind all ports to, or localhost; defaults to this node's host in \
         cluster.nodes if that is a loopback address, otherwise to all IPv4 and IPv6 addresses";
    SERVER_PORT = "server.port", Number(1, 65_535), "8080",
        "Port of the REST API";
    ADVERTISED_URL = "server.advertised-url", Text, "http://<host>:<port>",
        "REST URL advertised to clients; the default uses https if tls.server.mode is required";
    IDLE_TIMEOUT_MS = "server.idle-timeout-ms", Number(1000, 86_400_000), "75000",
        "Time after which an idle REST connection is closed; should exceed the idle timeout of \
         any proxy in front of the node";
    SERVER_PAGE = "server.page", OneOf(&["true", "false"]), "true",
        "Serve the web UI at / on the REST port";
    KEPT_CHANGES = "server.kept-changes", Number(10, 100_000_000), "200000",
        "Number of changed rows kept in memory for GET /changes, in compressed form; the \
         default is reduced on nodes with less than 830 MiB of memory";
    CONTROLLER_PORT = "server.controller-port", Number(1, 65_535), "",
        "Optional port that forwards every API request to the current controller; also read from \
         DMQ_SERVER_CONTROLLER_PORT";
    MANAGEMENT_PORT = "management.port", Number(1, 65_535), "",
        "Separate port for health checks and metrics; if unset, they are served on the REST port";
    TLS_PEERS_MODE = "tls.peers.mode", OneOf(&["disabled", "permissive", "required"]), "disabled",
        "Mutual TLS between nodes: disabled, required, or permissive (accepts both TLS and \
         plaintext, for migrating a running quorum)";
    TLS_PEERS_CERTIFICATE_FILE = "tls.peers.certificate-file", Text, "",
        "PEM file with this node's certificate and any intermediates; the certificate must have \
         the URI SAN dmq://<cluster id>/node/<node id>; reloaded on change";
    TLS_PEERS_KEY_FILE = "tls.peers.key-file", Text, "",
        "PEM file with the certificate's unencrypted private key; reloaded on change";
    TLS_PEERS_CA_FILE = "tls.peers.ca-file", Text, "",
        "PEM file with one or more CA certificates trusted for peer connections; reloaded on \
         change";
    TLS_SERVER_MODE = "tls.server.mode", OneOf(&["disabled", "permissive", "required"]), "disabled",
        "TLS on the REST and controller ports: disabled, required, or permissive (accepts both \
         TLS and plaintext, for migrating clients)";
    TLS_SERVER_CERTIFICATE_FILE = "tls.server.certificate-file", Text, "",
        "PEM file with the certificate presented to clients and any intermediates; reloaded on \
         change";
    TLS_SERVER_KEY_FILE = "tls.server.key-file", Text, "",
        "PEM file with the certificate's unencrypted private key; reloaded on change";
    TLS_SERVER_CA_FILE = "tls.server.ca-file", Text, "",
        "PEM file with the CAs that issue client certificates and the other nodes' REST \
         certificates; if unset, client certificates are not accepted; reloaded on change";
    TLS_MANAGEMENT_MODE = "tls.management.mode", OneOf(&["disabled", "permissive", "required"]), "disabled",
        "TLS on management.port: disabled, required, or permissive (accepts both TLS and \
         plaintext)";
    TLS_MANAGEMENT_CERTIFICATE_FILE = "tls.management.certificate-file", Text, "",
        "PEM file with the certificate presented to probes and scrapers and any intermediates; \
         reloaded on change";
    TLS_MANAGEMENT_KEY_FILE = "tls.management.key-file", Text, "",
        "PEM file with the certificate's unencrypted private key; reloaded on change";
    TLS_MANAGEMENT_CA_FILE = "tls.management.ca-file", Text, "",
        "PEM file with CA certificates; if set, TLS clients must present a certificate issued by \
         one of them; reloaded on change";
    TLS_KAFKA_MODE = "tls.kafka.mode", OneOf(&["disabled", "permissive", "required"]), "disabled",
        "TLS on kafka.port: disabled, required, or permissive (accepts both TLS and plaintext)";
    TLS_KAFKA_CERTIFICATE_FILE = "tls.kafka.certificate-file", Text, "",
        "PEM file with the certificate presented to Kafka brokers and any intermediates; reloaded \
         on change";
    TLS_KAFKA_KEY_FILE = "tls.kafka.key-file", Text, "",
        "PEM file with the certificate's unencrypted private key; reloaded on change";
    TLS_KAFKA_CA_FILE = "tls.kafka.ca-file", Text, "",
        "PEM file with CA certificates; if set, TLS clients must present a certificate issued by \
         one of them, unless they use SASL; reloaded on change";
    STORE_URL = "store.url", Text, "sqlite:",
        "Projection database: sqlite: (a file in the data directory), sqlite:/path or \
         postgres://... (add ?sslmode=verify-full&sslrootcert=/ca.pem for TLS); {id} is replaced \
         with the node ID";
    STORE_USER = "store.user", Text, "",
        "PostgreSQL user, if store.url does not include one";
    STORE_PASSWORD_FILE = "store.password-file", Text, "",
        "File containing the PostgreSQL password; read on every new connection";
    BROKER_SESSION_TIMEOUT_MS = "broker.session-timeout-ms", Number(100, 3_600_000), "9000",
        "Time without a heartbeat after which a broker is fenced; Kafka brokers get an eighth \
         more; defaults to 30000 if compat.dmq-java is true";
    KAFKA_PORT = "kafka.port", Number(1, 65_535), "",
        "Port on which Apache Kafka brokers use this node as a KRaft controller (preview); if \
         unset, the listener is disabled; a cluster that has served Kafka keeps Kafka's rules";
    KAFKA_ADVERTISED_HOST = "kafka.advertised-host", Text, "",
        "Host name or IP address at which brokers reach kafka.port; defaults to this node's host \
         in cluster.nodes";
    KAFKA_LISTENER_NAME = "kafka.listener-name", Text, "CONTROLLER",
        "Name of the listener; must be the first of the brokers' controller.listener.names";
    KAFKA_NODE_ID_BASE = "kafka.node-id-base", Signed(-1, i32::MAX as i64 - 1), "9000",
        "Offset added to node IDs in Kafka's protocol, to keep them apart from broker IDs; fixed \
         once the cluster serves Kafka";
    KAFKA_INITIAL_REPLICATION_FACTOR = "kafka.initial-replication-factor", Number(1, 32_767), "",
        "Stored as the cluster's default.replication.factor whenever that is not set; changing it \
         does not replace a stored value";
    KAFKA_BROKER_THREAD_POOLS = "kafka.broker-thread-pools", PoolSizes, "",
        "Thread pool sizes in the brokers' files that differ from Kafka's defaults, such as \
         num.io.threads=32,num.replica.fetchers=4; dynamic configs are checked against them";
    KAFKA_KEPT_RECORDS = "kafka.kept-records", Number(10, 100_000_000), "100000",
        "Number of recent metadata records kept in memory and across restarts; a broker that is \
         further behind needs a snapshot; the default is reduced on nodes with little memory";
    KAFKA_QUOTA_BURST_SECONDS = "kafka.quota-burst-seconds", Number(1, 86_400), "11",
        "Seconds of its controller_mutation_rate that a Kafka client may use at once; KRaft's \
         controller.quota.window.num times controller.quota.window.size.seconds";
    KAFKA_FENCE_CRASHED_BROKERS = "kafka.fence-crashed-brokers", OneOf(&["true", "false"]), "true",
        "Fences a Kafka broker as soon as its connections have closed and its port refuses \
         connections; if false, this node never probes a broker for a crash";
    KAFKA_QUARANTINE = "kafka.quarantine", OneOf(&["off", "report", "safe", "act"]), "safe",
        "What the controller does about a Kafka broker that has a session but blocks replication: \
         off, report, safe (quarantines it, but discards no acknowledged record) or act \
         (also moves leaders whose acks=1 records are then lost); off and report end an automatic quarantine";
    KAFKA_SUPER_USERS = "kafka.super-users", List(';'), "",
        "Principals that ACLs do not restrict, separated by semicolons, such as \
         User:CN=broker;User:alice; turns the authorizer on";
    KAFKA_ALLOW_IF_NO_ACL = "kafka.allow-everyone-if-no-acl-found", OneOf(&["true", "false"]), "false",
        "Allow every principal to use a resource that has no ACLs; turns the authorizer on";
    KAFKA_ACKNOWLEDGE_AUTHORIZER_OFF = "kafka.acknowledge-authorizer-off", OneOf(&["true", "false"]), "false",
        "Accept that every Kafka client may send any admin request while the authorizer is off; \
         prevents the KAFKA_AUTHORIZER_OFF alarm, and allows SASL without kafka.super-users";
    KAFKA_SASL_MECHANISMS = "kafka.sasl-mechanisms", List(','), "",
        "Comma-separated list of PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512; if set, clients without \
         a certificate must use one of them; requires kafka.super-users or \
         kafka.acknowledge-authorizer-off";
    KAFKA_SASL_PLAIN_USERS_FILE = "kafka.sasl-plain-users-file", Text, "",
        "YAML file that maps user names to passwords, for SASL PLAIN on kafka.port only; reloaded \
         on change";
    KAFKA_SSL_PRINCIPAL_MAPPING_RULES = "kafka.ssl-principal-mapping-rules", Text, "DEFAULT",
        "Rules that turn the subject of a client certificate into a user name, in the syntax of \
         Kafka's ssl.principal.mapping.rules";
    KAFKA_TOKENS_SECRET_KEY_FILE = "kafka.tokens.secret-key-file", Text, "",
        "File containing the brokers' delegation.token.secret.key; if unset, delegation tokens are \
         disabled; read at startup";
    KAFKA_TOKENS_EXPIRY_TIME_MS = "kafka.tokens.expiry-time-ms", Number(1, i64::MAX as u64), "86400000",
        "How long a delegation token lasts unless it is renewed";
    KAFKA_TOKENS_MAX_LIFETIME_MS = "kafka.tokens.max-lifetime-ms", Number(1, i64::MAX as u64), "604800000",
        "How long after its creation a delegation token expires, even if it is renewed";
    KAFKA_TOKENS_EXPIRY_CHECK_INTERVAL_MS = "kafka.tokens.expiry-check-interval-ms", Number(1, i64::MAX as u64), "3600000",
        "Interval at which the controller removes the delegation tokens that have expired";
    KAFKA_BROKERS_CONNECT = "kafka.brokers.connect", OneOf(&["true", "false"]), "true",
        "Lets the controller connect to the Kafka brokers, to elect the longest log, detect stalled \
         replication and measure replicas and disks";
    KAFKA_BROKERS_LISTENER = "kafka.brokers.listener", Text, "",
        "Name of the brokers' listener to which the controller connects; if unset, it finds one \
         that needs no password, and ignores the protocol, TLS and SASL keys below";
    KAFKA_BROKERS_INTERVAL_MS = "kafka.brokers.interval-ms", Number(100, 3_600_000), "30000",
        "Interval between the controller's requests for all sizes; plans and listings also \
         trigger one";
    KAFKA_BROKERS_ELECTION_WAIT_MS = "kafka.brokers.election-wait-ms", Number(0, 86_400_000), "60000",
        "How long a topic that allows unclean elections waits for its replicas after an outage";
    KAFKA_BROKERS_SECURITY_PROTOCOL = "kafka.brokers.security-protocol", OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), "",
        "Protocol of that listener: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL; defaults to \
         SASL_SSL with a SASL user, otherwise to SSL if tls.kafka.mode enables TLS or a TLS file \
         is set below, and otherwise to PLAINTEXT";
    KAFKA_BROKERS_CA_FILE = "kafka.brokers.ca-file", Text, "",
        "PEM file with the CAs that issue the certificates of that listener; defaults to \
         tls.kafka.ca-file; read on every new connection";
    KAFKA_BROKERS_CERTIFICATE_FILE = "kafka.brokers.certificate-file", Text, "",
        "PEM file with the client certificate for that listener and any intermediates; with SSL, \
         defaults to tls.kafka.certificate-file; read on every new connection";
    KAFKA_BROKERS_KEY_FILE = "kafka.brokers.key-file", Text, "",
        "PEM file with the client certificate's unencrypted private key";
    KAFKA_BROKERS_VERIFY_HOSTNAME = "kafka.brokers.verify-hostname", OneOf(&["true", "false"]), "true",
        "Require a broker's certificate to cover the host that it advertises for that listener";
    KAFKA_BROKERS_SASL_MECHANISM = "kafka.brokers.sasl-mechanism", OneOf(&["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]), "SCRAM-SHA-512",
        "Mechanism for logging in on that listener: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
    KAFKA_BROKERS_SASL_USER = "kafka.brokers.sasl-user", Text, "",
        "User as which the controller logs in on that listener";
    KAFKA_BROKERS_SASL_PASSWORD_FILE = "kafka.brokers.sasl-password-file", Text, "",
        "File containing that user's password; read on every new connection";
    COMPAT_DMQ_JAVA = "compat.dmq-java", OneOf(&["true", "false"]), "false",
        "Serve unmodified DMQ Java brokers and clients";
    COMPAT_SERVICES_FILE = "compat.services-file", Text, "",
        "Path to the Java brokers' services.json, which holds their addresses and token signing \
         key; reloaded on change";
    COMPAT_USERS_FILE = "compat.users-file", Text, "",
        "YAML file with the usernames, passwords and roles for the Java client; read on every \
         login";
    INSECURE = "insecure", OneOf(&["true", "false"]), "false",
        "Start even though other machines can use a port without credentials; without accounts, \
         also accept any host name from loopback clients";
    ADMIN_TOKEN_FILE = "auth.admin-token-file", Text, "",
        "File with the bearer tokens for admin routes, one per line; if unset, they accept only \
         loopback clients";
    AUTH_FILE = "auth.file", Text, "",
        "YAML file with the REST API accounts and their roles, token hashes and certificate \
         names; reloaded on change; if unset, all non-admin routes are open to any client";
    WRONG_TOKENS_PER_SECOND = "auth.wrong-tokens-per-second", Number(1, 1_000_000), "20",
        "Maximum invalid tokens per second from one address; above this rate, tokens that the \
         address has not used before are rejected with 429";
    LOG_FORMAT = "log.format", OneOf(&["human", "json"]), "human",
        "Log format: human or json";
    LOG_LEVEL = "log.level", LogFilter, "info",
        "Log level or filter, such as info or info,dmq_raft=debug";
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The CRD rejects these prefixes in `spec.pod.env`, so a new one would invalidate existing
    /// custom resources.
    #[test]
    fn sections_match_the_released_ones() {
        let released = "DMQ SERVER MANAGEMENT TLS_PEERS TLS_SERVER TLS_MANAGEMENT STORE BROKER \
                        COMPAT_DMQ COMPAT_SERVICES COMPAT_USERS AUTH LOG";
        assert_eq!(sections().join(" "), released);
    }

    #[test]
    fn kafka_variables_have_the_dmq_prefix() {
        assert_eq!(KAFKA_PORT.environment_variable(), "DMQ_KAFKA_PORT");
        assert_eq!(TLS_KAFKA_MODE.environment_variable(), "DMQ_TLS_KAFKA_MODE");
        assert_eq!(SERVER_PORT.environment_variable(), "SERVER_PORT");
    }

    #[test]
    fn variable_of_other_software_cannot_make_a_node_insecure() {
        assert_eq!(INSECURE.environment_variable(), "DMQ_INSECURE");
    }
}
