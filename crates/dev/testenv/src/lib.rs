//! Sets up what the DMQ Metadata tests need on the host: binaries, container images and a
//! Kubernetes cluster. Everything works as root on plain Debian, without Docker or a registry, and
//! results are cached between runs.
//!
//! - [`image`] builds this checkout's container images as archives. Our own images contain only
//!   static binaries. The PostgreSQL image is assembled from Debian packages (`postgres.sh`), with
//!   the same user, paths and main environment variables as the official one. An optional
//!   Kafka image is assembled from the host's JDK and Kafka's jars (`image/kafka.sh`). Packages
//!   also provide stand-ins for kind's node image and the Dockerfile's base image.
//! - [`cluster`] starts a Kubernetes cluster of up to three nodes with those images loaded. Its
//!   binaries are installed from conda-forge or built with Go, and then cached. Each node and the
//!   control plane has its own network and mount namespaces, set up by `cluster.sh`. All state
//!   lives in one directory, and every process has that path in its environment, so `down` can
//!   clean up even after a crash. If Docker is available, `kind` can run an equivalent cluster.
//! - [`release`] builds the binaries of earlier releases, and [`s3`] installs the object stores for
//!   backup tests.
//! - [`kafka`] installs Apache Kafka and its own integration tests from Maven Central.
//! - [`tools`] installs Helm, the linters, and a registry for release tests.
//! - [`apt`], [`process`] and [`workspace`] are helpers shared with `cargo xtask`.
#![allow(
    clippy::print_stderr,
    reason = "this crate is only used by command-line tools"
)]

pub mod apt;
pub mod cluster;
mod conda;
mod go;
pub mod image;
pub mod kafka;
pub mod process;
pub mod progress;
pub mod release;
pub mod s3;
mod sha256;
pub mod tools;
pub mod workspace;
