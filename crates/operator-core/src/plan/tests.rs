//! Tests of `plan`: short scenarios, plus random and exhaustive walks through a model of Kubernetes
//! and the quorum.

mod bootstrap;
mod crashes;
mod endpoints;
mod events;
mod exhaustive;
mod forwarding;
mod hibernating;
mod machines;
mod model;
mod operations;
mod pinned;
mod quiescence;
mod recovering;
mod recreating;
mod refusals;
mod replacing;
mod restoring;
mod rolls;
mod scaling;
mod scene;
mod securing;
mod table_of_operations;
mod trouble;
mod undisturbed;
mod upgrades;
mod volumes;
mod walk;
mod words;
