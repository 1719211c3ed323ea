//! Builds the text of the `dev` status view: the controller, each node's progress and suggested
//! commands. Performs no I/O.

use std::collections::VecDeque;
use std::time::Instant;

use dmq_api::rest::controller::{ControllerResponse, NodeState};

use super::kafka::BrokerState;
use super::layout::{BROKER_PREFIX, Layout};
use super::processes::Process;
use super::tools::quoted;

/// Maximum number of recent events shown below the table.
const NOTES_MAX: usize = 6;

/// The latest observed state of the quorum.
pub(super) struct StatusView {
    started: Instant,
    data_dir: String,
    brokers: u32,
    /// The shell command that runs `dmqctl`, if it is installed.
    dmqctl: Option<String>,
    database: Option<String>,
    rows: Vec<Row>,
    /// The port and state of each Kafka broker, indexed by broker ID.
    kafka: Vec<(u16, BrokerState)>,
    /// Whether all Kafka brokers have been ready at the same time.
    kafka_has_started: bool,
    notes: VecDeque<String>,
    fresh_notes: Vec<String>,
    led_by: Option<(u32, u64)>,
}

struct Row {
    id: u32,
    rest_port: u16,
    grpc_port: u16,
    process: Process,
    view: Option<ControllerResponse>,
}

impl StatusView {
    pub(super) fn new(layout: &Layout, brokers: u32, dmqctl: Option<String>) -> Self {
        let row = |node: &super::layout::NodeLayout| Row {
            id: node.id,
            rest_port: node.rest_port,
            grpc_port: node.grpc_port,
            process: Process::Exited {
                how: "starting".to_owned(),
            },
            view: None,
        };
        let broker = |port: &u16| (*port, BrokerState::Starting);
        Self {
            started: Instant::now(),
            data_dir: layout.data_dir.display().to_string(),
            brokers,
            dmqctl,
            database: layout.database.clone(),
            rows: layout.nodes.iter().map(row).collect(),
            kafka: layout.broker_ports.iter().map(broker).collect(),
            kafka_has_started: false,
            notes: VecDeque::new(),
            fresh_notes: Vec::new(),
            led_by: None,
        }
    }

    /// Records an event, stamped with the time since startup.
    pub(super) fn add_note(&mut self, text: impl Into<String>) {
        let note = format!(
            "{:>7.1} s  {}",
            self.started.elapsed().as_secs_f32(),
            text.into()
        );
        self.fresh_notes.push(note.clone());
        self.notes.push_back(note);
        if self.notes.len() > NOTES_MAX {
            self.notes.pop_front();
        }
    }

    /// Returns the events recorded since the last call.
    pub(super) fn take_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.fresh_notes)
    }

    /// Updates the process states and records an event for each node that has exited.
    pub(super) fn observe_processes(&mut self, processes: &[Process]) {
        let mut deaths = Vec::new();
        for (row, process) in self.rows.iter_mut().zip(processes) {
            if let (Process::Running { .. }, Process::Exited { how }) = (&row.process, process) {
                deaths.push(format!(
                    "node {} {how}; type r {} to restart it",
                    row.id, row.id
                ));
            }
            row.process = process.clone();
        }
        for note in deaths {
            self.add_note(note);
        }
    }

    /// Updates the states of the Kafka brokers and records an event for each that is newly ready or
    /// has exited.
    pub(super) fn observe_brokers(&mut self, states: Vec<BrokerState>) {
        self.kafka_has_started |= states.iter().all(|state| *state == BrokerState::Ready);
        for (id, state) in states.into_iter().enumerate() {
            let Some((port, known)) = self.kafka.get_mut(id).filter(|row| row.1 != state) else {
                continue;
            };
            *known = state;
            let note = match known {
                BrokerState::Starting => continue,
                BrokerState::Ready => format!("broker {id} is ready on localhost:{port}"),
                BrokerState::Exited(how) => format!(
                    "broker {id} {how}; its log is {}/{BROKER_PREFIX}{id}.log; type r to restart it",
                    self.data_dir
                ),
            };
            self.add_note(note);
        }
    }

    /// Updates each node's reported status and records a change of controller.
    pub(super) fn observe_nodes(&mut self, views: Vec<Option<ControllerResponse>>) {
        for (row, view) in self.rows.iter_mut().zip(views) {
            row.view = view;
        }
        let leads = self.leader().map(|(row, view)| (row.id, view.term));
        if let Some((id, term)) = leads
            && self.led_by != leads
        {
            self.led_by = leads;
            self.add_note(format!("node {id} is the controller in term {term}"));
        }
    }

    /// Returns the ID of the current controller, if any.
    pub(super) fn controller(&self) -> Option<u32> {
        self.leader().map(|(row, _)| row.id)
    }

    /// Returns the running leader with the highest term, since a deposed one may still claim to
    /// lead.
    fn leader(&self) -> Option<(&Row, &ControllerResponse)> {
        let leads = |row: &&Row| matches!(row.process, Process::Running { .. });
        let views = self
            .rows
            .iter()
            .filter(leads)
            .filter_map(|row| Some((row, row.view.as_ref()?)));
        views
            .filter(|(_, view)| view.state == NodeState::Leader)
            .max_by_key(|(_, view)| view.term)
    }

    /// Renders the whole view.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!(
                "DMQ Metadata: {} nodes in {}",
                self.rows.len(),
                self.data_dir
            ),
            String::new(),
            format!(
                "  {:<5}{:>8}  {:>5}  {:>5}  {:<14}{:>5}{:>9}{:>9}{:>11}",
                "NODE", "PID", "REST", "gRPC", "STATE", "TERM", "COMMIT", "APPLIED", "PROJECTED"
            ),
        ];
        lines.extend(self.rows.iter().map(Row::line));
        lines.extend(self.broker_line());
        lines.push(String::new());
        lines.extend(self.suggestions());
        lines.push(String::new());
        lines.extend(self.notes.iter().map(|note| format!("  {note}")));
        lines
    }

    fn broker_line(&self) -> Option<String> {
        let broker = |(id, (port, state)): (usize, &(u16, BrokerState))| {
            let state = match state {
                BrokerState::Starting => "starting",
                BrokerState::Ready => "ready",
                BrokerState::Exited(_) => "DOWN",
            };
            format!("{id} on {port} {state}")
        };
        let brokers: Vec<String> = self.kafka.iter().enumerate().map(broker).collect();
        (!brokers.is_empty()).then(|| format!("  Kafka brokers: {}", brokers.join(", ")))
    }

    /// Returns the commands that create a topic, produce a message per second and consume them.
    fn kafka_commands(&self, port: u16) -> [String; 3] {
        let tool = |name: &str| {
            let script = quoted(&format!("{}/kafka-{name}.sh", self.data_dir));
            format!("{script} --bootstrap-server localhost:{port} --topic orders")
        };
        [
            format!("    {} --create --partitions 3", tool("topics")),
            format!(
                "    while date; do sleep 1; done | {}",
                tool("console-producer")
            ),
            format!("    {} --from-beginning", tool("console-consumer")),
        ]
    }

    /// Returns the suggested commands, using the current controller's port.
    pub(super) fn suggestions(&self) -> Vec<String> {
        let Some((row, _)) = self.leader() else {
            if self.led_by.is_none() {
                return vec!["  The nodes are starting.".to_owned()];
            }
            return vec![
                "  No controller right now: writes return 503, but local reads still work."
                    .to_owned(),
            ];
        };
        if !self.kafka.is_empty() && !self.kafka_has_started {
            return vec!["  The Kafka brokers are starting.".to_owned()];
        }
        let mut lines = vec![
            format!("  Open in a browser: http://localhost:{}/", row.rest_port),
            match self.dmqctl {
                Some(_) => "  Try in another terminal:".to_owned(),
                None => "  Install dmqctl (docs/guides/install.md), and try in another terminal:"
                    .to_owned(),
            },
        ];
        // With `--url`, because the user's context may point at a real cluster.
        let program = self.dmqctl.as_deref().unwrap_or("dmqctl");
        let dmqctl = format!("    {program} --url localhost:{}", row.rest_port);
        if self.brokers > 0 {
            let factor = self.brokers.min(2);
            lines.push(format!("{dmqctl} topics create orders -p 3 -r {factor}"));
        }
        if let Some((port, _)) = self.kafka.first() {
            lines.extend(self.kafka_commands(*port));
            lines.push(format!("{dmqctl} brokers list"));
        } else {
            lines.push(format!("{dmqctl} topics list"));
            lines.push(format!("{dmqctl} quorum status"));
        }
        if let Some(url) = &self.database {
            lines.push(format!("    psql '{url}' -c 'TABLE topics'"));
        }
        if let Process::Running { pid } = row.process
            && self.rows.len() > 1
        {
            lines.push(format!(
                "    kill -9 {pid}    # kill the controller and watch another node take over"
            ));
        }
        lines.push(if self.rows.len() > 1 {
            "  Or type: k [node] to kill (default: controller), r [node] to restart, q to quit"
                .to_owned()
        } else {
            "  Or type: k to kill the node, r to restart it, q to quit".to_owned()
        });
        lines
    }
}

impl Row {
    fn line(&self) -> String {
        let Self {
            id,
            rest_port,
            grpc_port,
            ..
        } = self;
        let (pid, state) = match &self.process {
            Process::Exited { how } => ("-".to_owned(), how.clone()),
            Process::Running { pid } => (pid.to_string(), self.state()),
        };
        let start = format!("  {id:<5}{pid:>8}  {rest_port:>5}  {grpc_port:>5}  {state:<14}");
        match (&self.process, &self.view) {
            (Process::Running { .. }, Some(view)) => format!(
                "{start}{:>5}{:>9}{:>9}{:>11}",
                view.term, view.commit_index, view.applied_index, view.projected_index
            ),
            _ => start.trim_end().to_owned(),
        }
    }

    fn state(&self) -> String {
        match self.view.as_ref().map(|view| view.state) {
            None => "no response",
            Some(NodeState::Uninitialized) => "uninitialised",
            Some(NodeState::Follower) => "follower",
            Some(NodeState::PreCandidate) => "pre-candidate",
            Some(NodeState::Candidate) => "candidate",
            Some(NodeState::Leader) => "CONTROLLER",
            Some(NodeState::Observer) => "observer",
        }
        .to_owned()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, CliCommand};

    fn plan_of(line: &[&str]) -> Layout {
        let CliCommand::Dev(args) = Cli::parse_from(line).command else {
            panic!("dev")
        };
        Layout::new(&args).unwrap()
    }

    fn status_of(line: &[&str]) -> StatusView {
        StatusView::new(&plan_of(line), 3, Some("bin/dmqctl".to_owned()))
    }

    fn status() -> StatusView {
        status_of(&["dmq-metadata", "dev"])
    }

    fn view(node: u32, state: NodeState, term: u64) -> ControllerResponse {
        ControllerResponse {
            is_leader: state == NodeState::Leader,
            leader_id: None,
            leader_url: None,
            term,
            state,
            node_id: node,
            cluster_id: "dev".into(),
            incarnation: "1".into(),
            commit_index: 10,
            applied_index: 9,
            projected_index: 8,
            feature_level: 1,
            version: String::new(),
            alarms: Vec::new(),
            controller_id: None,
            controller_url: None,
            controller_term: term,
            timestamp: 0,
        }
    }

    fn running() -> Vec<Process> {
        (1..=3).map(|pid| Process::Running { pid }).collect()
    }

    #[test]
    fn suggested_commands_use_the_port_of_the_current_controller() {
        let mut status = status();
        status.observe_processes(&running());
        let (leader, follower) = (NodeState::Leader, NodeState::Follower);
        status.observe_nodes(vec![
            Some(view(1, leader, 1)),
            Some(view(2, follower, 1)),
            Some(view(3, follower, 1)),
        ]);
        assert!(status.suggestions()[0].ends_with("browser: http://localhost:8080/"));
        assert!(status.suggestions()[2].starts_with("    bin/dmqctl --url localhost:8080 topics"));
        // The old controller still claims to lead, but the new one has a higher term.
        status.observe_nodes(vec![
            Some(view(1, leader, 1)),
            Some(view(2, leader, 2)),
            Some(view(3, follower, 2)),
        ]);
        assert!(status.suggestions()[2].starts_with("    bin/dmqctl --url localhost:8081 topics"));
        assert_eq!(status.controller(), Some(2));
    }

    #[test]
    fn table_fits_in_eighty_columns() {
        let mut status = status();
        status.observe_processes(&[1, 22, 4_194_304].map(|pid| Process::Running { pid }));
        let view = |node| ControllerResponse {
            commit_index: 9_999_999,
            applied_index: 9_999_999,
            projected_index: 9_999_999,
            ..view(node, NodeState::PreCandidate, 9_999)
        };
        status.observe_nodes((1..=3).map(|node| Some(view(node))).collect());
        for line in &status.lines()[..6] {
            assert!(line.len() <= 80, "{} columns: {line}", line.len());
        }
    }

    #[test]
    fn single_node_view_does_not_suggest_killing_the_controller() {
        let advice = |nodes: &str| {
            let mut status = status_of(&["dmq-metadata", "dev", nodes]);
            status.observe_processes(&running());
            status.observe_nodes(vec![Some(view(1, NodeState::Leader, 1))]);
            status.suggestions().join("\n")
        };
        assert!(advice("--nodes=3").contains("kill -9 1 "));
        let alone = advice("--nodes=1");
        assert!(
            alone.contains("dmqctl")
                && !alone.contains("kill -9")
                && !alone.contains("controller)"),
            "{alone}"
        );
    }

    #[test]
    fn postgres_view_suggests_a_psql_command() {
        let mut layout = plan_of(&["dmq-metadata", "dev"]);
        layout.database = Some("postgres://localhost/dmq_node_1".to_owned());
        let mut status = StatusView::new(&layout, 0, None);
        status.observe_processes(&running());
        status.observe_nodes(vec![Some(view(1, NodeState::Leader, 1))]);
        let expected = "    psql 'postgres://localhost/dmq_node_1' -c 'TABLE topics'".to_owned();
        assert!(status.suggestions().contains(&expected));
        assert!(status.suggestions()[1].contains("Install dmqctl"));
    }

    #[test]
    fn kafka_commands_are_suggested_once_all_brokers_are_ready() {
        let mut status = StatusView::new(&plan_of(&["dmq-metadata", "dev", "--kafka"]), 0, None);
        status.observe_processes(&running());
        status.observe_nodes(vec![Some(view(1, NodeState::Leader, 1))]);
        let mut states = vec![
            BrokerState::Ready,
            BrokerState::Ready,
            BrokerState::Starting,
        ];
        status.observe_brokers(states.clone());
        assert_eq!(status.suggestions(), ["  The Kafka brokers are starting."]);
        states[2] = BrokerState::Ready;
        status.observe_brokers(states.clone());
        let consume = "    ./data/dev-kafka/kafka-console-consumer.sh --bootstrap-server \
                       localhost:19092 --topic orders --from-beginning";
        assert_eq!(status.suggestions()[4], consume);
        status.take_notes();
        states[1] = BrokerState::Exited("killed (kill -9)".to_owned());
        status.observe_brokers(states);
        let notes = status.take_notes();
        assert!(
            notes.len() == 1 && notes[0].contains("kafka-broker-1.log"),
            "{notes:?}"
        );
        assert_eq!(
            status.lines()[6],
            "  Kafka brokers: 0 on 19092 ready, 1 on 19093 DOWN, 2 on 19094 ready"
        );
        assert_eq!(status.suggestions()[4], consume);
    }

    #[test]
    fn killed_node_is_reported_with_a_restart_hint() {
        let mut status = status();
        status.observe_processes(&running());
        status.take_notes();
        let mut processes = running();
        processes[2] = Process::Exited {
            how: "killed (kill -9)".into(),
        };
        status.observe_processes(&processes);
        let notes = status.take_notes();
        assert!(
            notes[0].contains("node 3 killed (kill -9); type r 3 to restart it"),
            "{notes:?}"
        );
        assert!(status.lines()[5].contains("killed"), "{:?}", status.lines());
    }

    #[test]
    fn commands_are_not_suggested_without_a_controller() {
        let mut status = status();
        status.observe_processes(&running());
        status.observe_nodes(vec![None, Some(view(2, NodeState::Candidate, 4)), None]);
        assert_eq!(status.controller(), None);
        assert!(!status.lines().iter().any(|line| line.contains("dmqctl")));
    }
}
