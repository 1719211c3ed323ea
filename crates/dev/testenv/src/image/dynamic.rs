//! Packages dynamically linked binaries. Earlier releases are built that way, so their images also
//! need shared libraries.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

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
    for (in_image, on_host) in libraries(&output(ldd)?)? {
        let path = in_image.trim_start_matches('/').to_owned();
        files.push((path, fs::read(on_host)?));
    }
    Ok(files)
}

/// Parses the output of `ldd`, and returns each file's path in the image and on this host.
///
/// The image has no `ld.so.cache`, so the loader searches only its default directories. Every
/// library therefore goes next to the C library, wherever the host keeps it.
fn libraries(ldd: &str) -> anyhow::Result<Vec<(String, &str)>> {
    // A line is `libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f)`, or the loader's path.
    let found = ldd.lines().filter_map(|line| {
        let name = line.split_whitespace().next()?;
        let path = line.split_whitespace().find(|word| word.starts_with('/'))?;
        Some((name, path))
    });
    let directory = found
        .clone()
        .find_map(|(_, path)| path.strip_suffix("/libc.so.6"))
        .context("`ldd` does not list libc.so.6")?;
    let place = |(name, path): (&str, _)| {
        if name.starts_with('/') {
            (name.to_owned(), path)
        } else {
            (format!("{directory}/{name}"), path)
        }
    };
    Ok(found.map(place).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn library_outside_the_default_directories_goes_next_to_libc() {
        let ldd = "linux-vdso.so.1 (0x1)
            libgcc_s.so.1 => /opt/gcc/lib/libgcc_s.so.1 (0x2)
            libc.so.6 => /lib/libc.so.6 (0x3)
            /lib64/ld-linux-x86-64.so.2 (0x4)";
        let expected = [
            ("/lib/libgcc_s.so.1", "/opt/gcc/lib/libgcc_s.so.1"),
            ("/lib/libc.so.6", "/lib/libc.so.6"),
            ("/lib64/ld-linux-x86-64.so.2", "/lib64/ld-linux-x86-64.so.2"),
        ];
        let expected = expected.map(|(in_image, on_host)| (in_image.to_owned(), on_host));
        assert_eq!(libraries(ldd).unwrap(), expected);
    }
}
