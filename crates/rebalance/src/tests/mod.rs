//! A test cluster that can apply a plan.

mod assessment;
mod cases;
mod directories;
mod disks;
mod examples;
mod jobs;
mod kafka;
mod leaders;
mod properties;
mod sizes;

use crate::{Broker, Cluster, Goal, Partition, Plan, PlanError};

const MB: u64 = 1_000_000;

#[derive(Clone, Debug)]
struct Model {
    brokers: Vec<Broker>,
    rows: Vec<Row>,
    names_topics: bool,
}

#[derive(Clone, Debug)]
struct Row {
    topic: u32,
    replicas: Vec<u32>,
    isr: Vec<u32>,
    failed: Vec<u32>,
    leader: Option<u32>,
    min_insync: u32,
    bytes: Option<u64>,
    is_selected: bool,
}

impl Model {
    /// Creates an online broker for each letter, which names its rack. A dash means no rack.
    fn new(racks: &str) -> Self {
        let broker = |(id, rack): (u32, char)| Broker {
            id,
            rack: (rack != '-').then(|| rack.to_string()),
            is_online: true,
            is_cordoned: false,
            is_demoted: false,
            headroom: None,
        };
        Self {
            brokers: (0..).zip(racks.chars()).map(broker).collect(),
            rows: Vec::new(),
            names_topics: false,
        }
    }

    /// Adds healthy partitions to a topic.
    fn with(mut self, topic: u32, count: usize, replicas: &[u32]) -> Self {
        let row = Row {
            topic,
            replicas: replicas.to_vec(),
            isr: replicas.to_vec(),
            failed: Vec::new(),
            leader: replicas.first().copied(),
            min_insync: 1,
            bytes: None,
            is_selected: true,
        };
        self.rows.extend(std::iter::repeat_n(row, count));
        self
    }

    /// Adds a partition of each size, in megabytes.
    fn with_sizes(mut self, topic: u32, sizes: &[u64], replicas: &[u32]) -> Self {
        self = self.with(topic, sizes.len(), replicas);
        for (row, size) in self.rows.iter_mut().rev().zip(sizes.iter().rev()) {
            row.bytes = Some(size * MB);
        }
        self
    }

    /// Selects one topic by name.
    fn naming(mut self, topic: u32) -> Self {
        for row in &mut self.rows {
            row.is_selected = row.topic == topic;
        }
        self.names_topics = true;
        self
    }

    /// Gives each partition its own topic, so that there is no topic to spread.
    fn without_topics(mut self) -> Self {
        for (topic, row) in (0..).zip(&mut self.rows) {
            row.topic = topic;
        }
        self
    }

    /// Counts a topic's replicas and preferred leaders on each broker.
    fn spread(&self, topic: u32) -> (Vec<usize>, Vec<usize>) {
        let rows = || self.rows.iter().filter(|row| row.topic == topic);
        let count = |broker: &Broker| {
            let holds = rows().filter(|row| row.replicas.contains(&broker.id));
            let leads = rows().filter(|row| row.replicas[0] == broker.id);
            (holds.count(), leads.count())
        };
        self.brokers.iter().map(count).unzip()
    }

    fn is_open(&self, id: u32) -> bool {
        (self.broker(id)).is_some_and(|broker| broker.is_online && !broker.is_cordoned)
    }

    fn broker(&self, id: u32) -> Option<&Broker> {
        self.brokers.iter().find(|broker| broker.id == id)
    }

    fn is_online(&self, id: u32) -> bool {
        self.broker(id).is_some_and(|broker| broker.is_online)
    }

    fn plan(&self, goal: &Goal) -> Result<Plan, PlanError> {
        let mut cluster = Cluster::new(self.brokers.clone());
        if self.names_topics {
            cluster.name_selected_topics();
        }
        for row in &self.rows {
            cluster.push(Partition {
                topic: row.topic,
                replicas: &row.replicas,
                isr: &row.isr,
                failed: &row.failed,
                leader: row.leader,
                min_insync: row.min_insync,
                bytes: row.bytes,
                is_selected: row.is_selected,
            });
        }
        crate::plan(&cluster, goal)
    }

    fn apply(&self, plan: &Plan) -> Self {
        let mut after = self.clone();
        for step in &plan.moves {
            let row = &mut after.rows[step.partition];
            let bytes = i64::try_from(row.bytes.unwrap_or(0)).unwrap();
            for broker in &mut after.brokers {
                let holds = |replicas: &[u32]| i64::from(replicas.contains(&broker.id));
                let freed = (holds(&row.replicas) - holds(&step.replicas)) * bytes;
                broker.headroom = broker.headroom.map(|room| room + freed);
            }
            row.replicas.clone_from(&step.replicas);
            row.failed.retain(|id| step.replicas.contains(id));
            row.isr.clone_from(&step.replicas);
            row.leader = step.replicas.first().copied();
        }
        after
    }

    /// Counts the replicas that a plan copies.
    fn copies(&self, plan: &Plan) -> usize {
        let added = plan.moves.iter().flat_map(|step| {
            let old = &self.rows[step.partition].replicas;
            step.replicas.iter().filter(|id| !old.contains(id))
        });
        added.count()
    }
}
