//! Reads `--properties`, and writes the node configuration that it translates to.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use dmq_files::text;
use dmq_import::properties::{Properties, Request, Translation, translate};
use dmq_kafka::migrate::import::Overview;
use dmq_metadata::ClusterId;
use dmq_runtime::config::{self, file_watcher};
use dmq_runtime::exit::{Exit, Failure};

use super::ImportArgs;
use crate::cli::commands::kafka::{PRIVATE_MODE, TEXT_BYTES_MAX, write_file};
use crate::cli::commands::print;
use crate::server::open_ports;

/// Stands for `--node-config` in a report without it.
const USUAL_PATH: &str = "/etc/dmq-metadata/quorum.yaml";
const CONFIG_MODE: u32 = 0o644;

pub(super) fn read(path: &Path) -> Result<Properties, Failure> {
    let bytes = file_watcher::read(path, TEXT_BYTES_MAX).map_err(|error| error.to_string());
    let file = bytes.and_then(|bytes| Properties::parse(&text::properties_bytes(&bytes)?));
    file.map_err(|reason| {
        let message = format!("--properties={}: {reason}", path.display());
        Failure::new(Exit::Usage, message)
    })
}

/// A controller's translated settings.
pub(super) struct Settings {
    pub(super) translation: Translation,
    /// The absolute path of `--node-config`.
    output: Option<PathBuf>,
    /// Why the nodes do not start until the user secures their ports, or accepts that they are open.
    open_ports: Option<String>,
}

impl Settings {
    /// Translates the file, and validates the result as `serve` will.
    pub(super) fn new(
        args: &ImportArgs,
        file: &Properties,
        cluster_id: &ClusterId,
        overview: &Overview,
        voters: &BTreeSet<u32>,
    ) -> Result<Self, Failure> {
        let absolute = |path: &Option<PathBuf>| {
            let path = path.as_deref().map(std::path::absolute);
            path.transpose().map_err(Failure::failed)
        };
        let (output, backup) = (absolute(&args.node_config)?, absolute(&args.output)?);
        let request = Request {
            cluster_id,
            overview,
            voters,
            id_base: args.node_id_base,
            min_insync_replicas: args.min_insync_replicas,
            ignored: &args.ignore_property,
            node_config: output.as_deref().unwrap_or(Path::new(USUAL_PATH)),
        };
        let mut translation = translate(file, &request);
        let yaml = translation.node_config();
        let config = yaml.map(|yaml| config::of_text("translated from --properties", &yaml));
        if let Some(Err(error)) = &config {
            let blocker = format!(
                "a node would not start: {error}; import a copy of the file in which the matching \
                 key is corrected"
            );
            translation.blockers.push(blocker);
        }
        let secrets = translation.secret_files.iter().map(|(path, _)| path);
        for path in output.iter().chain(secrets).filter(|_| output.is_some()) {
            if path.symlink_metadata().is_ok() || backup.as_ref() == Some(path) {
                let path = path.display();
                let message = format!("--node-config: {path} is taken; choose another name");
                return Err(Failure::new(Exit::Usage, message));
            }
        }
        Ok(Self {
            translation,
            output,
            open_ports: config.and_then(|config| open_ports::objection(&config.ok()?)),
        })
    }

    pub(super) fn report(&self) -> String {
        let heading = match self.output {
            Some(_) => "the controller's properties:",
            None => "the controller's properties (--node-config writes the node configuration):",
        };
        let open_ports = self.open_ports.as_ref().map_or_default(|reason| {
            format!(
                "\nto do, before you stop the KRaft controllers: a node does not start with this \
                 configuration, because {reason}"
            )
        });
        format!("{heading}\n{}{open_ports}", self.translation.report())
    }

    /// Each line starts with a line break, so that the list can follow a heading.
    pub(super) fn blockers(&self) -> String {
        let blockers = self.translation.blockers.iter();
        blockers
            .flat_map(|text| ["\n  - ", text.as_str()])
            .collect()
    }

    /// Writes the node configuration and its secrets, if they were asked for.
    pub(super) fn write(&self) -> Result<(), Failure> {
        let (Some(output), Some(yaml)) = (&self.output, self.translation.node_config()) else {
            return Ok(());
        };
        let secrets = self.translation.secret_files.iter();
        let secrets = secrets.map(|(path, text)| (path, PRIVATE_MODE, text));
        for (path, mode, text) in secrets.chain([(output, CONFIG_MODE, &yaml)]) {
            let name = path.display();
            write_file(path, mode, text.as_bytes())
                .map_err(|error| Failure::failed(format!("cannot write {name}: {error}")))?;
        }
        print(format_args!("{}: written", output.display()))
    }
}
