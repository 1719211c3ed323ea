//! A running member: the threads of the four parts of `replica`, the queues between them, and what
//! they publish. The rest of the process reaches the member through [`handle::Handle`].

pub mod change_buffer;
pub(crate) mod driver_outputs;
pub mod handle;
pub(crate) mod ids;
pub mod member;
pub mod queue;
pub mod status;
pub mod threads;
