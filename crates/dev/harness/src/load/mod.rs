//! The load client shared by the process tests, the `dmq-load` binary and the chaos suite.
//!
//! Reading order: `client` (finds the controller, retries, classifies responses), `brokers` (fake
//! brokers), `writer` (write requests), [`Meter`] (statistics). `dmq-load` adds [`Options`],
//! [`run`] and its output format, [`Line`].

pub(crate) mod brokers;
mod client;
mod command;
mod meter;
mod options;
mod report;
mod writer;

pub(crate) use client::{Client, Endpoint, Request};
pub use command::run;
pub(crate) use meter::Event;
pub use meter::{Meter, Window};
pub use options::Options;
pub use report::Line;
pub(crate) use writer::Writer;
