//! Why the controller fenced a broker.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceReason {
    /// Its connections closed, and its port refused a connection.
    Crashed,
    SessionTimeout,
    ControlledShutdown,
    /// Its heartbeat asked for it.
    Requested,
    /// It is held, and has no replicas.
    Held,
}

impl FenceReason {
    pub const ALL: [Self; 5] = [
        Self::Crashed,
        Self::SessionTimeout,
        Self::ControlledShutdown,
        Self::Requested,
        Self::Held,
    ];

    /// Returns the name in logs, events and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Crashed => "CRASHED",
            Self::SessionTimeout => "SESSION_TIMEOUT",
            Self::ControlledShutdown => "CONTROLLED_SHUTDOWN",
            Self::Requested => "REQUESTED",
            Self::Held => "HELD",
        }
    }
}
