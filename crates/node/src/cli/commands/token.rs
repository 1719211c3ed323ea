//! The `token` command: generates a bearer token and its hash.

use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use dmq_files::accounts::hash;
use dmq_runtime::exit::{Exit, Failure};
use uuid::Uuid;

use super::print;
use crate::cli::TokenArgs;

/// Prints or saves a new token, and prints its hash for `auth.file`. The token cannot be derived
/// from the hash.
pub fn token(args: &TokenArgs) -> Result<(), Failure> {
    // Two v4 UUIDs provide 244 random bits.
    let token = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    match &args.token_file {
        Some(file) => save(file, &token).map_err(|error| cannot_save(file, &error))?,
        None => print(format_args!("token: {token}"))?,
    }
    print(format_args!("hash:  {}", hash(&token)))
}

/// Never overwrites a file, because it may hold the only copy of a token that is in use.
fn save(path: &Path, token: &str) -> io::Result<()> {
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    writeln!(file, "{token}")?;
    file.sync_all()
}

fn cannot_save(file: &Path, error: &io::Error) -> Failure {
    let file = file.display();
    if error.kind() == ErrorKind::AlreadyExists {
        let message = format!("{file} already exists; choose another name or delete it first");
        return Failure::new(Exit::Usage, message);
    }
    Failure::failed(format!("cannot write {file}: {error}"))
}
