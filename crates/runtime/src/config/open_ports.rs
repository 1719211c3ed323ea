//! Decides which of a node's ports other machines can use without credentials.

use dmq_health::OpenPort;

use super::Config;

impl Config {
    /// Returns the ports that accept unauthenticated clients from other machines. The management
    /// port never counts, because it serves only health checks and metrics.
    pub fn open_ports(&self) -> Vec<OpenPort> {
        if !self.listens_beyond_loopback() {
            return Vec::new();
        }
        let lacks_accounts = self.accounts_file.is_none();
        let is_open = |port: &OpenPort| match port {
            OpenPort::Rest => lacks_accounts,
            OpenPort::Controller => lacks_accounts && self.server.controller_port.is_some(),
            OpenPort::JavaRoutes => self.java.is_some(),
            OpenPort::Peer => self.peer_tls.as_ref().is_none_or(|tls| !tls.is_required),
            OpenPort::Kafka => {
                (self.kafka.as_ref()).is_some_and(|kafka| !kafka.authenticates_clients())
            }
        };
        OpenPort::ALL.into_iter().filter(is_open).collect()
    }
}

#[cfg(test)]
mod tests {
    use OpenPort::{Controller, JavaRoutes, Kafka, Peer, Rest};

    use super::*;
    use crate::config::of_text;

    const ACCOUNTS: &str = "auth.file: /accounts";
    const CONTROLLER: &str = "server.controller-port: 8081";
    const KAFKA: &str = "kafka.port: 9193";
    const SASL: &str = "kafka: {sasl-mechanisms: SCRAM-SHA-512, super-users: 'User:broker'}";
    const JAVA: &str = "compat: {dmq-java: true, services-file: /services}";

    fn tls(port: &str, mode: &str) -> String {
        format!("tls.{port}: {{mode: {mode}, certificate-file: /c, key-file: /k, ca-file: /ca}}")
    }

    fn open_ports(host: &str, lines: &[&str]) -> Vec<OpenPort> {
        let yaml = format!(
            "dmq.kraft: {{node-id: 1, cluster.nodes: [{{id: 1, host: '{host}', port: 9093}}]}}\n{}",
            lines.join("\n")
        );
        of_text("test", &yaml).unwrap().open_ports()
    }

    #[test]
    fn port_is_open_unless_it_authenticates_every_client() {
        let peers = tls("peers", "required");
        let server_only = "tls.kafka: {mode: required, certificate-file: /c, key-file: /k}";
        let cases: [(&[&str], &[OpenPort]); 12] = [
            (&[], &[Rest, Peer]),
            (&["insecure: true"], &[Rest, Peer]),
            (&[CONTROLLER, KAFKA, JAVA], &OpenPort::ALL),
            (&[&peers, CONTROLLER], &[Rest, Controller]),
            (&[&peers, "auth.admin-token-file: /token"], &[Rest]),
            (&[&peers, &tls("server", "required")], &[Rest]),
            (&[ACCOUNTS, &tls("peers", "permissive")], &[Peer]),
            (&[ACCOUNTS, &peers, JAVA], &[JavaRoutes]),
            (
                &[&peers, KAFKA, &tls("kafka", "permissive")],
                &[Rest, Kafka],
            ),
            (&[&peers, KAFKA, server_only], &[Rest, Kafka]),
            (&[ACCOUNTS, &peers, KAFKA, &tls("kafka", "required")], &[]),
            (&[ACCOUNTS, &peers, CONTROLLER, KAFKA, SASL], &[]),
        ];
        for (lines, expected) in cases {
            assert_eq!(open_ports("meta-1", lines), expected, "{lines:?}");
        }
    }

    #[test]
    fn only_a_node_that_listens_beyond_loopback_has_open_ports() {
        for (host, bind, is_open) in [
            ("localhost", "", false),
            ("127.0.0.11", "", false),
            ("::1", "", false),
            ("meta-1", "server.host: 127.0.0.1", false),
            ("10.0.0.1", "", true),
            ("localhost", "server.host: 0.0.0.0", true),
            ("localhost", "server.host: '::'", true),
        ] {
            let open = open_ports(host, &[bind, CONTROLLER, KAFKA, JAVA]);
            assert_eq!(!open.is_empty(), is_open, "{host} {bind}");
        }
    }
}
