//! The CRDs on a real API server.

mod crd;
mod examples;
