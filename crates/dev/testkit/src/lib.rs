//! Tools for randomised testing: the simulator and the random walker. Shipped crates may use this
//! crate only as a dev-dependency.

mod environment;
mod shrink;
pub mod sim;
mod stopwatch;
pub mod walker;

// These are dependencies only so that `cargo run` gets the same features as the tests.
use {semver as _, stateright as _};

pub use environment::number;
pub use stopwatch::Stopwatch;
