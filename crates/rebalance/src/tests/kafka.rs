//! An image with brokers 1 to 3 and the topic `t`, and a model of those brokers' disks.

use std::time::Duration;

use dmq_ids::Rng;
pub(super) use dmq_metadata::fixtures::brokers as ids;
use dmq_metadata::fixtures::{Cluster, commit, create_topic, isr_proposal, reassign};
use dmq_metadata::{
    BrokerId, Command, CreateTopic, Image, Partition, PartitionId, PartitionKey, TopicId,
    TopicLayout,
};
use uuid::Uuid;

use crate::sizes::{Directory, LogDirs, Report, Snapshot, Space};

const TOPIC: TopicId = TopicId(Uuid::from_u128(100));
pub(super) const CAPACITY: u64 = 900;

pub(super) struct Kafka {
    pub(super) image: Image,
    pub(super) disks: Vec<Disk>,
}

pub(super) struct Disk {
    pub(super) broker: u32,
    pub(super) is_cordoned: bool,
    /// What is not a log.
    pub(super) other_bytes: u64,
    /// Partition numbers and sizes.
    pub(super) logs: Vec<(u32, u64)>,
}

impl Disk {
    pub(super) fn used(&self) -> u64 {
        self.other_bytes + self.logs.iter().map(|it| it.1).sum::<u64>()
    }
}

pub(super) fn key(number: u32) -> PartitionKey {
    (TOPIC, PartitionId(number))
}

impl Kafka {
    /// Each disk has its broker and the sizes of its partitions, which are numbered in this order.
    pub(super) fn new(disks: &[(u32, Vec<u64>)]) -> Self {
        let mut kafka = Self {
            image: Cluster::with_brokers(3).image,
            disks: Vec::new(),
        };
        let mut layout: Vec<Vec<BrokerId>> = Vec::new();
        for (broker, sizes) in disks {
            let numbers = u32::try_from(layout.len()).unwrap()..;
            kafka.disks.push(Disk {
                broker: *broker,
                is_cordoned: false,
                other_bytes: 0,
                logs: numbers.zip(sizes.iter().copied()).collect(),
            });
            layout.extend(sizes.iter().map(|_| ids(&[*broker])));
        }
        let topic = CreateTopic {
            topic_id: TOPIC,
            layout: TopicLayout::Assigned(layout),
            ..create_topic("t", 1, 1)
        };
        commit(&mut kafka.image, Command::CreateTopic(topic));
        kafka
    }

    /// Creates a log as Kafka does, and returns its disk.
    pub(super) fn create(&mut self, broker: u32, log: (u32, u64), rng: &mut Rng) -> usize {
        let disks = self.disks.iter_mut().enumerate();
        let usable = disks.filter(|(_, it)| it.broker == broker && !it.is_cordoned);
        let (at, disk) = usable
            .min_by_key(|(_, it)| (it.logs.len(), rng.next_u64()))
            .unwrap();
        disk.logs.push(log);
        at
    }

    pub(super) fn sizes(&self) -> Snapshot {
        self.sizes_after(&Snapshot::default())
    }

    /// Returns the reports of one second later. A broker without disks has none.
    pub(super) fn sizes_after(&self, previous: &Snapshot) -> Snapshot {
        let now = previous.now + Duration::from_secs(1);
        let report = |id: BrokerId| {
            let mut found = LogDirs::default();
            for (at, disk) in (0_u16..).zip(self.disks.iter().filter(|it| it.broker == id.0)) {
                found
                    .replicas
                    .extend(disk.logs.iter().map(|it| (key(it.0), it.1, at)));
                found.directories.push(Directory {
                    path: format!("/{at}"),
                    is_offline: false,
                    is_cordoned: disk.is_cordoned,
                    space: Some(Space {
                        capacity_bytes: CAPACITY,
                        free_bytes: CAPACITY.saturating_sub(disk.used()),
                    }),
                    logs: disk.logs.len() as u64,
                    log_bytes: disk.used() - disk.other_bytes,
                });
            }
            let mut report = Report::of(found, &self.image, id);
            report.stamp(now, previous.broker(id));
            (id, report)
        };
        let mut sizes: Snapshot = self
            .disks
            .iter()
            .map(|it| report(BrokerId(it.broker)))
            .collect();
        sizes.now = now;
        sizes
    }

    pub(super) fn partition(&self, number: u32) -> &Partition {
        self.image.partition(TOPIC, PartitionId(number)).unwrap()
    }

    pub(super) fn reassign(&mut self, number: u32, target: &[u32]) {
        commit(&mut self.image, reassign("t", number, target));
    }

    pub(super) fn set_isr(&mut self, number: u32, isr: &[u32]) {
        let update = isr_proposal(&self.image, self.partition(number), &ids(isr));
        commit(&mut self.image, Command::UpdatePartition(update));
    }
}
