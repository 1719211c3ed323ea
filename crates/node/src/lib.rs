//! The metadata node server: [`cli`] has the commands, and [`server`] starts `dmq_runtime` with its
//! front ends, which are `dmq_rest` and the listener in `kafka`.

pub mod cli;
mod kafka;
pub mod server;

use std::process::ExitCode;

use dmq_runtime::config::{self, LogConfig, LogFormat, Sources};
use dmq_runtime::exit::{Exit, Failure};

use cli::{Cli, CliCommand, LogCommand, ServeArgs, SnapshotCommand, commands, dev, logging};
use server::{runtimes, shutdown};

/// Runs a command and prints any failure to stderr.
pub fn run(cli: Cli) -> ExitCode {
    match dispatch(cli.command) {
        Ok(()) => Exit::Done.into(),
        Err(failure) if failure.message.is_empty() => failure.exit.into(),
        Err(failure) => {
            let mut out = std::io::stderr().lock();
            drop(std::io::Write::write_fmt(
                &mut out,
                format_args!("dmq-metadata: {failure}\n"),
            ));
            failure.exit.into()
        }
    }
}

fn dispatch(command: CliCommand) -> Result<(), Failure> {
    match command {
        CliCommand::Dev(args) => {
            log_warnings();
            runtimes::run(|_| dev::run(args))
        }
        CliCommand::Serve(args) => serve(args),
        CliCommand::Format(args) => {
            log_warnings();
            runtimes::run(|_| shutdown::unless_stopped_blocking(move || commands::format(&args)))
        }
        CliCommand::Recover(args) => {
            log_warnings();
            runtimes::run(|_| shutdown::unless_stopped_blocking(move || commands::recover(&args)))
        }
        CliCommand::Backup(args) => {
            log_warnings();
            runtimes::run(|_| shutdown::unless_stopped(commands::backup(&args)))
        }
        CliCommand::Restore(args) => {
            log_warnings();
            runtimes::run(|_| shutdown::unless_stopped_blocking(move || commands::restore(&args)))
        }
        CliCommand::Kafka(command) => {
            log_warnings();
            runtimes::run(|_| shutdown::unless_stopped_blocking(move || commands::kafka(&command)))
        }
        CliCommand::Token(args) => commands::token(&args),
        CliCommand::Log(LogCommand::Verify(place)) => commands::verify_log(&place.path),
        CliCommand::Log(LogCommand::Dump(place)) => commands::dump_log(&place.path),
        CliCommand::Snapshot(SnapshotCommand::Dump(place)) => commands::dump_snapshot(&place.path),
        CliCommand::Openapi => commands::print(dmq_rest::openapi_json().trim_end()),
    }
}

/// Enables warning-level logging only, for commands that print their own output.
fn log_warnings() {
    logging::install(&LogConfig {
        format: LogFormat::Human,
        level: "warn".to_owned(),
    });
    logging::warn_ignored_variables(&Sources::of_process(None, Vec::new()));
}

fn serve(args: ServeArgs) -> Result<(), Failure> {
    let sources = Sources::of_process(args.config, args.keys.0);
    let config = config::load(&sources)?;
    logging::install(&config.log);
    logging::warn_ignored_variables(&sources);
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    dmq_runtime::net::limits::raise_open_files();
    config.memory.log();
    let ServeArgs {
        bootstrap,
        stop_when_stdin_closes,
        ..
    } = args;
    let options = server::ServeOptions {
        bootstrap,
        stop_when_stdin_closes,
    };
    runtimes::run(|clients| server::serve(config, sources, options, clients))
}
