//! The `users` subcommand, for the SCRAM credentials of Kafka's users.

mod password;

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::{Subcommand, ValueEnum, value_parser};
use dmq_api::rest::scram::{
    self, AlterScramRequest, ITERATIONS_DEFAULT, NewScramCredential, ScramCredentialInfo,
    ScramCredentialKey, ScramCredentialList,
};
use ring::rand::{SystemRandom, generate};

use crate::connect::{Connection, Freshness};
use crate::output::{Format, counted, line, print_stderr};
use crate::table::Table;

const PATH: &str = "/kafka/scram-credentials";

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the SCRAM users, with a row for each of their mechanisms.
    #[command(alias = "describe")]
    List,
    /// Create a SCRAM user, or change its password.
    Set(Set),
    /// Delete a SCRAM user. Its ACLs, quotas and open connections remain.
    Delete(Delete),
}

#[derive(clap::Args)]
pub(crate) struct Set {
    /// User name, without the `User:` prefix.
    name: String,
    /// Read the password from this file, instead of a prompt or standard input.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Set only this mechanism [default: those that the user has, or both for a new user].
    #[arg(long, ignore_case = true)]
    mechanism: Option<Mechanism>,
    /// Number of hash iterations [default: the user's current number, or 4096].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(4_096..=16_384))]
    iterations: Option<u32>,
    /// Proceed even if the brokers may be logging in as this user.
    #[arg(long)]
    force: bool,
    /// Validate the change without making it.
    #[arg(long)]
    dry_run: bool,
}

#[derive(clap::Args)]
pub(crate) struct Delete {
    /// User name, without the `User:` prefix.
    name: String,
    /// Delete only the credential for this mechanism.
    #[arg(long, ignore_case = true)]
    mechanism: Option<Mechanism>,
    /// Do not fail if there is nothing to delete.
    #[arg(long)]
    if_exists: bool,
    /// Proceed even if the brokers may be logging in as this user.
    #[arg(long)]
    force: bool,
    /// Validate the change without making it.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mechanism {
    #[value(name = "SCRAM-SHA-256")]
    Sha256,
    #[value(name = "SCRAM-SHA-512")]
    Sha512,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List => list(connection, format).await,
            Self::Set(set) => Box::pin(set.run(connection, format)).await,
            Self::Delete(delete) => delete.run(connection, format).await,
        }
    }
}

async fn list(connection: &Connection, format: Format) -> anyhow::Result<()> {
    let list: ScramCredentialList = connection.read(PATH).await?;
    let mut credentials = list.credentials;
    if format == Format::Name {
        credentials.dedup_by(|a, b| a.user == b.user);
    }
    let rows = credentials.iter().cloned();
    let rows = rows.map(|it| vec![it.user, it.mechanism, it.iterations.to_string()]);
    let table = Table::new("USER MECHANISM ITERATIONS", "", rows);
    format.list(&credentials, &table, "users")
}

/// Returns a user's credentials, unless changing them could stop replication.
async fn changeable(
    connection: &Connection,
    name: &str,
    force: bool,
) -> anyhow::Result<Vec<ScramCredentialInfo>> {
    let list: ScramCredentialList = connection.read_at(PATH, Freshness::Latest).await?;
    let mut current = list.credentials;
    current.retain(|it| it.user == name);
    ensure!(
        force || !current.iter().any(|it| it.may_be_broker),
        "the brokers may be logging in as {name}, and would be locked out when they next connect; \
         switch them to another user first, or add --force if they do not use this one"
    );
    Ok(current)
}

impl Set {
    async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let name = &self.name;
        // This read also rejects a missing admin token before the user types a password.
        let current = changeable(connection, name, self.force).await?;
        if name.starts_with("User:") {
            print_stderr("warning: unlike a principal, a user's name has no User: prefix.");
        }
        if !name.is_ascii() {
            print_stderr("warning: brokers reject the login of a user whose name is not ASCII.");
        }
        let password = password::read(self.password_file.as_deref()).await?;
        let (mut credentials, mut mechanisms) = (Vec::new(), Vec::new());
        for (mechanism, iterations) in self.targets(&current) {
            let (salt, mechanism) = (random_salt()?, mechanism.name());
            let hashed =
                NewScramCredential::from_password(name, mechanism, &password, &salt, iterations);
            credentials.push(hashed.context("--iterations cannot be 0")?);
            mechanisms.push(mechanism);
        }
        let mut request = AlterScramRequest::default();
        request.set = Some(credentials);
        let sent = connection.client.alter_scram(&request, self.dry_run);
        let response = sent.await?.body;
        let is_kept = |it: &&ScramCredentialInfo| !mechanisms.contains(&it.mechanism.as_str());
        if let Some(kept) = current.iter().find(is_kept) {
            print_stderr(&format!(
                "warning: {name} can still log in with its previous password for {}. Omit \
                 --mechanism to change both.",
                kept.mechanism
            ));
        }
        let verb = if self.dry_run { "would be set" } else { "set" };
        let done = format!(
            "user {name}: password {verb} for {}",
            mechanisms.join(" and ")
        );
        format.one(&response, name, || line(&done))
    }

    /// Returns the mechanisms to set, and their iterations. By default, the old password stops
    /// working everywhere, and the user gains no mechanism.
    fn targets(&self, current: &[ScramCredentialInfo]) -> Vec<(Mechanism, u32)> {
        let targets = Mechanism::ALL.into_iter().filter_map(|mechanism| {
            let existing = current.iter().find(|it| it.mechanism == mechanism.name());
            let is_default = existing.is_some() || current.is_empty();
            let iterations = self.iterations.or(existing.map(|it| it.iterations));
            let is_wanted = self.mechanism.map_or(is_default, |it| it == mechanism);
            is_wanted.then(|| (mechanism, iterations.unwrap_or(ITERATIONS_DEFAULT)))
        });
        targets.collect()
    }
}

impl Delete {
    async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let name = &self.name;
        changeable(connection, name, self.force).await?;
        let is_wanted = |it: &Mechanism| self.mechanism.is_none_or(|wanted| wanted == *it);
        let keys = Mechanism::ALL.into_iter().filter(is_wanted).map(|it| {
            let mut key = ScramCredentialKey::default();
            key.user.clone_from(name);
            key.mechanism = it.name().into();
            key
        });
        let mut request = AlterScramRequest::default();
        request.delete = Some(keys.collect());
        let sent = connection.client.alter_scram(&request, self.dry_run);
        let response = sent.await?.body;
        ensure!(
            response.changed > 0 || self.if_exists,
            "user {name} has no {} credential; see `users list`",
            self.mechanism.map_or("SCRAM", Mechanism::name)
        );
        let verb = if self.dry_run {
            "would be deleted"
        } else {
            "deleted"
        };
        let count = counted(response.changed, "credential");
        format.one(&response, name, || {
            line(&format!("user {name}: {count} {verb}"))
        })
    }
}

impl Mechanism {
    const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => scram::SHA_256,
            Self::Sha512 => scram::SHA_512,
        }
    }
}

fn random_salt() -> anyhow::Result<Vec<u8>> {
    let random = generate::<[u8; 16]>(&SystemRandom::new()).ok();
    let random = random.context("failed to generate a salt")?.expose();
    Ok(scram::salt(u128::from_be_bytes(random)))
}

#[cfg(test)]
mod tests {
    #[test]
    fn salts_are_distinct() {
        assert_ne!(super::random_salt().unwrap(), super::random_salt().unwrap());
    }
}
