//! Commands for tests. `tests/memory.rs` includes this file, so it must not use this crate.

use dmq_metadata::kafka::Voter;
use dmq_metadata::{
    BrokerId, Command, DirectoryId, Envelope, LogTime, NodeId, Principal, RegisterBroker,
    RequestId, WallTime,
};

pub(crate) fn envelope(command: Command, seed: u64) -> Envelope {
    Envelope {
        request_id: RequestId::default(),
        principal: Principal::anonymous(),
        idempotency: None,
        log_time: LogTime(0),
        wall_clock: WallTime(1_000),
        seed,
        is_admin: true,
        state_budget: None,
        command,
    }
}

pub(crate) fn voter(node: u32, port: u16) -> Voter {
    Voter {
        node: NodeId(node),
        directory: DirectoryId::from_u128(1_000 + u128::from(node)),
        listener: "CONTROLLER".parse().unwrap(),
        host: "n".parse().unwrap(),
        port,
    }
}

/// Returns a registration over REST, which has no Kafka fields.
pub(crate) fn registration(id: u32) -> RegisterBroker {
    RegisterBroker {
        broker_id: BrokerId(id),
        cluster_id: None,
        incarnation: None,
        host: "b".parse().unwrap(),
        port: 9_092,
        rack: None,
        listeners: Vec::new(),
        features: None,
        previous_epoch: None,
        live_from_epoch: None,
        kafka: None,
    }
}
