//! The `dev` command: runs a local quorum with one process per node, so that failover can be tried
//! by killing one.

mod brokers;
mod console;
mod kafka;
mod kafka_install;
mod layout;
mod postgres;
mod processes;
mod status_view;
mod tools;
mod watch;

use std::time::{Duration, Instant};

use dmq_api::rest::quorum::TransferRequest;
use dmq_runtime::exit::Failure;
use tokio::io::AsyncBufReadExt;

use super::{DevArgs, progress};
use crate::server::shutdown::Signals;
use console::{Command, Console};
use kafka::KafkaBrokers;
use layout::Layout;
use processes::Processes;
use status_view::StatusView;

/// How often the nodes are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long `dev` keeps trying to make node 1 the controller after startup.
const INITIAL_LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the quorum until Ctrl-C or `q`, then stops every node.
pub async fn run(args: DevArgs) -> Result<(), Failure> {
    let mut layout = Layout::new(&args)?;
    layout.check_ports()?;
    // Before anything is deleted, so that a missing Java does not cost the previous run's data.
    let installation = if args.kafka {
        Some(kafka_install::find().await?)
    } else {
        None
    };
    layout.prepare_directory(args.fresh)?;
    layout.check_earlier()?;
    let database = postgres::start(&args, &mut layout).await?;
    layout.write_configuration()?;
    let mut processes = Processes::new(layout.clone())?;
    processes.start_all()?;
    let fakes = if args.kafka { 0 } else { args.brokers };
    let mut brokers = brokers::spawn_fakes(fakes, &layout)?;
    let mut kafka = KafkaBrokers::start(&layout, installation)?;
    let result = supervise(&layout, &mut processes, &mut kafka, fakes).await;
    brokers.abort_all();
    // A broker needs the controller to shut down gracefully.
    kafka.stop().await;
    console::print_line("stopping all nodes");
    let line = progress::step("waiting for the nodes to exit");
    processes.stop_all().await;
    drop(line);
    postgres::stop(database).await;
    result
}

/// Polls the nodes, updates the display and handles typed commands until the user quits.
async fn supervise(
    layout: &Layout,
    processes: &mut Processes,
    kafka: &mut KafkaBrokers,
    fakes: u32,
) -> Result<(), Failure> {
    let mut console = Console::new();
    let mut status = StatusView::new(layout, fakes, tools::find_dmqctl());
    let watcher = watch::Watcher::new(layout)?;
    let mut lines = Some(tokio::io::BufReader::new(tokio::io::stdin()).lines());
    let mut poll = tokio::time::interval(POLL_INTERVAL);
    poll.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let mut signals = Signals::listen()?;
    let mut initial_leader = InitialLeader::new(layout)?;
    loop {
        tokio::select! {
            () = signals.next() => return Ok(()),
            _ = poll.tick() => {
                status.observe_processes(&processes.poll());
                status.observe_nodes(watcher.poll().await);
                status.observe_brokers(kafka.poll().await);
                console.show(&mut status);
                initial_leader.poll(status.controller()).await;
            }
            line = next_line(&mut lines) => match line.as_deref().map(Command::parse) {
                None => lines = None,
                Some(Ok(Command::Quit)) => return Ok(()),
                Some(Ok(command)) => {
                    // Refresh first, so that `k` kills the current controller and not a former one.
                    status.observe_processes(&processes.poll());
                    status.observe_nodes(watcher.poll().await);
                    initial_leader.end();
                    execute(command, processes, kafka, &mut status);
                }
                Some(Err(help)) => status.add_note(help),
            },
        }
    }
}

/// Makes node 1 the initial controller, even in a restarted quorum, so that the examples work on
/// the default port.
struct InitialLeader {
    client: dmq_api::client::Client,
    first: u32,
    until: Option<Instant>,
}

impl InitialLeader {
    fn new(layout: &Layout) -> Result<Self, Failure> {
        let client = dmq_api::client::Client::new(layout.nodes.iter().map(layout::NodeLayout::url))
            .map_err(Failure::failed)?
            .with_deadline(POLL_INTERVAL);
        let first = layout.nodes.first().map_or(1, |node| node.id);
        let until = Some(Instant::now() + INITIAL_LEADER_TIMEOUT);
        Ok(Self {
            client,
            first,
            until,
        })
    }

    /// Stops trying to move leadership.
    fn end(&mut self) {
        self.until = None;
    }

    /// Requests a leadership transfer to node 1, until it first leads or the deadline passes.
    async fn poll(&mut self, controller: Option<u32>) {
        let Some(until) = self.until else { return };
        if controller == Some(self.first) || Instant::now() > until {
            self.until = None;
        } else if controller.is_some() {
            let target = Some(self.first);
            let request = TransferRequest {
                target,
                ..TransferRequest::default()
            };
            // If node 1 is not ready to take over yet, the next poll retries.
            drop(self.client.transfer(&request).await);
        }
    }
}

/// Returns the next line from stdin. Never resolves once `lines` is `None`, after EOF.
async fn next_line(
    lines: &mut Option<tokio::io::Lines<tokio::io::BufReader<tokio::io::Stdin>>>,
) -> Option<String> {
    match lines {
        Some(lines) => lines.next_line().await.ok().flatten(),
        None => std::future::pending().await,
    }
}

fn execute(
    command: Command,
    processes: &mut Processes,
    kafka: &mut KafkaBrokers,
    status: &mut StatusView,
) {
    let notes = match command {
        Command::Restart(None) => [processes.restart(None), kafka.restart()].concat(),
        Command::Restart(node) => processes.restart(node),
        Command::Kill(node) => processes.kill(node.or_else(|| status.controller())),
        Command::Nothing | Command::Quit => Vec::new(),
    };
    for note in notes {
        status.add_note(note);
    }
}
