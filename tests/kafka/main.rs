//! Apache Kafka's brokers, clients and tools on a real quorum.

mod access;
mod brokers;
mod certificates;
mod clients;
mod cluster;
mod cordons;
mod crashes;
mod defaults;
mod denied;
mod dev;
mod differential;
mod driver;
mod faults;
mod forwarded;
mod limits;
mod migration;
mod moves;
mod principals;
mod properties;
mod quotas;
mod rebuild;
mod restore;
mod secure;
mod sizes;
mod soak;
mod users;
