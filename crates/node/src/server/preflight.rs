//! Startup checks that run before a node changes anything, so that unusable files and invalid
//! quorum sizes fail fast.

use std::path::Path;

use dmq_files::tokens::TokenFile;
use dmq_runtime::accounts::Accounts;
use dmq_runtime::brokers;
use dmq_runtime::config::Config;
use dmq_runtime::exit::{Exit, Failure};

/// Allowed numbers of initial voters. An even number tolerates no more failures than the odd number
/// below it.
const VOTERS: [usize; 4] = [1, 3, 5, 7];

/// Checks the configuration against the files on this machine.
pub(super) fn check(config: &Config, bootstrap: bool) -> Result<(), Failure> {
    check_token_file(config)?;
    check_certificates(config)?;
    // The quorum works without the connection to the brokers, which reads the files each time.
    if let Some(Err(error)) = config.brokers().map(brokers::check_files) {
        tracing::warn!("sizes are unknown until this is fixed: {error}");
    }
    check_database_directory(config)?;
    if bootstrap && is_empty(&config.node_dir()) {
        check_voters(config)?;
    }
    Ok(())
}

/// Warns about features that do not work without `tls.server.ca-file`.
pub(super) fn warn_without_ca_file(config: &Config, accounts: &Accounts) {
    let tls = config.server_tls.as_ref();
    if tls.is_some_and(|tls| tls.files.authorities.is_some()) {
        return;
    }
    let by_certificate = accounts.select(|account| !account.certificates.is_empty());
    if !by_certificate.is_empty() {
        tracing::warn!(
            "`certificates` in `auth.file` has no effect: the REST port accepts client \
             certificates only with `tls.server.mode` and `tls.server.ca-file`"
        );
    }
    if tls.is_some() && config.server.controller_port.is_some() && config.nodes.len() > 1 {
        tracing::warn!(
            "`tls.server.ca-file` is not set, so `server.controller-port` can forward requests \
             only if the controller uses the same certificate as this node, or one issued by a \
             CA in this node's certificate file"
        );
    }
    if tls.is_some() && config.brokers().is_some() && config.nodes.len() > 1 {
        tracing::warn!(
            "`tls.server.ca-file` is not set, so this node can get sizes and plans from the \
             controller only if that uses the same certificate, or one issued by a CA in this \
             node's certificate file"
        );
    }
}

/// Checks the size of the address book, since `--bootstrap` makes every node in it a voter.
pub(super) fn check_voters(config: &Config) -> Result<(), Failure> {
    let rule = "1, 3, 5 or 7 nodes with --bootstrap; omit the flag to join an existing quorum";
    check_voter_count(config, rule)
}

/// Like [`check_voters`], for the first start after `restore --all-nodes`.
pub(super) fn check_restored_voters(config: &Config) -> Result<(), Failure> {
    let rule =
        "1, 3, 5 or 7 nodes after `restore --all-nodes`; add more nodes once the quorum is running";
    check_voter_count(config, rule)
}

fn check_voter_count(config: &Config, rule: &str) -> Result<(), Failure> {
    let count = config.nodes.len();
    if VOTERS.contains(&count) {
        return Ok(());
    }
    let value = format!("{count} nodes");
    Err(invalid_value("dmq.kraft.cluster.nodes", &value, rule))
}

/// Rejects a token file that is unusable at startup, which is a configuration mistake. If it
/// disappears later, the node logs this and accepts no admin token. A file whose tokens are all
/// commented out is usable, so that revoking a token cannot prevent a restart.
fn check_token_file(config: &Config) -> Result<(), Failure> {
    let Some(file) = &config.admin_token_file else {
        return Ok(());
    };
    TokenFile::read(file).map(drop).map_err(|reason| {
        let rule = format!("a readable file with one token per line ({reason})");
        invalid_value("auth.admin-token-file", &file.display().to_string(), &rule)
    })
}

fn check_certificates(config: &Config) -> Result<(), Failure> {
    let ports = [&config.peer_tls, &config.server_tls, &config.management_tls];
    let mut ports = ports.into_iter().flatten().chain(config.kafka_tls());
    ports.try_for_each(|tls| {
        let contents = tls.files.read();
        let material = contents.and_then(|contents| tls.files.material(&contents));
        material
            .map(drop)
            .map_err(|error| Failure::new(Exit::Usage, error))
    })
}

/// Requires the directory of a SQLite file to exist. Creating it would let a typo silently put the
/// database in the wrong place.
fn check_database_directory(config: &Config) -> Result<(), Failure> {
    let path = config
        .store_url
        .strip_prefix("sqlite:")
        .map(|path| path.strip_prefix("//").unwrap_or(path));
    let Some(directory) = path.map(Path::new).filter(|path| path.is_absolute()) else {
        return Ok(());
    };
    match directory.parent() {
        Some(parent) if !parent.is_dir() => {
            let rule = format!(
                "a file in an existing directory, but {} does not exist",
                parent.display()
            );
            Err(invalid_value("store.url", &config.store_url, &rule))
        }
        _ => Ok(()),
    }
}

fn invalid_value(key: &str, value: &str, rule: &str) -> Failure {
    let message = format!("invalid value `{value}` for `{key}`: expected {rule}");
    Failure::new(Exit::Usage, message)
}

fn is_empty(directory: &Path) -> bool {
    match std::fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_none(),
        Err(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use dmq_runtime::config::{Sources, load};

    use super::*;

    /// Builds a configuration with `nodes` nodes, stored in `directory`, with extra flags.
    fn config(directory: &Path, nodes: u32, flags: &[(&str, &str)]) -> Config {
        let nodes: Vec<String> = (1..=nodes)
            .map(|id| format!("{{id: {id}, host: localhost, port: {}}}", 9000 + id))
            .collect();
        let log_dir = directory.display().to_string();
        let nodes = format!("[{}]", nodes.join(", "));
        let fixed = [
            ("dmq.kraft.node-id", "1"),
            ("dmq.kraft.cluster.nodes", &nodes),
            ("dmq.kraft.raft.log-dir", &log_dir),
        ];
        let owned = |pair: &(&str, &str)| (pair.0.to_owned(), pair.1.to_owned());
        load(&Sources {
            flags: fixed.iter().chain(flags).map(owned).collect(),
            ..Sources::default()
        })
        .unwrap()
    }

    fn assert_rejected(result: Result<(), Failure>, components: &[&str]) {
        let failure = result.unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        for part in components {
            assert!(
                failure.message.contains(part),
                "expected `{part}` in: {failure}"
            );
        }
    }

    #[test]
    fn bootstrap_rejects_invalid_quorum_sizes_before_writing() {
        let dir = tempfile::tempdir().unwrap();
        for count in [2, 4, 6, 8] {
            let config = config(dir.path(), count, &[]);
            let value = format!("`{count} nodes`");
            assert_rejected(
                check(&config, true),
                &["dmq.kraft.cluster.nodes", &value, "1, 3, 5 or 7"],
            );
            assert!(check(&config, false).is_ok());
        }
        for count in [1, 3, 5, 7] {
            assert!(check(&config(dir.path(), count, &[]), true).is_ok());
        }
        assert!(is_empty(dir.path()));
    }

    #[test]
    fn quorum_size_is_not_checked_for_an_existing_node() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("node-1").join("log")).unwrap();
        assert!(check(&config(dir.path(), 4, &[]), true).is_ok());
    }

    #[test]
    fn missing_or_empty_token_file_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        let name = file.display().to_string();
        let config = config(dir.path(), 1, &[("auth.admin-token-file", &name)]);
        let key = "`auth.admin-token-file`";
        assert_rejected(check(&config, false), &[key, &name, "one token per line"]);
        std::fs::write(&file, "\n \n").unwrap();
        assert_rejected(check(&config, false), &[key, &name, "contains no token"]);
        std::fs::write(&name, "# revoked\n").unwrap();
        assert!(check(&config, false).is_ok());
        std::fs::write(&file, "secret\n").unwrap();
        assert!(check(&config, false).is_ok());
    }

    #[test]
    fn sqlite_path_in_a_missing_directory_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("sqlite:{}/none/x.db", dir.path().display());
        let missing = config(dir.path(), 1, &[("store.url", &url)]);
        assert_rejected(
            check(&missing, false),
            &["`store.url`", &url, "an existing directory"],
        );
        let url = format!("sqlite:{}/x.db", dir.path().display());
        assert!(check(&config(dir.path(), 1, &[("store.url", &url)]), false).is_ok());
        assert!(check(&config(dir.path(), 1, &[("store.url", "sqlite:")]), false).is_ok());
    }
}
