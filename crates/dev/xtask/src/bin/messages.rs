//! Prints the Rust code generated from a `.proto` file, without needing a system `protoc`. The
//! arguments are the file, followed by the paths of the fields to generate as zero-copy `Bytes`.
//!
//! `cargo xtask messages --write` saves the output next to each `.proto` file. The code is checked
//! in because generating it in a build script would make every user compile the generator.
#![allow(clippy::print_stdout, reason = "writes the generated code to stdout")]

use std::path::Path;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let file = arguments
        .next()
        .ok_or("missing argument: path to the .proto file")?;
    let file = Path::new(&file);
    let directory = file.parent().ok_or("the path has no parent directory")?;
    let name = file.file_name().ok_or("the path has no file name")?;
    let descriptors = protox::compile([name], [directory])?;
    let target = tempfile::tempdir()?;
    let settings = tonic_prost_build::configure().out_dir(&target);
    let settings = settings.codec_path("super::codec::BoundedCodec");
    let settings = arguments.fold(settings, tonic_prost_build::Builder::bytes);
    settings.compile_fds(descriptors)?;
    for generated in std::fs::read_dir(&target)? {
        print!("{}", std::fs::read_to_string(generated?.path())?);
    }
    Ok(())
}
