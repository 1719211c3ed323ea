//! A test cluster that can apply a plan.

mod examples;
mod properties;

use crate::{Broker, Cluster, Goal, Partition, Plan, PlanError};

#[derive(Clone, Debug)]
struct Model {
    brokers: Vec<Broker>,
    rows: Vec<Row>,
}

#[derive(Clone, Debug)]
struct Row {
    topic: u32,
    replicas: Vec<u32>,
    isr: Vec<u32>,
    leader: Option<u32>,
    min_insync: u32,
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
        };
        Self {
            brokers: (0..).zip(racks.chars()).map(broker).collect(),
            rows: Vec::new(),
        }
    }

    /// Adds healthy partitions to a topic.
    fn with(mut self, topic: u32, count: usize, replicas: &[u32]) -> Self {
        let row = Row {
            topic,
            replicas: replicas.to_vec(),
            isr: replicas.to_vec(),
            leader: replicas.first().copied(),
            min_insync: 1,
            is_selected: true,
        };
        self.rows.extend(std::iter::repeat_n(row, count));
        self
    }

    fn broker(&self, id: u32) -> Option<&Broker> {
        self.brokers.iter().find(|broker| broker.id == id)
    }

    fn is_online(&self, id: u32) -> bool {
        self.broker(id).is_some_and(|broker| broker.is_online)
    }

    fn plan(&self, goal: &Goal) -> Result<Plan, PlanError> {
        let mut cluster = Cluster::new(self.brokers.clone());
        for row in &self.rows {
            cluster.push(Partition {
                topic: row.topic,
                replicas: &row.replicas,
                isr: &row.isr,
                leader: row.leader,
                min_insync: row.min_insync,
                is_selected: row.is_selected,
            });
        }
        crate::plan(&cluster, goal)
    }

    fn apply(&self, plan: &Plan) -> Self {
        let mut after = self.clone();
        for step in &plan.moves {
            let row = &mut after.rows[step.partition];
            row.replicas.clone_from(&step.replicas);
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
