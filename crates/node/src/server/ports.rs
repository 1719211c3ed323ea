//! Binds a node's ports early in startup, so that a port conflict is reported before any data is
//! opened.

use dmq_runtime::config::{Bind, Config};
use dmq_runtime::exit::Failure;
use dmq_runtime::net::listener::{Bound, Listener};

/// A node's ports. Each is [`Bound`] while the data is being opened, and then becomes a
/// [`Listener`].
pub(super) struct Ports<T> {
    pub(super) rest: T,
    /// Optional port that forwards requests to the controller.
    pub(super) controller: Option<T>,
    /// The gRPC port.
    pub(super) peers: T,
    /// Optional separate port for health checks and metrics.
    pub(super) management: Option<T>,
    /// Optional port for Kafka brokers.
    pub(super) kafka: Option<T>,
}

impl Ports<Bound> {
    /// Binds all configured ports without listening yet.
    pub(super) fn bind(config: &Config) -> Result<Self, Failure> {
        let host = config.server.host;
        let own_port = "dmq.kraft.cluster.nodes";
        let kafka = config.kafka.as_ref().map(|kafka| kafka.endpoint.port);
        Ok(Self {
            rest: bind(host, config.server.port, "server.port")?,
            peers: bind(host, config.own().port, own_port)?,
            controller: bind_if(
                host,
                config.server.controller_port,
                "server.controller-port",
            )?,
            management: bind_if(host, config.management_port, "management.port")?,
            kafka: bind_if(host, kafka, "kafka.port")?,
        })
    }

    /// Starts listening on all ports.
    pub(super) fn listen(self) -> Result<Ports<Listener>, Failure> {
        Ok(Ports {
            rest: listen(self.rest, "rest")?,
            peers: listen(self.peers, "peers")?,
            controller: listen_if(self.controller, "controller")?,
            management: listen_if(self.management, "management")?,
            kafka: listen_if(self.kafka, "kafka")?,
        })
    }
}

fn bind_if(host: Bind, port: Option<u16>, key: &str) -> Result<Option<Bound>, Failure> {
    port.map(|port| bind(host, port, key)).transpose()
}

fn bind(host: Bind, port: u16, key: &str) -> Result<Bound, Failure> {
    Bound::bind(host, port).map_err(|error| {
        Failure::failed(format!(
            "cannot listen on port {port} of {host} (set by `{key}`): {error}"
        ))
    })
}

fn listen_if(bound: Option<Bound>, name: &str) -> Result<Option<Listener>, Failure> {
    bound.map(|bound| listen(bound, name)).transpose()
}

/// Starts listening and logs the bound addresses, which may differ from the advertised ones.
fn listen(bound: Bound, name: &str) -> Result<Listener, Failure> {
    let port = bound.port();
    let addresses: Vec<String> = bound.addresses().map(|at| at.to_string()).collect();
    let listener = bound.listen().map_err(|error| {
        Failure::failed(format!(
            "another process took port {port} while this node was starting ({error})"
        ))
    })?;
    tracing::info!(port = name, addresses = addresses.join(", "), "listening");
    Ok(listener)
}
