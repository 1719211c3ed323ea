//! The container images and the publishing of a release.

mod binaries;
mod dockerfile;
mod postgres;
mod release;
