//! Runs a member: the threads for the four `replica` components, the queues between them, and the
//! state they publish. The rest of the process uses the member through [`handle::Handle`].

pub mod call;
pub mod change_buffer;
pub mod handle;
pub(crate) mod ids;
pub mod member;
pub mod queue;
pub mod status;
pub mod threads;
