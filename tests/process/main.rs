//! Real nodes that are killed, paused, partitioned and restarted.

mod backup;
mod catch_up;
mod certificates;
mod controller;
mod failover;
mod holds;
mod import;
mod java;
mod jobs;
mod kafka_logins;
mod listeners;
mod load;
mod longest_log;
mod membership;
mod minority;
mod open_ports;
mod pause;
mod postgres;
mod postgres_warnings;
mod quarantine;
mod recover;
mod release;
mod restart;
mod secure;
mod start;
mod web_pages;
