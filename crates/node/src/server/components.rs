//! Starts, connects and stops the components of a running member.

use std::sync::Arc;

use dmq_kafka::tokens::TokenPolicy;
use dmq_log::{DataDir, FileDisk, LogReader, SnapshotStore};
use dmq_metadata::{FeatureLevel, LogIndex};
use dmq_raft::Role;
use dmq_replica::{DriverInput, ExitReason, Member, MemberIdentity, Status};
use dmq_runtime::call::DRIVER_QUEUE_MAX;
use dmq_runtime::config::{Config, Reloads};
use dmq_runtime::controller::Controller;
use dmq_runtime::exit::{Exit, Failure};
use dmq_runtime::handle::Handle;
use dmq_runtime::health;
use dmq_runtime::identity::NodeIdentity;
use dmq_runtime::member::RunningMember;
use dmq_runtime::metrics::Metrics;
use dmq_runtime::peer::StatusView;
use dmq_runtime::peer::discovery::{Discovery, member_addresses};
use dmq_runtime::peer::join::confirmed_controller;
use dmq_runtime::peer::{
    AddressBook, Inbound, LinkContext, Links, LocalPeer, RaftService, SnapshotReceiver,
};
use dmq_runtime::projector::{self, ProjectorContext};
use dmq_runtime::queue::{self, Receiver, Sender};
use dmq_runtime::threads::{
    self, ApplierPorts, DriverPorts, ExitCause, OutputPorts, SnapshotWork, Threads,
};
use dmq_runtime::tls::NodeTls;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::data::RecoveredState;
use super::housekeeping;
use crate::kafka::Kafka;

/// The components of a running member and the state that they share.
pub(super) struct Components {
    pub(super) handle: Handle,
    pub(super) controller: Controller,
    /// `None` if the Kafka listener is disabled.
    pub(super) kafka: Option<Arc<Kafka>>,
    pub(super) metrics: Arc<Metrics>,
    /// How this node identifies itself to its peers.
    pub(super) own: Arc<LocalPeer>,
    pub(super) tls: NodeTls,
    pub(super) reloads: Reloads,
    pub(super) book: AddressBook,
    /// Outbound connections to the peers.
    pub(super) links: Arc<Links>,
    /// The driver's input queue.
    pub(super) driver: Sender<DriverInput>,
    pub(super) data_dir: DataDir<FileDisk>,
    /// Whether the node was uninitialised at startup.
    pub(super) uninitialized: bool,
    snapshots: Arc<SnapshotStore<FileDisk>>,
    threads: Threads,
    tasks: Vec<JoinHandle<()>>,
    ends: mpsc::UnboundedReceiver<ExitCause>,
    exit_reasons: mpsc::UnboundedReceiver<ExitReason>,
}

impl Components {
    /// Starts all components.
    pub(super) fn start(
        config: &Config,
        recovered: RecoveredState,
        tokens: Option<TokenPolicy>,
    ) -> Result<Self, Failure> {
        let uninitialized = recovered.is_log_empty() || recovered.awaits_restored_quorum();
        let RecoveredState {
            data_dir,
            identity,
            member,
        } = recovered;
        let tls =
            NodeTls::new(config, &identity).map_err(|error| Failure::new(Exit::Usage, error))?;
        let (driver, inbox) = queue::bounded(DRIVER_QUEUE_MAX);
        let (ends, ended) = mpsc::unbounded_channel();
        let (exits, exit_reasons) = mpsc::unbounded_channel();
        let book = AddressBook::new(&config.nodes);
        let url = config.server.advertised_url.clone();
        let kafka = config.kafka.as_ref().map(|kafka| kafka.endpoint.clone());
        let mut view = StatusView::new(url.clone(), book.clone()).with_kafka(kafka.clone());
        let published = watch::Sender::new(Arc::new(view.update(not_started(&identity))));
        let status = published.subscribe();
        let running = RunningMember::new(&member, driver.clone(), status.clone(), config);
        let running = Arc::new(running);
        let outputs = OutputPorts {
            links: Arc::new(Links::default()),
            own: Arc::new(LocalPeer {
                identity,
                url,
                rest_port: config.server.port,
                kafka,
                features: (FeatureLevel::ZERO, FeatureLevel::MAX),
            }),
            data_dir: data_dir.clone(),
            snapshots: Arc::clone(&running.snapshots),
            driver: driver.clone(),
            runtime: tokio::runtime::Handle::current(),
            view,
            published,
            snapshot_index: watch::Sender::new(LogIndex(0)),
            waiters: running.waiters.clone(),
            metrics: Arc::clone(&running.metrics),
            exits,
        };
        let handle = Handle::new(running.clone(), status);
        let controller = Controller::new(config, handle.clone(), driver.clone(), tokens);
        let listener = config.kafka.as_ref().map(|config| {
            let metrics = running.metrics.kafka.clone();
            let kafka = Kafka::new(&member.view, config, metrics, &controller);
            kafka.load_records(&data_dir);
            Arc::new(kafka)
        });
        let mut components = Self {
            handle,
            kafka: listener,
            controller,
            metrics: Arc::clone(&running.metrics),
            own: Arc::clone(&outputs.own),
            tls,
            reloads: Reloads::default(),
            book,
            links: Arc::clone(&outputs.links),
            driver,
            data_dir,
            uninitialized,
            snapshots: Arc::clone(&running.snapshots),
            threads: Threads::new(ends.clone()),
            tasks: Vec::new(),
            ends: ended,
            exit_reasons,
        };
        components.connect(config, member, inbox, &running, outputs, ends)?;
        Ok(components)
    }

    /// Starts the tasks and threads. Each needs the queues of the components that it feeds, so the
    /// driver starts last.
    fn connect(
        &mut self,
        config: &Config,
        member: Member<FileDisk>,
        inbox: Receiver<DriverInput>,
        running: &RunningMember<FileDisk>,
        outputs: OutputPorts,
        ends: mpsc::UnboundedSender<ExitCause>,
    ) -> Result<(), Failure> {
        let durable = watch::Sender::new(member.reader.last().index);
        let projector = self.projector(config, &member, &outputs, durable.subscribe(), ends);
        let (feed, changes) = projector::feed(member.feed, self.driver.clone());
        self.tasks = vec![
            projector::spawn(projector, changes),
            self.follow_peers(member.reader),
        ];
        let (threads, driver, metrics) = (&mut self.threads, &self.driver, &self.metrics);
        let log = threads::spawn_log_writer(
            threads,
            member.writer,
            driver.clone(),
            Arc::clone(&running.log_progress),
            Arc::clone(metrics),
        )?;
        let kafka = self.kafka.clone();
        let ports = ApplierPorts {
            view: Arc::clone(&running.view),
            hashes: Arc::clone(&running.hashes),
            changes: Arc::clone(&running.changes),
            observer: Box::new(move |feed| kafka.iter().for_each(|kafka| kafka.record(feed))),
            audit: threads::AuditLog::spawn(threads)?,
            feed,
            driver: driver.clone(),
            metrics: Arc::clone(metrics),
        };
        let applier =
            threads::spawn_applier(threads, member.applier, member.commit_hint.clone(), ports)?;
        let (kafka, dir) = (self.kafka.clone(), self.data_dir.clone());
        let work = SnapshotWork {
            before_write: Box::new(move || kafka.iter().for_each(|kafka| kafka.save_records(&dir))),
            store: Arc::clone(&self.snapshots),
            identity: self.data_dir.identity().clone(),
            driver: driver.clone(),
            metrics: Arc::clone(metrics),
        };
        let snapshots = threads::spawn_snapshots(threads, work)?;
        housekeeping::spawn(threads, member.spares, member.commit_hint)?;
        housekeeping::spawn_compressor(threads, Arc::clone(&running.changes), self.kafka.clone())?;
        let ports = DriverPorts {
            log,
            applier,
            snapshots,
            durable,
            outputs,
            beat: Arc::clone(&running.driver_progress),
        };
        let election_timeout = config.raft.election_timeout;
        threads::spawn_driver(threads, member.driver, inbox, ports, election_timeout)
    }

    fn projector(
        &self,
        config: &Config,
        member: &Member<FileDisk>,
        outputs: &OutputPorts,
        durable: watch::Receiver<LogIndex>,
        ends: mpsc::UnboundedSender<ExitCause>,
    ) -> ProjectorContext<FileDisk> {
        let identity = &self.own.identity;
        ProjectorContext {
            owner: dmq_store::Owner {
                cluster_id: identity.cluster.clone(),
                incarnation: identity.incarnation,
                node: identity.member.node,
                directory: identity.member.directory,
            },
            url: config.store_url.clone(),
            credentials: config.store_credentials.clone(),
            directory: config.node_dir(),
            reader: member.reader.clone(),
            changes_after: member.image_from,
            snapshot_index: outputs.snapshot_index.subscribe(),
            waiters: outputs.waiters.clone(),
            durable,
            metrics: Arc::clone(&self.metrics),
            warnings: self.controller.health.database_warnings.clone(),
            lost_entries: Box::new(move |reason| {
                drop(ends.send(ExitCause::LostEntries(reason.to_string())));
            }),
        }
    }

    fn follow_peers(&self, reader: LogReader<FileDisk>) -> JoinHandle<()> {
        let context = LinkContext {
            own: Arc::clone(&self.own),
            book: self.book.clone(),
            driver: self.driver.clone(),
            filler: Arc::new(move |message, range| dmq_replica::fill(&reader, message, range)),
            tls: self.tls.peers.clone(),
        };
        tokio::spawn(Arc::clone(&self.links).follow(context))
    }

    /// Builds the task that learns the addresses of peers.
    pub(super) fn discovery(&self) -> Discovery {
        Discovery {
            own: Arc::clone(&self.own),
            book: self.book.clone(),
            links: Arc::clone(&self.links),
            handle: self.handle.clone(),
            directory: self.data_dir.path().to_owned(),
        }
    }

    /// Builds the gRPC service that handles requests from peers.
    pub(super) fn service(&self) -> RaftService {
        let status = self.handle.watch_status();
        let (handle, claims) = (self.handle.clone(), self.handle.clone());
        let data_dir = self.data_dir.clone();
        let links = Arc::clone(&self.links);
        let (health, tls) = (Arc::clone(&self.controller.health), self.tls.clone());
        let polled = self.handle.clone();
        let (members, leader) = (self.handle.clone(), self.handle.clone());
        let (book, linked) = (self.book.clone(), Arc::clone(&self.links));
        RaftService::new(Inbound {
            own: Arc::clone(&self.own),
            book: self.book.clone(),
            driver: self.driver.clone(),
            initialized: Box::new(move || status.borrow().role != Role::Uninitialized),
            pinned: Box::new(move || data_dir.pinned().ok().flatten()),
            excludes: Box::new(move |member| handle.status().excludes(member)),
            claim: Box::new(move || claims.status().claim),
            addresses: Box::new(move || member_addresses(&members.status(), &book, &linked)),
            controller: Box::new(move || Box::pin(confirmed_controller(leader.clone()))),
            snapshots: Arc::new(SnapshotReceiver::new(Arc::clone(&self.snapshots))),
            heard: Box::new(move |node| links.wake(node)),
            verdict: Box::new(move |from, details, metadata| {
                let report = health::SelfReport::received(details, metadata);
                health
                    .serve_poll(&polled.status(), &tls, from, report)?
                    .to_json()
            }),
        })
    }

    /// Spawns the task that follows the health of the members.
    pub(super) fn watch_health(&self) -> JoinHandle<()> {
        let (links, own) = (Arc::clone(&self.links), Arc::clone(&self.own));
        let (health, handle) = (Arc::clone(&self.controller.health), self.handle.clone());
        let members = health::watch_members(health, handle, links, own, self.tls.clone());
        tokio::spawn(members)
    }

    /// Waits until the driver or another component ends the node. The driver's reason takes
    /// priority, since the other threads exit as a consequence of it.
    pub(super) async fn ended(&mut self) -> ExitCause {
        tokio::select! {
            biased;
            Some(reason) = self.exit_reasons.recv() => ExitCause::Requested(reason),
            Some(ended) = self.ends.recv() => self.exit_reasons.try_recv().map_or(ended, ExitCause::Requested),
        }
    }

    /// Stops the components. After a failure, only closes the driver's queue, so that a failed log
    /// is not touched again.
    pub(super) fn stop(self, ended: &ExitCause) {
        self.links.clear();
        self.tasks.iter().for_each(JoinHandle::abort);
        if matches!(ended, ExitCause::Requested(ExitReason::Stopped)) {
            self.threads.stop();
        } else {
            self.driver.close();
        }
    }
}

fn not_started(identity: &NodeIdentity) -> Status {
    Status::new(MemberIdentity {
        cluster_id: identity.cluster.to_string(),
        incarnation: identity.incarnation,
        member: identity.member,
    })
}
