//! Prints the Rust code of a `.proto` file. The arguments are the file and the paths of fields whose bytes are shared instead of
//! copied. It needs no system `protoc`.
//!
//! `cargo xtask messages --write` stores the code beside the two files. If the crates generated it when they are built, every
//! user would have to compile the generator too.
#![allow(clippy::print_stdout, reason = "printing is its job")]

use std::path::Path;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next().ok_or("which .proto file?")?;
    let file = Path::new(&file);
    let folder = file.parent().ok_or("a file has a folder")?;
    let name = file.file_name().ok_or("a file has a name")?;
    let descriptors = protox::compile([name], [folder])?;
    let target = tempfile::tempdir()?;
    let settings = tonic_prost_build::configure().out_dir(&target);
    let settings = arguments.fold(settings, tonic_prost_build::Builder::bytes);
    settings.compile_fds(descriptors)?;
    for generated in std::fs::read_dir(&target)? {
        print!("{}", std::fs::read_to_string(generated?.path())?);
    }
    Ok(())
}
