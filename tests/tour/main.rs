//! The commands in the README and the manual.

mod dev;
mod guides;
mod readme;
