//! What searches for bugs: the simulator, the walkers, and the checkers of what clients saw. Never a normal
//! dependency of a shipped crate.

pub mod checkers;
pub mod dice;
mod environment;
mod shrink;
pub mod sim;
mod stopwatch;
pub mod walker;

pub use environment::{checkout, number};
pub use stopwatch::Stopwatch;
