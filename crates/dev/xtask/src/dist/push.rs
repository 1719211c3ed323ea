//! Pushes the images and charts of a packaged release to an OCI registry, with the credentials
//! that `skopeo` and Helm are configured with.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Context as _;
use clap::Args;
use dmq_testenv::tools;

use super::{ASSETS, CHARTS, CHECKSUMS, IMAGES, LAYOUTS, VERSION};
use crate::process;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The output of `dist package`.
    release: PathBuf,
    /// The registry and namespace, such as registry.example.org/dmq. Charts go under `charts`.
    #[arg(long)]
    registry: String,
    /// Allow a registry without TLS.
    #[arg(long)]
    plain_http: bool,
}

pub(super) fn push(options: &Options) -> anyhow::Result<()> {
    let (release, registry) = (&options.release, &options.registry);
    let mut verify = Command::new("sha256sum");
    verify.args(["--check", "--strict", CHECKSUMS]);
    verify.current_dir(release.join(ASSETS));
    process::output(verify).with_context(|| {
        format!(
            "{} is not a complete release; run `cargo xtask dist package` again",
            release.display()
        )
    })?;
    let helm = tools::helm()?;
    // Images go first, so that a published chart never refers to a missing image.
    for (name, _) in IMAGES {
        let mut copy = Command::new("skopeo");
        copy.args(["copy", "--all", "--retry-times=3"]);
        copy.args(options.plain_http.then_some("--dest-tls-verify=false"));
        copy.arg(format!("oci:{name}:{VERSION}"));
        copy.arg(format!("docker://{registry}/{name}:{VERSION}"));
        copy.current_dir(release.join(LAYOUTS));
        process::run(copy)?;
    }
    for chart in CHARTS {
        let mut push = Command::new(&helm);
        push.arg("push").arg(format!("{chart}-{VERSION}.tgz"));
        // The operator's chart has the same name and tag as its image.
        push.arg(format!("oci://{registry}/charts"));
        push.args(options.plain_http.then_some("--plain-http"));
        push.current_dir(release.join(ASSETS));
        process::run(push)?;
    }
    Ok(())
}
