//! Packages dynamically linked binaries. Earlier releases are built that way, so their images also
//! need shared libraries.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::process::output;

/// A file in an image: its path without the leading slash, and its contents.
pub(super) type File = (String, Vec<u8>);

/// Returns the stripped binary under the given name, followed by the shared libraries it loads.
pub(super) fn files(binary: &Path, name: &str) -> anyhow::Result<Vec<File>> {
    let dir = tempfile::tempdir()?;
    let small = dir.path().join(name);
    let mut strip = Command::new("strip");
    strip.arg("-o").arg(&small).arg(binary);
    output(strip)?;
    let mut files = vec![(name.to_owned(), fs::read(small)?)];
    let mut ldd = Command::new("ldd");
    ldd.arg(binary);
    // `libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f)`
    for line in output(ldd)?.lines() {
        let mut words = line.split_whitespace();
        if let Some(path) = words.find_map(|word| word.strip_prefix('/')) {
            files.push((path.to_owned(), fs::read(format!("/{path}"))?));
        }
    }
    Ok(files)
}
