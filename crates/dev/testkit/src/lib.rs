//! Tools for randomised testing: the simulator and the random walker. Shipped crates may use this
//! crate only as a dev-dependency.

mod environment;
mod shrink;
pub mod sim;
mod stopwatch;
pub mod walker;

pub use environment::number;
pub use stopwatch::Stopwatch;
