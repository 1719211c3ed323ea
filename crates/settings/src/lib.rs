//! The settings of a node, and the limits by which members are judged: node, Kubernetes resource and operator share them.
//!
//! Reading order: [`table`] has one row for each setting, [`quorum`] the limits, [`log_filter`] the one value with a syntax.

pub mod log_filter;
pub mod quorum;
mod setting;
pub mod table;

pub use self::setting::{Kind, Setting};
