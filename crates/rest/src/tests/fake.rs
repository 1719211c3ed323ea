//! A fake member that commits every command immediately, unless an error is injected.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use axum::Router;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use dmq_api::problem::Problem;
use dmq_api::rest::PREFIX;
use dmq_log::{SnapshotInfo, SnapshotMeta};
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerSession, ClusterId, Command, DirectoryId, Envelope, FeatureLevel,
    Host, Image, Incarnation, LogIndex, LogTime, MemberId, NodeId, Principal, RegisterBroker,
    Rejection, RejectionCode, Reply, RequestId, Term, WallTime,
};
use dmq_raft::{Configuration, EntryId, MembershipChange, PeerStatus, Role};
use dmq_replica::{
    CommittedWrite, Heartbeat, HeartbeatOutcome, InitializeRequest, MemberIdentity, Membership,
    MembershipRequest, ProjectionHealth, ReadRequest, RequestError, StateHashAt, Status,
    TransferOutcome, TransferRequest, View,
};
use dmq_runtime::accounts::{Accounts, RateLimit};
use dmq_runtime::change_buffer::ChangeLog;
use dmq_runtime::controller::jobs::JobRunner;
use dmq_runtime::handle::*;
use dmq_runtime::metrics::Metrics;
use dmq_runtime::status::{Contact, PublishedStatus};
use futures::StreamExt;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyExt;
use tokio::sync::watch;
use tower::ServiceExt;
use uuid::Uuid;

use crate::auth::PeerAddr;
use crate::router::router;
use crate::{Forwarding, Rest, Settings, Surface};

/// The wall-clock time of every command.
pub(super) const NOW: i64 = 1_730_000_000_000;
/// The term of every entry.
pub(super) const TERM: Term = Term(7);

/// Number of rows retained for change streams.
pub(super) const RETAINED_CHANGES: usize = 1_000;

type ReadHook = Box<dyn FnOnce() + Send>;
type InjectedError = Arc<dyn Fn() -> HandleError + Send + Sync>;

/// A standalone member with no Raft behind it.
pub(super) struct FakeMember {
    image: Mutex<Image>,
    changes: ChangeLog,
    failure: Mutex<Option<InjectedError>>,
    pub(super) proposed: Mutex<Vec<CommandRequest>>,
    pub(super) reads: Mutex<Vec<ReadRequest>>,
    /// A hook that runs once, during the next read.
    pub(super) during_read: Mutex<Option<ReadHook>>,
    pub(super) heartbeats: Mutex<Vec<Heartbeat>>,
    /// The chunks of the snapshot file.
    pub(super) pieces: Mutex<Vec<Result<Bytes, String>>>,
    /// The names of the calls received, in order.
    pub(super) calls: Mutex<Vec<String>>,
}

/// A REST server backed by a fake member.
pub(super) struct TestServer {
    pub(super) member: Arc<FakeMember>,
    pub(super) status: watch::Sender<Arc<PublishedStatus>>,
    pub(super) rest: Rest,
    router: Router,
}

/// A fully buffered response.
#[derive(Debug)]
pub(super) struct TestResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) text: String,
}

impl FakeMember {
    fn new() -> Self {
        Self {
            image: Mutex::new(image_at(FeatureLevel::MAX)),
            changes: ChangeLog::new(LogIndex(1), RETAINED_CHANGES),
            failure: Mutex::default(),
            proposed: Mutex::default(),
            reads: Mutex::default(),
            during_read: Mutex::default(),
            heartbeats: Mutex::default(),
            pieces: Mutex::new(vec![Ok("x".repeat(4_096).into())]),
            calls: Mutex::default(),
        }
    }

    /// Resets the state to an empty image at `level`.
    pub(super) fn reset_to_level(&self, level: FeatureLevel) {
        self.reset_to(image_at(level));
    }

    pub(super) fn reset_to(&self, image: Image) {
        *self.image.lock().unwrap() = image;
    }

    /// Starts a new incarnation, as a forced recovery does.
    pub(super) fn recover(&self) {
        let mut image = self.image.lock().unwrap();
        let index = LogIndex(image.index().0 + (1 << 32));
        dmq_metadata::start_new_history_at(&mut image, index).unwrap();
    }

    /// Makes every fallible call fail with the given error.
    pub(super) fn fail_with<E: Into<HandleError>>(
        &self,
        failure: impl Fn() -> E + Send + Sync + 'static,
    ) {
        *self.failure.lock().unwrap() = Some(Arc::new(move || failure().into()));
    }

    /// Commits a command directly, bypassing the REST API.
    pub(super) fn commit(&self, command: Command) -> Reply {
        self.run(command, None).1.unwrap()
    }

    fn run(
        &self,
        command: Command,
        request: Option<&CommandRequest>,
    ) -> (LogIndex, dmq_metadata::Outcome) {
        let mut image = self.image.lock().unwrap();
        let before = image.clone();
        let applied = commit(&mut image, command, request);
        self.changes.record(
            &before,
            &image,
            [(image.index(), &applied.changes)].into_iter(),
        );
        (image.index(), applied.outcome)
    }

    /// Registers and unfences a broker on `localhost`, and returns its epoch.
    pub(super) fn broker(&self, id: u32) -> u64 {
        let reply = self.commit(Command::RegisterBroker(RegisterBroker {
            broker_id: BrokerId(id),
            cluster_id: None,
            incarnation: None,
            host: Host::parse("localhost").unwrap(),
            port: u16::try_from(8_000 + id).unwrap(),
            rack: None,
            listeners: Vec::new(),
            features: None,
            previous_epoch: None,
            live_from_epoch: None,
            kafka: None,
        }));
        let Reply::BrokerRegistered(broker) = reply else {
            panic!("{reply:?}")
        };
        let session = BrokerSession {
            broker_id: BrokerId(id),
            epoch: broker.epoch,
        };
        self.commit(Command::UnfenceBroker(session));
        broker.epoch.0
    }

    pub(super) fn fence(&self, id: u32) {
        let broker_id = BrokerId(id);
        let epoch = self.view().image.broker(broker_id).unwrap().epoch;
        self.commit(Command::FenceBroker(BrokerSession { broker_id, epoch }));
    }

    /// Returns the number of topics in the image.
    pub(super) fn image_topics(&self) -> usize {
        self.image.lock().unwrap().counts().topics
    }

    fn called(&self, name: impl Into<String>) -> Result<(), HandleError> {
        self.calls.lock().unwrap().push(name.into());
        match &*self.failure.lock().unwrap() {
            Some(failure) => Err(failure()),
            None => Ok(()),
        }
    }
}

fn image_at(level: FeatureLevel) -> Image {
    let mut image = Image::new(ClusterId::parse("dmq").unwrap());
    commit(&mut image, Command::SetFeatureLevel(level), None)
        .outcome
        .unwrap();
    image
}

fn commit(
    image: &mut Image,
    command: Command,
    request: Option<&CommandRequest>,
) -> dmq_metadata::Applied {
    let index = image.index().next();
    let envelope = Envelope {
        request_id: RequestId(Uuid::nil()),
        principal: request.map_or_else(Principal::anonymous, |request| request.principal.clone()),
        idempotency: request.and_then(|request| request.idempotency.clone()),
        log_time: LogTime(0),
        wall_clock: WallTime(NOW),
        seed: 0,
        is_admin: request.is_some_and(|request| request.is_admin),
        state_budget: None,
        evidence: request.map_or_default(|request| request.evidence.clone()),
        command,
    };
    dmq_metadata::apply(image, index, &envelope).unwrap()
}

#[async_trait]
impl Member for FakeMember {
    async fn propose(&self, request: CommandRequest) -> Result<CommittedWrite, HandleError> {
        self.called(request.command.name())?;
        self.proposed.lock().unwrap().push(request.clone());
        let (index, outcome) = self.run(request.command.clone(), Some(&request));
        Ok(CommittedWrite {
            id: EntryId::new(TERM, index),
            outcome,
            projected: index,
        })
    }

    async fn read(&self, request: ReadRequest) -> Result<Arc<View>, HandleError> {
        self.called("read")?;
        self.reads.lock().unwrap().push(request);
        if let Some(hook) = self.during_read.lock().unwrap().take() {
            hook();
        }
        let view = self.view();
        let (wanted, applied) = (request.min_index.unwrap_or_default(), view.last.index);
        if applied < wanted {
            return Err(RequestError::NotApplied { wanted, applied }.into());
        }
        Ok(view)
    }

    fn view(&self) -> Arc<View> {
        let image = self.image.lock().unwrap().clone();
        Arc::new(View {
            last: EntryId::new(TERM, image.index()),
            configuration: (LogIndex(0), Arc::default()),
            image,
        })
    }

    fn changes(&self) -> &ChangeLog {
        &self.changes
    }

    async fn initialize(&self, request: InitializeRequest) -> Result<(), HandleError> {
        self.called(format!("initialize {request:?}"))
    }

    async fn transfer(&self, request: TransferRequest) -> Result<TransferOutcome, HandleError> {
        self.called(format!("transfer {request:?}"))?;
        Ok(TransferOutcome {
            to: request.to.unwrap_or(NodeId(2)),
            term: Term(8),
        })
    }

    async fn change_membership(
        &self,
        request: MembershipRequest,
    ) -> Result<Membership, HandleError> {
        self.called(format!("change_membership {request:?}"))?;
        let mut configuration = Configuration::of_voters([member(1)]);
        match request.change {
            MembershipChange::Voters(voters) => configuration.voters = voters,
            MembershipChange::AddLearner(observer) => {
                configuration.learners.insert(observer);
            }
            MembershipChange::RemoveLearner(_) => {}
        }
        Ok(Membership {
            index: LogIndex(request.expected.0 + 2),
            configuration: Arc::new(configuration),
        })
    }

    async fn heartbeat(&self, beat: Heartbeat) -> Result<HeartbeatOutcome, HandleError> {
        self.called("heartbeat")?;
        self.heartbeats.lock().unwrap().push(beat);
        if self.view().image.broker(beat.broker_id).is_none() {
            let (code, rule) = (RejectionCode::BrokerIdNotRegistered, "no such broker");
            let rejection = Rejection::new(code, "id", beat.broker_id, rule);
            return Err(RequestError::Rejected(rejection).into());
        }
        Ok(HeartbeatOutcome {
            broker: beat.broker_id,
            epoch: beat.epoch.unwrap_or_default(),
            caught_up: true,
            fenced: beat.epoch == Some(BrokerEpoch(0)),
            should_shut_down: beat.want_shut_down,
            applied: self.view().last,
        })
    }

    async fn take_snapshot(&self) -> Result<SnapshotInfo, HandleError> {
        self.called("take_snapshot")?;
        Ok(snapshot())
    }

    async fn snapshots(&self) -> Result<Vec<SnapshotInfo>, HandleError> {
        self.called("snapshots")?;
        Ok(vec![snapshot()])
    }

    async fn snapshot_file(&self, fresh: bool) -> Result<SnapshotFile, HandleError> {
        self.called(format!("snapshot_file {fresh}"))?;
        let pieces = self.pieces.lock().unwrap().clone();
        Ok(SnapshotFile {
            info: snapshot(),
            sha256: "ab".repeat(32),
            content: futures::stream::iter(pieces).boxed(),
        })
    }

    async fn state_hash(
        &self,
        index: Option<LogIndex>,
        _timeout: Option<Duration>,
    ) -> Result<StateHashAt, HandleError> {
        self.called("state_hash")?;
        let image = self.view().image.clone();
        if index.is_some_and(|index| index < image.index()) {
            let detail = "only the latest hash is retained".to_owned();
            return Err(HandleError::Compacted {
                wanted: index.unwrap(),
                detail,
            });
        }
        Ok(StateHashAt {
            index: image.index(),
            hash: image.state_hash(),
            level: image.feature_level(),
        })
    }

    async fn liveness(&self) -> Result<(), String> {
        self.called("liveness").map_err(|error| error.to_string())
    }
}

pub(super) fn snapshot() -> SnapshotInfo {
    let meta = SnapshotMeta {
        last: EntryId::new(TERM, LogIndex(1_000)),
        configuration: (LogIndex(0), Configuration::default()),
        cluster_id: "dmq".to_owned(),
        incarnation: Incarnation::FIRST,
        feature_level: 1,
        state_hash: 0xab,
    };
    SnapshotInfo {
        meta,
        content_bytes: 8_192,
        file_bytes: 4_096,
        counts: BTreeMap::new(),
        sha256: [0; 32],
    }
}

/// Returns the member id for node `id`.
pub(super) fn member(id: u32) -> MemberId {
    MemberId {
        node: NodeId(id),
        directory: DirectoryId::from_u128(u128::from(id)),
    }
}

/// Returns the status of node 1 as leader of three voters. Node 2 is caught up, and node 3 has
/// never responded.
pub(super) fn leader_status() -> PublishedStatus {
    let peer = |id, matched, silent_ticks| PeerStatus {
        member: member(id),
        matched: LogIndex(matched),
        silent_ticks,
        stopping: false,
        in_snapshot: false,
        caught_up: false,
    };
    let contact = |id, last_caught_up| {
        let contact = Contact {
            peer_address: Some(format!("localhost:{}", 9_092 + id)),
            url: Some(format!("http://localhost:{}", 8_079 + id)),
            kafka: None,
            last_caught_up,
        };
        (member(id), contact)
    };
    let identity = MemberIdentity {
        cluster_id: "dmq".to_owned(),
        incarnation: Incarnation::FIRST,
        member: member(1),
    };
    let status = Status {
        role: Role::Leader,
        term: TERM,
        leader: Some(member(1)),
        commit: LogIndex(42),
        last: EntryId::new(TERM, LogIndex(42)),
        durable: LogIndex(42),
        applied: EntryId::new(TERM, LogIndex(42)),
        projected: LogIndex(40),
        projection: ProjectionHealth::Healthy,
        configuration: (
            LogIndex(1),
            Arc::new(Configuration::of_voters([1, 2, 3].map(member))),
        ),
        committed_membership_index: LogIndex(1),
        feature_level: FeatureLevel::MAX,
        ready: true,
        readable: true,
        peers: vec![peer(2, 42, 3), peer(3, 0, u32::MAX)],
        ..Status::new(identity)
    };
    PublishedStatus {
        status,
        url: "http://localhost:8080".to_owned(),
        leader_url: Some("http://localhost:8080".to_owned()),
        contacts: BTreeMap::from([
            contact(1, Some(Duration::ZERO)),
            contact(2, Some(Duration::from_millis(30))),
            contact(3, None),
        ]),
    }
}

impl TestServer {
    pub(super) fn new() -> Self {
        Self::with_token_file(None)
    }

    pub(super) fn with_token_file(token_file: Option<PathBuf>) -> Self {
        Self::with_peers(token_file, &[])
    }

    /// Creates a server whose `peers` are the REST addresses of nodes 2 and up.
    pub(super) fn with_peers(token_file: Option<PathBuf>, peers: &[&str]) -> Self {
        Self::with_all(token_file, Accounts::default(), peers)
    }

    /// Like [`Self::with_peers`], but also sets the accounts.
    pub(super) fn with_all(
        token_file: Option<PathBuf>,
        accounts: Accounts,
        peers: &[&str],
    ) -> Self {
        Self::with_settings(peers, |settings| {
            settings.admin_token_file = token_file;
            settings.accounts = accounts;
        })
    }

    /// Creates a server whose default settings are modified by `change`.
    pub(super) fn with_settings(peers: &[&str], change: impl FnOnce(&mut Settings)) -> Self {
        let peers: Vec<String> = peers.iter().map(|&url| url.to_owned()).collect();
        let address = move |node: NodeId| peers.get(node.0.checked_sub(2)? as usize).cloned();
        let forwarding = Forwarding {
            addresses: Arc::new(move |node| address(node).into_iter().collect()),
            controller_port: Some(8091),
            election: Duration::from_mins(1),
        };
        let mut settings = Settings {
            admin_token_file: None,
            accounts: Accounts::default(),
            sites: crate::auth::Sites::new(vec!["a".to_owned()], false),
            reloads: dmq_runtime::config::Reloads::default(),
            java: None,
            rate_limit: RateLimit::new(u64::MAX),
            kafka: None,
            tls: dmq_runtime::tls::NodeTls::default(),
            idle_timeout: Duration::from_mins(1),
            directory: "no such folder".into(),
            has_page: true,
            open_files: u64::MAX,
            brokers: dmq_runtime::brokers::BrokerClient::default(),
            forwarding,
        };
        change(&mut settings);
        let member = Arc::new(FakeMember::new());
        let status = watch::Sender::new(Arc::new(leader_status()));
        let handle = Handle::new(member.clone(), status.subscribe());
        let jobs = Arc::new(JobRunner::new(handle.clone(), settings.brokers.clone()));
        let rest = Rest::new(
            handle,
            Arc::default(),
            jobs,
            Arc::new(Metrics::new()),
            settings,
        );
        let router = router(rest.app.clone(), Surface::Full);
        Self {
            member,
            status,
            rest,
            router,
        }
    }

    /// Applies `change` to the current status and publishes the result.
    pub(super) fn publish(&self, change: impl FnOnce(&mut PublishedStatus)) {
        let mut status = PublishedStatus::clone(&self.status.borrow());
        change(&mut status);
        self.status.send_replace(Arc::new(status));
    }

    pub(super) async fn send(&self, request: Request<Body>) -> TestResponse {
        let response = self.router.clone().oneshot(request).await.unwrap();
        let status = response.status();
        let (headers, bytes) = read_response(response).await;
        let text = String::from_utf8(bytes.to_vec()).unwrap();
        TestResponse {
            status,
            headers,
            text,
        }
    }

    /// Sends a GET request and returns the response without reading its body.
    pub(super) async fn response(&self, path: &str) -> Response {
        let router = self.router.clone();
        router.oneshot(request("GET", path, "")).await.unwrap()
    }

    /// Sends a request and returns the headers and raw body.
    pub(super) async fn bytes(&self, request: Request<Body>) -> (HeaderMap, Bytes) {
        read_response(self.router.clone().oneshot(request).await.unwrap()).await
    }

    pub(super) async fn get(&self, path: &str) -> TestResponse {
        self.send(request("GET", path, "")).await
    }

    /// Sends JSON from loopback.
    pub(super) async fn json(&self, method: &str, path: &str, body: &str) -> TestResponse {
        self.send(request(method, path, body)).await
    }
}

/// Returns an HTTP client with the default settings.
pub(super) fn http() -> reqwest::Client {
    dmq_api::client::http_builder().build().unwrap()
}

async fn read_response(response: Response) -> (HeaderMap, Bytes) {
    let (parts, body) = response.into_parts();
    (parts.headers, body.collect().await.unwrap().to_bytes())
}

/// Builds a request from loopback. The API prefix is prepended unless `path` starts with `//`. A
/// non-empty body is sent as JSON.
pub(super) fn request(method: &str, path: &str, body: &str) -> Request<Body> {
    request_with(method, path, body, &[])
}

/// Like [`request`], but with extra headers.
pub(super) fn request_with(
    method: &str,
    path: &str,
    body: &str,
    headers: &[(&str, &str)],
) -> Request<Body> {
    let uri = match path.strip_prefix("//") {
        Some(rooted) => format!("/{rooted}"),
        None => format!("{PREFIX}{path}"),
    };
    let mut builder = Request::builder().method(method).uri(uri);
    if !body.is_empty() && !headers.iter().any(|(name, _)| *name == "content-type") {
        builder = builder.header("content-type", "application/json");
    }
    for (name, value) in headers {
        builder = builder.header(*name, *value);
    }
    let peer: SocketAddr = "127.0.0.1:50000".parse().unwrap();
    builder
        .extension(PeerAddr(peer))
        .body(Body::from(body.to_owned()))
        .unwrap()
}

impl TestResponse {
    pub(super) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("invalid JSON: {self:?}"))
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    /// Asserts that this is a well-formed problem document with the given status and code, and
    /// returns it.
    pub(super) fn assert_problem(&self, status: u16, code: &str) -> Problem {
        assert_eq!(self.status.as_u16(), status, "{self:?}");
        assert_eq!(
            self.header("content-type"),
            Some("application/problem+json"),
            "{self:?}"
        );
        let problem: Problem = serde_json::from_str(&self.text).unwrap();
        assert_eq!(
            (problem.status, problem.code.as_str()),
            (status, code),
            "{self:?}"
        );
        assert!(
            !problem.detail.is_empty() && !problem.title.is_empty(),
            "{self:?}"
        );
        problem
    }
}
