//! Drives [`dmq_controller`]: gives it observations, runs its probes, commits its commands and
//! publishes its findings. It also keeps the log's registrations and Kafka voters up to date.
//!
//! Each concern is a task of its own, so a slow one, such as a plan, never delays a fence. A task
//! acts only through a [`Tenure`].

mod activity;
pub mod balancer;
pub mod broker_configs;
mod broker_min_isr;
mod crashes;
mod deletions;
mod history;
mod holds;
pub mod jobs;
pub mod kafka;
pub mod longest_log;
pub mod noop_writer;
pub mod quota;
pub mod registration;
mod removals;
mod stalls;
mod tenure;
mod tokens;
mod transfers;

use std::sync::Arc;
use std::time::Duration;

use dmq_controller::LocalState;
use dmq_kafka::tokens::TokenPolicy;
use dmq_replica::{DriverInput, View};
use tokio::runtime::Handle as Runtime;
use tokio::task::JoinHandle;

pub use self::activity::{Activity, Presence};
use self::jobs::JobRunner;
pub use self::tenure::Tenure;
use crate::brokers::{BrokerClient, uptime};
use crate::config::Config;
use crate::handle::Handle;
use crate::health::Health;
use crate::queue::Sender;
use crate::status::PublishedStatus;

/// What the controller's tasks share with each other and with the front ends.
#[derive(Clone)]
pub struct Controller {
    pub handle: Handle,
    pub health: Arc<Health>,
    pub brokers: BrokerClient,
    pub jobs: Arc<JobRunner>,
    pub activity: Arc<Activity>,
    pub driver: Sender<DriverInput>,
    /// `None` if this node issues no delegation tokens.
    pub tokens: Option<Arc<TokenPolicy>>,
}

impl Controller {
    pub fn new(
        config: &Config,
        handle: Handle,
        driver: Sender<DriverInput>,
        tokens: Option<TokenPolicy>,
    ) -> Self {
        let brokers = BrokerClient::new(config.brokers(), &handle);
        let token_key = tokens.as_ref().map(|tokens| tokens.key.fingerprint());
        Self {
            jobs: Arc::new(JobRunner::new(handle.clone(), brokers.clone())),
            handle,
            health: Arc::new(Health::new(token_key, config)),
            brokers,
            activity: Arc::default(),
            driver,
            tokens: tokens.map(Arc::new),
        }
    }

    /// Starts the tasks, on every node. Those that only write run on the current runtime.
    ///
    /// Those that ask the brokers run on `clients`, so that large responses cannot delay peers or
    /// heartbeats. Those that judge the listener's connections and fetches run with it, on `kafka`.
    /// `is_recovered` is whether a forced recovery has created the data directory.
    pub fn spawn(
        &self,
        config: &Config,
        is_recovered: bool,
        clients: &Runtime,
        kafka: Option<&Runtime>,
    ) -> Vec<JoinHandle<()>> {
        let handle = || self.handle.clone();
        let driver = || self.driver.clone();
        let health = Arc::clone(&self.health);
        let survivor = is_recovered.then_some(config.node_id);
        let record = move |tenure| history::run(tenure, Arc::clone(&health), survivor);
        let mut tasks = vec![
            tokio::spawn(Tenure::each(handle(), record)),
            tokio::spawn(Tenure::each(handle(), balancer::run)),
            tokio::spawn(Tenure::each(handle(), deletions::run)),
            tokio::spawn(Tenure::each(handle(), registration::run)),
            tokio::spawn(Tenure::each(handle(), noop_writer::run_for_kafka)),
            tokio::spawn(kafka::run(handle(), config.kafka.clone(), driver())),
            clients.spawn(self.brokers.clone().run(handle())),
            clients.spawn(longest_log::run(
                handle(),
                self.brokers.clone(),
                Arc::clone(&self.activity),
            )),
            clients.spawn(Arc::clone(&self.jobs).run()),
        ];
        if let Some(interval) = config.raft.max_idle_interval {
            let write = move |tenure| noop_writer::run(tenure, interval);
            tasks.push(tokio::spawn(Tenure::each(handle(), write)));
        }
        let Some((listener, runtime)) = config.kafka.clone().zip(kafka) else {
            return tasks;
        };
        if listener.fences_crashed_brokers {
            tasks.push(runtime.spawn(crashes::run(self.clone(), listener.endpoint.clone())));
        }
        let activity = Arc::clone(&self.activity);
        let store = move |tenure| holds::run(tenure, Arc::clone(&activity));
        tasks.push(runtime.spawn(Tenure::each(handle(), store)));
        let activity = Arc::clone(&self.activity);
        let remove = move |tenure| removals::run(tenure, Arc::clone(&activity));
        tasks.push(tokio::spawn(Tenure::each(handle(), remove)));
        let interval = listener.tokens.check_interval;
        let remove = move |tenure| tokens::remove_expired(tenure, interval);
        tasks.push(clients.spawn(Tenure::each(handle(), remove)));
        let interval = config.brokers().map(|brokers| brokers.interval);
        let controller = self.clone();
        let check = move |tenure| broker_min_isr::run(controller.clone(), tenure, interval);
        tasks.push(clients.spawn(Tenure::each(handle(), check)));
        if let Some(interval) = interval {
            let controller = self.clone();
            let check = move |_| tokens::check_brokers(controller.clone(), interval);
            tasks.push(clients.spawn(Tenure::each(handle(), check)));
        }
        let controller = self.clone();
        let mode = listener.quarantine;
        let session_timeout = config.broker_session_timeout;
        let detect = move |tenure| stalls::run(controller.clone(), tenure, mode, session_timeout);
        tasks.push(clients.spawn(Tenure::each(handle(), detect)));
        let controller = self.clone();
        let transfer = move |tenure| transfers::run(controller.clone(), tenure, session_timeout);
        tasks.push(clients.spawn(Tenure::each(handle(), transfer)));
        tasks.push(tokio::spawn(broker_configs::run(
            handle(),
            listener,
            driver(),
        )));
        tasks
    }
}

/// A node's state at one time, for a decision on a blocking thread.
struct Moment {
    now: Duration,
    status: Arc<PublishedStatus>,
    view: Arc<View>,
}

impl Moment {
    /// The clock comes first, so that the state is at least as recent as the time.
    fn of(handle: &Handle) -> Self {
        Self {
            now: uptime(),
            status: handle.status(),
            view: handle.view(),
        }
    }

    fn local(&self) -> LocalState<'_> {
        LocalState {
            now: self.now,
            image: &self.view.image,
            status: &self.status,
        }
    }
}
