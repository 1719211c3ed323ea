//! Builders for simple commands.

use dmq_metadata::{
    BrokerId, Command, Envelope, Host, LogTime, Principal, RegisterBroker, RequestId, WallTime,
};
use dmq_replica::Heartbeat;

/// Wraps a command as an anonymous client would.
pub fn envelope(command: Command) -> Envelope {
    Envelope {
        request_id: RequestId::default(),
        principal: Principal::anonymous(),
        idempotency: None,
        log_time: LogTime::default(),
        wall_clock: WallTime(0),
        seed: 1,
        is_admin: false,
        state_budget: None,
        command,
    }
}

pub fn heartbeat(broker: u32) -> Heartbeat {
    Heartbeat {
        broker_id: BrokerId(broker),
        epoch: None,
        metadata_index: None,
        want_fence: false,
        want_shut_down: false,
        awaits_replica: false,
    }
}

pub fn register(broker: u32, host: &str) -> Command {
    Command::RegisterBroker(RegisterBroker {
        broker_id: BrokerId(broker),
        cluster_id: None,
        incarnation: None,
        host: Host::parse(host).unwrap(),
        port: 9_000,
        rack: None,
        listeners: Vec::new(),
        features: None,
        previous_epoch: None,
        live_from_epoch: None,
        kafka: None,
    })
}
