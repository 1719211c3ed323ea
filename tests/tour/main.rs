//! The commands in the README and the manual.

mod demo;
mod dev;
mod guides;
mod readme;
