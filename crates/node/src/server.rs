//! Wires all components together and runs a node from startup to shutdown.

mod components;
pub(crate) mod data;
mod file_alarms;
mod housekeeping;
pub mod lifecycle;
pub(crate) mod open_ports;
mod ports;
mod preflight;
pub mod runtimes;
mod servers;
mod settings;
pub mod shutdown;
mod stale_database;
mod stall_watch;

use std::sync::Arc;
use std::time::Duration;

use dmq_replica::{DriverInput, ExitReason};
use dmq_rest::{Forwarding, Java, Rest};
use dmq_runtime::accounts::{Accounts, PlainUsers};
use dmq_runtime::config::{Config, Sources};
use dmq_runtime::exit::{Exit, Failure};
use dmq_runtime::queue::Sender;
use dmq_runtime::status::PublishedStatus;
use dmq_runtime::threads::ExitCause;
use tokio::runtime;
use tokio::sync::watch;

use components::Components;
use ports::Ports;
use servers::{Servers, Users};
use shutdown::Signals;

/// Fallback for a stuck driver, which normally bounds the shutdown sequence (transfer, linger, flush)
/// itself.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// How many election timeouts a forwarded request waits for a new controller. An election normally
/// takes one or two.
const ELECTION_TIMEOUTS: u32 = 3;

/// How often a stopping node checks whether clients are still connected.
const DRAINED_INTERVAL: Duration = Duration::from_millis(10);

/// The flags of `serve` that are not configuration keys.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    pub bootstrap: bool,
    pub stop_when_stdin_closes: bool,
}

/// Runs a node until it is asked to stop or hits a fatal error. REST is served on the `clients`
/// runtime.
pub async fn serve(
    config: Config,
    sources: Sources,
    mut options: ServeOptions,
    clients: runtime::Handle,
) -> Result<(), Failure> {
    // Install the handlers before any slow work: as PID 1 in a container, the process has no
    // default handlers, so an early signal would be lost.
    let mut signals = Signals::listen()?;
    preflight::check(&config, options.bootstrap)?;
    let accounts = Accounts::load(config.accounts_file.as_deref())
        .map_err(|error| Failure::new(Exit::Usage, error))?;
    let plain_users = PlainUsers::load(config.plain_users_file())
        .map_err(|error| Failure::new(Exit::Usage, error))?;
    let java = config.java.clone().map(Java::load).transpose();
    let java = java.map_err(|error| Failure::new(Exit::Usage, error))?;
    let tokens = (config.kafka.as_ref()).map_or(Ok(None), |kafka| kafka.tokens.load());
    let tokens = tokens.map_err(|error| Failure::new(Exit::Usage, error))?;
    open_ports::check(&config)?;
    preflight::warn_without_ca_file(&config, &accounts);
    let ports = Ports::bind(&config)?;
    let recovered = tokio::select! {
        recovered = data::open(&config, options.bootstrap) => recovered?,
        () = signals.next() => {
            tracing::info!("stopped during startup");
            return Ok(());
        }
    };
    if options.bootstrap && recovered.is_untouched() {
        preflight::check_voters(&config)?;
    }
    if recovered.awaits_restored_quorum() {
        preflight::check_restored_voters(&config)?;
        options.bootstrap = true;
    }
    let ports = ports.listen()?;
    let kafka_runtime = config
        .kafka
        .as_ref()
        .map(|_| runtimes::for_kafka())
        .transpose()?;
    let is_recovered = matches!(recovered.data_dir.origin(), Ok(Some(_)));
    let mut components = Components::start(&config, recovered, tokens)?;
    let servers = Servers::start(
        &config,
        Users {
            accounts,
            plain: plain_users,
            java,
        },
        ports,
        &components,
        &clients,
        kafka_runtime.as_ref(),
    );
    let mut background = components.background(&config, sources, &options);
    let controller = &components.controller;
    background.extend(controller.spawn(&config, is_recovered, &clients, kafka_runtime.as_ref()));
    background.push(components.watch_stalls(kafka_runtime, clients));
    tracing::info!(
        node = config.node_id.0,
        rest = config.server.advertised_url,
        peers = config.own().authority(),
        "serving"
    );
    let ended = wait_for_exit(&mut components, &servers.rest, &options, &mut signals).await;
    for task in background {
        task.abort();
    }
    servers.stop().await;
    components.stop(&ended);
    exit_result(ended)
}

/// Waits for a stop request or for a component to exit. A second signal aborts the graceful
/// shutdown.
async fn wait_for_exit(
    components: &mut Components,
    rest: &Rest,
    options: &ServeOptions,
    signals: &mut Signals,
) -> ExitCause {
    tokio::select! {
        ended = components.ended() => return ended,
        () = signals.next() => {}
        () = shutdown::stdin_closed(), if options.stop_when_stdin_closes => {}
    }
    tracing::info!("stopping");
    components.driver.push_always(DriverInput::Stop);
    let driver = components.driver.clone();
    let drained = notify_when_drained(
        || rest.connections(),
        components.handle.watch_status(),
        driver,
    );
    tokio::select! {
        ended = components.ended() => ended,
        never = drained => match never {},
        () = signals.next() => ExitCause::Requested(ExitReason::Stopped),
        () = tokio::time::sleep(STOP_TIMEOUT) => {
            tracing::warn!("graceful shutdown timed out");
            ExitCause::Requested(ExitReason::Stopped)
        }
    }
}

/// Notifies the driver once the last client has disconnected. A stopping node lingers to point
/// clients to the new controller, which is pointless when none are connected.
async fn notify_when_drained(
    connections: impl Fn() -> usize,
    mut status: watch::Receiver<Arc<PublishedStatus>>,
    driver: Sender<DriverInput>,
) -> std::convert::Infallible {
    // Do not wait for leadership to move: a controller that found no successor should also exit
    // once its clients are gone. The error can be ignored because the sender only drops when the
    // driver, and so the node, exits.
    let _ = status.wait_for(|status| status.stopping).await;
    while connections() > 0 {
        tokio::time::sleep(DRAINED_INTERVAL).await;
    }
    driver.push_always(DriverInput::Drained);
    std::future::pending().await
}

impl Components {
    fn watch_stalls(
        &self,
        kafka: Option<runtime::Handle>,
        rest: runtime::Handle,
    ) -> tokio::task::JoinHandle<()> {
        let handle = self.handle.clone();
        let has_rest_brokers = move || handle.view().image.brokers().any(|it| it.kafka.is_none());
        let driver = self.driver.clone();
        tokio::spawn(stall_watch::run(kafka, rest, has_rest_brokers, driver))
    }

    /// Returns the settings for forwarding requests to the REST ports of other nodes.
    fn forwarding(&self, config: &Config) -> Forwarding {
        let book = self.book.clone();
        Forwarding {
            addresses: Arc::new(move |node| book.rest_addresses(node)),
            controller_port: config.server.controller_port,
            election: config.raft.election_timeout * ELECTION_TIMEOUTS,
        }
    }

    /// Spawns the background tasks that reload addresses and certificates, and bootstrap a new quorum.
    fn background(
        &self,
        config: &Config,
        sources: Sources,
        options: &ServeOptions,
    ) -> Vec<tokio::task::JoinHandle<()>> {
        let mut tasks = vec![tokio::spawn(lifecycle::follow_address_book(
            sources,
            self.book.clone(),
            self.reloads.clone(),
        ))];
        tasks.push(tokio::spawn(self.tls.clone().follow(self.reloads.clone())));
        tasks.push(tokio::spawn(self.discovery().run()));
        tasks.extend(file_alarms::spawn(config, self));
        tasks.push(self.watch_health());
        tasks.push(tokio::spawn(dmq_runtime::peer::removal::watch(
            self.handle.clone(),
            Arc::clone(&self.links),
            Arc::clone(&self.own),
            self.driver.clone(),
        )));
        tasks.push(tokio::spawn(lifecycle::warn_until_ready(
            self.handle.clone(),
            self.book.clone(),
            Arc::clone(&self.links),
        )));
        if self.uninitialized {
            let data_dir = self.data_dir.clone();
            let node = lifecycle::EmptyNode {
                own: self.own.identity.clone(),
                book: self.book.clone(),
                links: Arc::clone(&self.links),
                handle: self.handle.clone(),
                nodes: config.nodes.iter().map(|node| node.id).collect(),
                bootstrap: options.bootstrap,
                is_pinned: Box::new(move || data_dir.pinned().ok().flatten().is_some()),
            };
            tasks.push(tokio::spawn(node.run()));
        }
        tasks
    }
}

fn exit_result(cause: ExitCause) -> Result<(), Failure> {
    match cause {
        ExitCause::Requested(ExitReason::Stopped) => {
            tracing::info!("stopped");
            Ok(())
        }
        ExitCause::Requested(ExitReason::LogFailed(reason)) => Err(Failure::new(
            Exit::LogFailed,
            format!("failed to write the log ({reason}); exiting, because retrying is unsafe"),
        )),
        ExitCause::Requested(ExitReason::Corrupt(reason)) => {
            Err(Failure::new(Exit::Corrupt, reason))
        }
        ExitCause::LostEntries(reason) => Err(Failure::new(Exit::LostEntries, reason)),
        ExitCause::Defect(part) => Err(Failure::new(
            Exit::Defect,
            format!("the {part} exited unexpectedly; this is a bug"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use dmq_metadata::{DirectoryId, Incarnation, MemberId, NodeId};
    use dmq_raft::Role;
    use dmq_replica::{MemberIdentity, Status};
    use dmq_runtime::peer::AddressBook;
    use dmq_runtime::peer::StatusView;

    use super::*;

    fn stopping_controller() -> PublishedStatus {
        let member = MemberId {
            node: NodeId(1),
            directory: DirectoryId::from_u128(1),
        };
        let identity = MemberIdentity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation::FIRST,
            member,
        };
        let status = Status {
            role: Role::Leader,
            leader: Some(member),
            stopping: true,
            ..Status::new(identity)
        };
        StatusView::new(String::new(), AddressBook::new(&[])).update(status)
    }

    #[tokio::test]
    async fn controller_without_a_successor_waits_for_its_connections_to_close() {
        let (_sender, status) = watch::channel(Arc::new(stopping_controller()));
        let (driver, inbox) = dmq_runtime::queue::bounded(1);
        let open = Cell::new(2_usize);
        let connections = || {
            let now = open.get();
            open.set(now.saturating_sub(1));
            now
        };
        let received = tokio::task::spawn_blocking(move || {
            let mut work = Vec::new();
            inbox.drain_until(&mut work, None);
            work
        });
        tokio::select! {
            never = notify_when_drained(connections, status, driver) => match never {},
            work = received => assert!(
                matches!(work.unwrap()[..], [DriverInput::Drained])
            ),
        }
        assert_eq!(open.get(), 0);
    }
}
