//! The planner's input: brokers and partitions.

use crate::lists::Lists;

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    pub id: u32,
    pub rack: Option<String>,
    /// False if the broker is fenced or shutting down.
    pub is_online: bool,
    pub is_cordoned: bool,
    /// A demoted broker gets new replicas, but becomes a preferred leader only if no other can.
    pub is_demoted: bool,
    /// How many bytes a plan may copy to the broker. If it is negative, the broker does not even
    /// get an empty partition. `None` means no limit.
    pub headroom: Option<i64>,
}

/// The state of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition<'a> {
    /// Any number that identifies the topic.
    pub topic: u32,
    /// Distinct brokers, with the preferred leader first. For a partition that is being reassigned,
    /// pass the target, so that a new plan continues the work.
    pub replicas: &'a [u32],
    pub isr: &'a [u32],
    /// The replicas that are in an offline log directory.
    pub failed: &'a [u32],
    pub leader: Option<u32>,
    pub min_insync: u32,
    /// The size of one replica. An unknown size counts as zero.
    pub bytes: Option<u64>,
    /// An unselected partition counts as load but never moves.
    pub is_selected: bool,
}

/// The brokers and partitions to plan for.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) brokers: Vec<Broker>,
    pub(crate) rows: Vec<Row>,
    pub(crate) replicas: Lists<u32>,
    pub(crate) isrs: Lists<u32>,
    pub(crate) failed: Lists<u32>,
    /// The number of partitions in each topic.
    pub(crate) topic_sizes: Vec<usize>,
    pub(crate) names_topics: bool,
    last_topic: Option<u32>,
}

/// The fixed-size fields of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    /// An index into `topic_sizes`.
    pub(crate) topic: usize,
    pub(crate) leader: Option<u32>,
    pub(crate) min_insync: u32,
    pub(crate) bytes: Option<u64>,
    pub(crate) is_selected: bool,
}

impl Cluster {
    /// Creates a cluster without partitions. The order of `brokers` does not matter.
    pub fn new(brokers: Vec<Broker>) -> Self {
        Self {
            brokers,
            rows: Vec::new(),
            replicas: Lists::new(),
            isrs: Lists::new(),
            failed: Lists::new(),
            topic_sizes: Vec::new(),
            names_topics: false,
            last_topic: None,
        }
    }

    /// Records that the user asked for the selected topics. A rebalance then spreads them whatever
    /// their size, even if that leaves the brokers' totals uneven.
    pub fn name_selected_topics(&mut self) {
        self.names_topics = true;
    }

    /// Adds a partition. Plans refer to partitions by the order of these calls, starting at 0. The
    /// partitions of a topic must be added consecutively.
    pub fn push(&mut self, partition: Partition<'_>) {
        if self.last_topic.replace(partition.topic) != Some(partition.topic) {
            self.topic_sizes.push(0);
        }
        let topic = self.topic_sizes.len() - 1;
        self.topic_sizes[topic] += 1;
        self.rows.push(Row {
            topic,
            leader: partition.leader,
            min_insync: partition.min_insync,
            bytes: partition.bytes,
            is_selected: partition.is_selected,
        });
        self.replicas.push(partition.replicas.iter().copied());
        self.isrs.push(partition.isr.iter().copied());
        self.failed.push(partition.failed.iter().copied());
    }
}
