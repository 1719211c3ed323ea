//! A stand-in for the Dockerfile's base image, which `--build-arg RUST=host` selects.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::debian::DebianImage;
use super::store::{Archive, Store};
use crate::process::output;

pub(super) fn archive() -> anyhow::Result<Archive> {
    let mut rustc = Command::new("rustc");
    rustc.arg("--print=sysroot");
    let sysroot = output(rustc)?;
    let image = DebianImage {
        reference: "docker.io/library/rust:host-bookworm",
        script: include_str!("rust.sh"),
        arguments: &[Path::new(sysroot.trim_end())],
        files: &[],
        config: |_| json!({"Env": ["PATH=/usr/local/bin:/usr/bin", "HOME=/root"]}),
    };
    image.archive(&Store::open()?)
}
