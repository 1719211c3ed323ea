//! The `backup` command: saves a fresh snapshot of a running node to a file for `restore`.

use std::path::Path;

use dmq_api::certificates::{explain, explain_rejection};
use dmq_api::client::{BackupError, BackupFile, Client, ClientError, TlsFlags, normalize_address};
use dmq_files::tokens::TokenFile;
use dmq_log::FileDisk;
use dmq_replica::Backup;
use dmq_runtime::exit::{Exit, Failure, root_cause};

use super::print;
use crate::cli::{BackupArgs, progress};

/// Downloads a snapshot to a temporary file, verifies it, and only then renames it into place.
pub async fn backup(args: &BackupArgs) -> Result<(), Failure> {
    if args.file == Path::new("-") {
        return Err(usage(
            "this command decodes the backup, so it needs a file; to write to standard output, \
             run `dmqctl backup -`",
        ));
    }
    let (client, url) = client(args)?;
    let not_saved = |error: BackupError| match error {
        BackupError::Exists(_) | BackupError::NotAFile(_) => usage(error),
        _ => Failure::failed(error),
    };
    let file = BackupFile::create(&args.file, args.force).map_err(not_saved)?;
    let line = progress::step("1/3 taking a snapshot");
    let download = client.snapshot_of(&url).await;
    drop(line);
    let download = download.map_err(|error| request_failed(&url, &error))?;
    let total = download.head().map_or(0, |head| head.bytes);
    let line = progress::bytes("2/3 downloading", total);
    let verified = file.fill(download, |bytes| line.inc(bytes)).await;
    drop(line);
    let verified = verified.map_err(not_saved)?;
    let backup = progress::during("3/3 verifying the backup", || {
        Backup::read(&FileDisk, verified.temporary_path())
    })
    .map_err(Failure::failed)?;
    verified.persist().map_err(not_saved)?;
    print_summary(&args.file, &backup)
}

/// Returns a client and the node's URL.
fn client(args: &BackupArgs) -> Result<(Client, String), Failure> {
    let tls = TlsFlags {
        ca_file: args.ca_file.clone(),
        cert_file: args.cert_file.clone(),
        key_file: args.key_file.clone(),
    };
    let url = normalize_address(&args.url, tls.is_set()).map_err(usage)?;
    let mut client = Client::new([&url]).map_err(usage)?;
    if let Some(config) = tls.load(std::slice::from_ref(&url)).map_err(usage)? {
        client = client.with_tls(config).map_err(usage)?;
    }
    if let Some(token) = token(args)? {
        client = client.with_token(&token).map_err(usage)?;
    }
    Ok((client, url))
}

fn token(args: &BackupArgs) -> Result<Option<String>, Failure> {
    let Some(file) = &args.token_file else {
        let token = std::env::var("DMQ_TOKEN").ok();
        return Ok(token.filter(|token| !token.trim().is_empty()));
    };
    TokenFile::read(file)
        .and_then(|file| file.first())
        .map(Some)
        .map_err(|reason| usage(format!("--token-file={}: {reason}", file.display())))
}

fn usage(message: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Usage, message)
}

fn request_failed(url: &str, error: &ClientError) -> Failure {
    let known = explain(error).or_else(|| explain_rejection(error));
    let cause = known.map_or_else(|| root_cause(error), str::to_owned);
    let advice = match error.problem() {
        Some(problem) if problem.status == 401 => {
            "; pass an admin token with --token-file or DMQ_TOKEN"
        }
        None if cause.contains("UnknownIssuer") => "; pass the node's CA with --ca-file",
        _ => "",
    };
    Failure::failed(format!("{url}: {cause}{advice}"))
}

/// Prints a summary of a backup.
pub(super) fn print_summary(file: &Path, backup: &Backup) -> Result<(), Failure> {
    let Backup { info, sha256, .. } = backup;
    let meta = &info.meta;
    print(format_args!(
        "{}: cluster {}, incarnation {}, up to index {} (term {}), feature level {}, state hash \
         {:032x}",
        file.display(),
        meta.cluster_id,
        meta.incarnation,
        meta.last.index,
        meta.last.term,
        meta.feature_level,
        meta.state_hash,
    ))?;
    let count = |name| info.counts.get(name).copied().unwrap_or_default();
    print(format_args!(
        "  topics: {}, partitions: {}, brokers: {}, bytes: {}, SHA-256: {sha256}",
        count("topics"),
        count("partitions"),
        count("brokers"),
        info.file_bytes,
    ))?;
    backup.image().quarantines().try_for_each(|(id, _)| {
        print(format_args!(
            "  broker {id} is quarantined or on probation; after a restore, `dmqctl brokers \
             release {id}` ends that"
        ))
    })
}
