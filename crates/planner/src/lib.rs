//! What the operator decides, without I/O: pure functions of what was observed and of the defaults of the process.
//!
//! Reading order: [`observed`] (what is known), [`plan`] (the next steps), [`desired`] (the children as they should be), [`report`]
//! (status and Events). [`schedule`] has the times of cron lines.

pub mod desired;
pub mod observed;
pub mod plan;
pub mod report;
pub mod schedule;
pub mod settings;
