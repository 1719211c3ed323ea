//! Builders for simple commands.

pub use dmq_metadata::fixtures::envelope;
use dmq_metadata::fixtures::registration;
use dmq_metadata::{BrokerId, Command, Host, RegisterBroker};
use dmq_replica::Heartbeat;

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
        incarnation: None,
        host: Host::parse(host).unwrap(),
        ..registration(broker)
    })
}
