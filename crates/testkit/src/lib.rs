//! Tools for randomised testing: the simulator, the random walker and the history checkers. Shipped
//! crates may use this crate only as a dev-dependency.

pub mod checkers;
mod environment;
pub mod rng;
mod shrink;
pub mod sim;
mod stopwatch;
pub mod walker;

pub use environment::{checkout, number};
pub use stopwatch::Stopwatch;
