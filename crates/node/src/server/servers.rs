//! Starts and stops the servers on a node's ports.

use std::sync::Arc;
use std::time::Duration;

use dmq_rest::auth::Sites;
use dmq_rest::{Java, Rest, Surface};
use dmq_runtime::accounts::{Accounts, PlainUsers, RateLimit};
use dmq_runtime::config::{Config, KafkaConfig};
use dmq_runtime::net::listener::Listener;
use dmq_runtime::peer::PeerTls;
use tokio::runtime;
use tokio::sync::watch;

use super::components::Components;
use super::ports::Ports;
use crate::kafka::{Authentication, Kafka};

/// How long the servers wait for in-flight requests on shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(4);

/// The REST, peer and Kafka servers.
pub(super) struct Servers {
    pub(super) rest: Rest,
    stop: watch::Sender<bool>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

/// The clients that the servers know. Their files are loaded before the node opens its data.
pub(super) struct Users {
    pub(super) accounts: Accounts,
    pub(super) plain: PlainUsers,
    pub(super) java: Option<Java>,
}

impl Servers {
    /// Starts the servers. REST runs on the client runtime so that it cannot delay peer messages.
    pub(super) fn start(
        config: &Config,
        users: Users,
        ports: Ports<Listener>,
        components: &Components,
        clients: &runtime::Handle,
        kafka_runtime: Option<&runtime::Handle>,
    ) -> Self {
        let controller = &components.controller;
        let (stop, stopped) = watch::channel(false);
        let rate_limit = RateLimit::new(config.wrong_tokens_per_second);
        let settings = dmq_rest::Settings {
            admin_token_file: config.admin_token_file.clone(),
            accounts: users.accounts.clone(),
            sites: Sites::new(config.hosts(), config.insecure),
            reloads: components.reloads.clone(),
            java: users.java,
            rate_limit: rate_limit.clone(),
            kafka: components.kafka.as_ref().map(describe_listener),
            tls: components.tls.clone(),
            idle_timeout: config.server.idle_timeout,
            forwarding: components.forwarding(config),
            directory: config.node_dir(),
            has_page: config.server.has_page,
            open_files: open_files_for_rest(components),
            brokers: controller.brokers.clone(),
        };
        let rest = {
            let _on_clients = clients.enter();
            Rest::new(
                components.handle.clone(),
                Arc::clone(&controller.health),
                Arc::clone(&controller.jobs),
                Arc::clone(&components.metrics),
                settings,
            )
        };
        let surface = match ports.management {
            Some(_) => Surface::Api,
            None => Surface::Full,
        };
        let serve = |listener, surface| {
            clients.spawn(serve_rest(rest.clone(), listener, surface, stopped.clone()))
        };
        let mut tasks = vec![
            serve(ports.rest, surface),
            tokio::spawn(serve_peers(
                components.service(),
                ports.peers,
                components.tls.peers.clone(),
                clients.clone(),
                stopped.clone(),
            )),
        ];
        let optional = [
            (ports.management, Surface::Management),
            (ports.controller, Surface::Controller),
        ];
        for (listener, surface) in optional {
            tasks.extend(listener.map(|listener| serve(listener, surface)));
        }
        if let (Some(listener), Some(state), Some(kafka), Some(runtime)) = (
            ports.kafka,
            components.kafka.clone(),
            &config.kafka,
            kafka_runtime,
        ) {
            let login = authentication(kafka, components, users.accounts, users.plain, rate_limit);
            let (handle, budget) = (components.handle.clone(), config.memory.kafka_budget());
            let brokers = controller.brokers.clone();
            let serving =
                crate::kafka::serve(listener, handle, brokers, state, login, budget, stopped);
            tasks.push(runtime.spawn(serving));
        }
        Self { rest, stop, tasks }
    }

    pub(super) async fn stop(self) {
        self.stop.send_replace(true);
        let all = futures::future::join_all(self.tasks);
        drop(tokio::time::timeout(DRAIN_TIMEOUT, all).await);
    }
}

/// Also starts to watch the file of the PLAIN users.
fn authentication(
    config: &KafkaConfig,
    components: &Components,
    accounts: Accounts,
    plain_users: PlainUsers,
    rate_limit: RateLimit,
) -> Authentication {
    tokio::spawn(plain_users.clone().follow(components.reloads.clone()));
    Authentication {
        tls: components.tls.kafka.clone(),
        principal_mapper: config.principal_mapper.clone(),
        mechanisms: config.sasl_mechanisms.clone(),
        accounts,
        plain_users,
        rate_limit,
    }
}

fn open_files_for_rest(components: &Components) -> u64 {
    let kafka = components.kafka.as_ref();
    let taken = kafka.map_or(0, |_| crate::kafka::connections_max());
    dmq_runtime::net::limits::open_files().saturating_sub(taken as u64)
}

fn describe_listener(kafka: &Arc<Kafka>) -> dmq_rest::KafkaListener {
    let for_progress = Arc::clone(kafka);
    let for_certificates = Arc::clone(kafka);
    let for_stale_brokers = Arc::clone(kafka);
    let for_unsupported = Arc::clone(kafka);
    dmq_rest::KafkaListener {
        policy: kafka.policy().clone(),
        broker_progress: Arc::new(move || for_progress.broker_progress()),
        certificates: Arc::new(move || for_certificates.certificates()),
        stale_brokers: Arc::new(move || for_stale_brokers.stale_brokers()),
        unsupported_brokers: Arc::new(move || for_unsupported.unsupported_brokers()),
    }
}

async fn serve_rest(rest: Rest, listener: Listener, surface: Surface, stop: watch::Receiver<bool>) {
    if let Err(error) = rest.serve(listener, surface, stop).await {
        tracing::error!(%error, ?surface, "the REST server failed");
    }
}

async fn serve_peers(
    service: dmq_runtime::peer::RaftService,
    listener: Listener,
    tls: PeerTls,
    handshakes: runtime::Handle,
    mut stop: watch::Receiver<bool>,
) {
    let stopped = async move {
        // A dropped sender also means stop.
        let _ = stop.wait_for(|stop| *stop).await;
    };
    // Peer streams never finish on their own, so drop the server instead of draining it.
    tokio::select! {
        ended = dmq_runtime::peer::serve(listener, service, tls, handshakes, std::future::pending()) => {
            if let Err(error) = ended {
                tracing::error!(%error, "the peer server failed");
            }
        }
        () = stopped => {}
    }
}
