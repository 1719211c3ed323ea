//! The server of the first release, for tests of upgrades. It is compiled from sources that the tests keep, since a checkout may
//! have no history, and once for all checkouts of a machine.

use std::path::PathBuf;
use std::process::Command;

use crate::process;
use crate::workspace::{SERVER_BINARY, cache, cargo, root};

/// `tests/golden/release-1/sources.sh` makes them.
const SOURCES: &str = "tests/golden/release-1/sources.tar.gz";

/// Builds the server if it is missing, and returns its path.
pub fn first_server() -> anyhow::Result<PathBuf> {
    let folder = cache()?.join("release-1");
    std::fs::create_dir_all(&folder)?;
    // The sources are not unpacked again while another run compiles them.
    let turn = std::fs::File::open(&folder)?;
    turn.lock()?;
    let mut tar = Command::new("tar");
    // The files keep their times, so that `cargo` compiles them only once.
    tar.arg("-xzf").arg(root().join(SOURCES));
    tar.arg("-C").arg(&folder);
    process::run(tar)?;
    let target = folder.join("target");
    // With this feature a test may ask for small log segments.
    let mut build = cargo(&["build", "--locked", "--features=crash-points"]);
    build.current_dir(&folder).env("CARGO_TARGET_DIR", &target);
    process::run(build)?;
    Ok(target.join("debug").join(SERVER_BINARY))
}
