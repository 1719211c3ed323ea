//! The libFuzzer binary that `cargo xtask fuzz` builds and runs. `DMQ_FUZZ_TARGET` selects the
//! target, and `DMQ_FUZZ_SEEDS` is the directory in which libFuzzer expects its seed inputs.
#![no_main]

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{env, fs};

use dmq_fuzz::{TARGETS, Target};

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let name = env::var("DMQ_FUZZ_TARGET").expect("xtask sets DMQ_FUZZ_TARGET");
    let target = TARGETS.into_iter().find(|target| target.name == name);
    target.expect("every directory of the corpus has a target")
});

libfuzzer_sys::fuzz_target!(init: write_seeds(), |input: &[u8]| {
    TARGET.check(input);
});

/// Runs before libFuzzer reads its corpus directories.
fn write_seeds() {
    let directory = env::var_os("DMQ_FUZZ_SEEDS").expect("xtask sets DMQ_FUZZ_SEEDS");
    let directory = PathBuf::from(directory);
    for (number, seed) in (TARGET.seeds)().iter().enumerate() {
        fs::write(directory.join(number.to_string()), seed).expect("xtask creates the directory");
    }
}
