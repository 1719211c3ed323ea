//! The `kafka check-certificates` command, which tests Kafka's keystores against the listener's own
//! verifier and key loader, and converts the controller's to PEM.

mod hosts;
mod source;
mod verdicts;

use std::fs::DirBuilder;
use std::io;
use std::path::{Path, PathBuf};

use dmq_files::text;
use dmq_kafka::principal_mapper::PrincipalMapper;
use dmq_runtime::exit::{Exit, Failure};
use dmq_runtime::net::tls::kafka::{ClientVerifier, explain};
use dmq_runtime::net::tls::keystore::KeyEntry;
use pem::{EncodeConfig, LineEnding, Pem};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use self::source::Source;
use self::verdicts::Verdict;
use super::write_file;
use crate::cli::commands::print;
use crate::cli::path;

const PASSWORD_VARIABLE: &str = "KEYSTORE_PASSWORD";

#[derive(Clone, Debug, clap::Args)]
pub struct CheckArgs {
    /// Properties files or keystores (JKS, PKCS#12 or PEM) of the brokers, and of the tools that
    /// connect to the controllers
    #[arg(value_name = "CLIENT", value_parser = path())]
    pub clients: Vec<PathBuf>,
    /// Properties file or keystore of one controller
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub controller: PathBuf,
    /// The controller's truststore; overrides its properties
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub truststore: Option<PathBuf>,
    /// Further passwords to try, one per line. `KEYSTORE_PASSWORD` in the environment adds one
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub password_file: Option<PathBuf>,
    /// The controller's key, if its keystore has several
    #[arg(long)]
    pub alias: Option<String>,
    /// A name or address at which brokers will reach the node; may be repeated. Defaults to the
    /// controller's advertised host
    #[arg(long = "host", value_name = "HOST")]
    pub hosts: Vec<String>,
    /// Overrides the controller's `ssl.principal.mapping.rules`
    #[arg(long, value_name = "RULES")]
    pub principal_mapping_rules: Option<PrincipalMapper>,
    /// If there is no problem, write kafka.pem, kafka.key and kafka-ca.pem for the node to this
    /// directory
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub write_pem: Option<PathBuf>,
}

/// Prints verdicts, and counts the problems among them.
#[derive(Default)]
struct Report {
    problems: usize,
}

impl Report {
    fn add(&mut self, file: &Path, verdict: Verdict) -> Result<(), Failure> {
        let (label, text) = match verdict {
            Verdict::Fine(text) => ("ok", text),
            Verdict::Warning(text) => ("warning", text),
            Verdict::Problem(text) => {
                self.problems += 1;
                ("problem", text)
            }
        };
        let text = text.replace(char::is_control, "?");
        match print(format_args!("{label}: {}: {text}", file.display())) {
            // The exit code must reflect every check, even if the reader has gone.
            Err(failure) if failure.exit == Exit::Done => Ok(()),
            result => result,
        }
    }
}

pub(super) fn check(args: &CheckArgs) -> Result<(), Failure> {
    let passwords = passwords(args)?;
    let open = |file: &Path| Source::open(file, &passwords);
    let unusable = |reason: String| unusable(&args.controller, &reason);
    let controller = open(&args.controller).map_err(unusable)?;
    if let Some(protocol) = controller.protocol().filter(|it| !it.ends_with("SSL")) {
        let reason = format!("the controller listener uses {protocol}, so it has no certificates");
        return Err(Failure::new(Exit::Usage, unusable(reason)));
    }
    let trusted = trusted(args, &controller, &passwords)?;
    let verifier = trusted.as_deref().map(|it| ClientVerifier::new(it, true));
    let verifier = verifier.transpose().map_err(|it| unusable(explain(&it)))?;
    let mapper = match &args.principal_mapping_rules {
        Some(mapper) => mapper.clone(),
        None => controller.principal_mapper().map_err(unusable)?,
    };
    let clients: Vec<_> = args.clients.iter().map(|file| open(file)).collect();

    let (mut report, now) = (Report::default(), UnixTime::now());
    let own = controller.key_entry(args.alias.as_deref());
    match &own {
        Ok(entry) => {
            report.add(&args.controller, verdicts::server(entry, now))?;
            let hosts = verdicts::hosts(entry, &args.hosts, &controller, &clients);
            report.add(&args.controller, hosts)?;
        }
        Err(reason) => report.add(&args.controller, Verdict::Problem(reason.clone()))?,
    }
    for (file, client) in args.clients.iter().zip(&clients) {
        let verdicts = match (client, &verifier) {
            (Err(reason), _) => vec![Verdict::Problem(reason.clone())],
            (Ok(client), Some(verifier)) => verdicts::client(client, verifier, &mapper, now),
            (Ok(_), None) => vec![Verdict::Fine(
                "the node will not ask for a certificate".to_owned(),
            )],
        };
        for verdict in verdicts {
            report.add(file, verdict)?;
        }
    }
    match (report.problems, own, &args.write_pem) {
        (0, Ok(entry), Some(directory)) => write_pem(directory, entry, trusted),
        (0, ..) => Ok(()),
        (1, ..) => Err(Failure::failed("found 1 problem")),
        (count, ..) => Err(Failure::failed(format!("found {count} problems"))),
    }
}

fn unusable(file: &Path, reason: &str) -> Failure {
    Failure::failed(format!("{}: {reason}", file.display()))
}

fn passwords(args: &CheckArgs) -> Result<Vec<String>, Failure> {
    let mut passwords: Vec<String> = std::env::var(PASSWORD_VARIABLE).into_iter().collect();
    if let Some(file) = &args.password_file {
        let lines = source::read(file).and_then(|bytes| text::decode(&bytes));
        let lines = lines.map_err(|reason| unusable(file, &reason))?;
        passwords.extend(lines.lines().map(str::to_owned));
    }
    Ok(passwords)
}

/// Returns the certificates that the node will trust, or `None` if it asks clients for none.
fn trusted(
    args: &CheckArgs,
    controller: &Source,
    passwords: &[String],
) -> Result<Option<Vec<CertificateDer<'static>>>, Failure> {
    // With a CA, a certificate alone would log a client in, where KRaft requires SASL.
    if controller.protocol().as_deref() == Some("SASL_SSL") {
        return Ok(None);
    }
    let (file, trusted) = match (&args.truststore, controller.asks_for_certificates()) {
        (Some(file), _) => {
            let source = Source::open(file, passwords);
            (file, source.and_then(|source| source.trusted()))
        }
        (None, Some(true)) => (&args.controller, controller.trusted()),
        (None, None) if !args.clients.is_empty() => {
            let reason = "--truststore is required to check clients, unless --controller is a \
                          properties file";
            return Err(Failure::new(Exit::Usage, reason));
        }
        (None, _) => return Ok(None),
    };
    trusted.map(Some).map_err(|reason| unusable(file, &reason))
}

/// Writes the node's files, and prints the settings that use them.
fn write_pem(
    directory: &Path,
    entry: KeyEntry,
    trusted: Option<Vec<CertificateDer<'static>>>,
) -> Result<(), Failure> {
    let key = entry.key.map_err(Failure::failed)?;
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    let key = vec![Pem::new(label, key.secret_der())];
    let sections = |certificates: Vec<CertificateDer<'_>>| -> Vec<Pem> {
        let section = |der: CertificateDer<'_>| Pem::new("CERTIFICATE", der.to_vec());
        certificates.into_iter().map(section).collect()
    };
    let mut files = vec![
        ("certificate", "kafka.pem", 0o644, sections(entry.chain)),
        ("key", "kafka.key", 0o600, key),
    ];
    files.extend(trusted.map(|trusted| ("ca", "kafka-ca.pem", 0o644, sections(trusted))));
    let failed = |error: io::Error| unusable(directory, &error.to_string());
    let created = DirBuilder::new().recursive(true).create(directory);
    let directory = created.and_then(|()| directory.canonicalize());
    let directory = directory.map_err(failed)?;
    let mut paths = files.iter().map(|(_, name, ..)| directory.join(name));
    if let Some(path) = paths.find(|path| path.symlink_metadata().is_ok()) {
        let reason = "it already exists; remove it, or choose another directory";
        return Err(Failure::new(Exit::Usage, unusable(&path, reason)));
    }
    let mut settings = vec!["wrote the files for these settings:".to_owned()];
    for (setting, name, mode, sections) in files {
        let path = directory.join(name);
        let format = EncodeConfig::new().set_line_ending(LineEnding::LF);
        let text = pem::encode_many_config(&sections, format);
        write_file(&path, mode, text.as_bytes()).map_err(failed)?;
        settings.push(format!("  tls.kafka.{setting}-file: {}", path.display()));
    }
    print(settings.join("\n"))
}
