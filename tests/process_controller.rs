//! The controller's work on real nodes: played brokers, the stream of changes, generated requests, balancing and `dmqctl`.
//!
//! `DMQ_TEST_SEED` gives other brokers' fates and other requests.

mod controller;
