//! What the tests of DMQ Metadata need of a machine: programs, container images, and a Kubernetes. All of it works as root on a
//! plain Debian without Docker and without a registry, and what a machine has already is not made again.
//!
//! - [`image`] builds the container images of this checkout as archives. Each image of ours is one static program. The
//!   PostgreSQL image is made of Debian's packages (`postgres.sh`), with the user, paths and main variables of the official one.
//! - [`cluster`] starts a Kubernetes of up to three nodes, with those images loaded. Its programs are built with Go from
//!   published modules, once. Every node and the control plane has network and mount namespaces of its own;
//!   `cluster.sh` says what is set up in them and what runs there. Everything of a cluster lies in one folder, and every process
//!   of it has that folder in its environment: so `down` finds all of it, also after a crash. Where Docker is at hand, `kind`
//!   makes the same cluster.
//! - [`release`] builds the servers of earlier releases, and [`s3`] a server for backups.
//! - [`apt`], [`process`] and [`workspace`] are what these two and the commands of `cargo xtask` share.
#![allow(
    clippy::print_stderr,
    reason = "its users are command line tools, which speak through their standard streams"
)]

pub mod apt;
pub mod cluster;
mod conda;
mod go;
pub mod image;
pub mod process;
pub mod progress;
pub mod release;
pub mod s3;
mod sha256;
pub mod workspace;
