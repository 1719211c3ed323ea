//! Fuzzes the `identity` and `pin` files of a data directory.

use dmq_log::DataDir;

use super::directory::{self, formatted, root};
use crate::{Target, Verdict};

pub(super) const TARGET: Target = Target {
    name: "identity",
    run,
    seeds,
    memory_base: 1 << 20,
    memory_factor: 64,
};

/// The first byte selects the file and whether to append a valid checksum. The log must either open
/// or be rejected cleanly, and a decoded pin must match the digest in the file.
fn run(input: &[u8]) -> Verdict {
    let Some((selector, rest)) = input.split_first() else {
        return Verdict::refused(&"empty input");
    };
    let name = if selector & 2 == 0 { "identity" } else { "pin" };
    let mut bytes = rest.to_vec();
    if selector & 1 == 0 {
        let crc = crc32c::crc32c(&bytes).to_le_bytes();
        bytes.extend(crc);
    }
    let disk = formatted();
    if name == "pin" {
        let pinned = DataDir::open(&disk, root()).and_then(|dir| dir.pin([7; 32]));
        assert!(pinned.is_ok(), "{pinned:?}");
    }
    disk.kill();
    disk.damage(&root().join(name), |content| content.clone_from(&bytes));
    if name == "identity" {
        return match directory::open(&disk) {
            Ok((_, recovered)) => Verdict::accepted(&recovered.start),
            Err(reason) => Verdict::refused(&reason),
        };
    }
    let pinned = DataDir::open(&disk, root()).and_then(|dir| dir.pinned());
    match pinned {
        Ok(pinned) => {
            let digest = pinned.unwrap_or_else(|| panic!("existing pin file was ignored"));
            assert_eq!(bytes[8..40], digest, "decoded pin differs from the file");
            Verdict::accepted(&"pin")
        }
        Err(error) => Verdict::refused(&error),
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let identity = formatted()
        .contents(&root().join("identity"))
        .unwrap_or_default();
    let without_checksum = &identity[..identity.len() - 4];
    let pin = [b"DMQPIN\0\0".as_slice(), &[9; 32]].concat();
    vec![
        [&[0], without_checksum].concat(),
        [&[1], identity.as_slice()].concat(),
        [&[2], pin.as_slice()].concat(),
    ]
}
