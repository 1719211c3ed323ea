//! A Kafka server process in either role, whose log is checked for metadata faults.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};

use super::faults::Injector;
use super::{CLUSTER_ID, Distribution};
use crate::local::{Process, wait_until};

/// Only the first of these ends the process. After the others, it runs on with wrong metadata.
const FAULTS: [&str; 3] = ["fatal fault", "metadata loading fault", PUBLISHING_FAULT];
const PUBLISHING_FAULT: &str = "metadata publishing fault";

const STARTED: &str = "Kafka Server started";

#[derive(Debug)]
pub(super) struct Server {
    name: String,
    distribution: Distribution,
    pub(super) dir: PathBuf,
    pub(super) cluster_id: String,
    properties: BTreeMap<String, String>,
    process: Option<Process>,
    /// The number of bytes of the log that have been checked.
    checked: u64,
    pub(super) has_started: bool,
    pub(super) tolerates_publishing_faults: bool,
    pub(super) injector: Option<Injector>,
    pub(super) java_options: Vec<String>,
}

impl Server {
    pub(super) fn new(
        name: String,
        distribution: &Distribution,
        dir: PathBuf,
    ) -> anyhow::Result<Self> {
        fs::create_dir_all(&dir)?;
        File::create(dir.join("server.log"))?;
        Ok(Self {
            name,
            distribution: distribution.clone(),
            dir,
            cluster_id: CLUSTER_ID.to_owned(),
            properties: BTreeMap::new(),
            process: None,
            checked: 0,
            has_started: false,
            tolerates_publishing_faults: false,
            injector: None,
            java_options: Vec::new(),
        })
    }

    pub(super) fn set(&mut self, key: &str, value: &str) {
        self.properties.insert(key.to_owned(), value.to_owned());
    }

    pub(super) fn unset(&mut self, key: &str) {
        self.properties.remove(key);
    }

    /// Takes all properties from the `key=value` lines of a file. Escapes are kept as they are.
    pub(super) fn replace_properties(&mut self, text: &str) {
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        self.properties = pairs.collect();
    }

    /// Writes the server's configuration file, and returns its path.
    pub(super) fn write_properties(&self) -> anyhow::Result<PathBuf> {
        let mut text = String::new();
        for (key, value) in &self.properties {
            text.extend([key.as_str(), "=", value.as_str(), "\n"]);
        }
        let path = self.dir.join("server.properties");
        fs::write(&path, text)?;
        Ok(path)
    }

    /// Runs `kafka-storage.sh format` with additional arguments.
    pub(super) async fn format(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let mut command = self.distribution.java();
        command.args(["kafka.tools.StorageTool", "format"]);
        command.args(["-t", &self.cluster_id, "-c"]);
        command.arg(self.write_properties()?).args(arguments);
        let mut tool = Process::start(&mut command, self.dir.join("format.log"))?;
        let status = tool.wait().await?;
        ensure!(
            status.success(),
            "failed to format {}:\n{}",
            self.name,
            tool.output()
        );
        Ok(())
    }

    pub(super) fn start(&mut self) -> anyhow::Result<()> {
        ensure!(self.process.is_none(), "{} is already running", self.name);
        self.check()?;
        let mut command = self.distribution.java();
        command.args(&self.java_options);
        command.arg("kafka.Kafka").arg(self.write_properties()?);
        if let Some(injector) = &self.injector {
            injector.attach(&mut command);
        }
        self.process = Some(Process::start(&mut command, self.log_path())?);
        self.has_started = false;
        self.tolerates_publishing_faults = false;
        Ok(())
    }

    pub(super) async fn wait_until_ready(&mut self) -> anyhow::Result<()> {
        let what = format!("{} has started", self.name);
        let waited = wait_until(&what, async || {
            self.check()?;
            Ok(self.has_started.then_some(()))
        })
        .await;
        waited.with_context(|| self.log_tail())
    }

    /// Fails if the server has logged a metadata fault since the last check, or has exited.
    pub(super) fn check(&mut self) -> anyhow::Result<()> {
        let mut text = self.read_new_lines()?;
        if self.tolerates_publishing_faults {
            text = text.replace(PUBLISHING_FAULT, "");
        }
        self.has_started |= text.contains(STARTED);
        if let Some(fault) = first_fault(&text) {
            bail!("{} logged a metadata fault:\n{fault}", self.name);
        }
        if let Some(process) = &mut self.process
            && let Some(status) = process.exit_status()?
        {
            let (name, log) = (&self.name, self.log_tail());
            bail!("{name} exited unexpectedly ({status})\n{log}");
        }
        Ok(())
    }

    fn read_new_lines(&mut self) -> anyhow::Result<String> {
        let (mut file, mut bytes) = (File::open(self.log_path())?, Vec::new());
        file.seek(SeekFrom::Start(self.checked))?;
        file.read_to_end(&mut bytes)?;
        let last_newline = bytes.iter().rposition(|byte| *byte == b'\n');
        bytes.truncate(last_newline.map_or(0, |at| at + 1));
        self.checked += u64::try_from(bytes.len())?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    pub(super) fn process(&self) -> anyhow::Result<&Process> {
        let process = self.process.as_ref();
        process.with_context(|| format!("{} is not running", self.name))
    }

    /// Takes the process from a healthy server, so that its exit is no longer unexpected.
    pub(super) fn take_process(&mut self) -> anyhow::Result<Process> {
        self.check()?;
        let process = self.process.take();
        process.with_context(|| format!("{} is not running", self.name))
    }

    fn log_path(&self) -> PathBuf {
        self.dir.join("server.log")
    }

    pub(super) fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log_path()).unwrap_or_default()).into_owned()
    }

    /// Returns the end of the log without stack frames, for failure messages.
    pub(super) fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().filter(|line| !line.starts_with('\t')).collect();
        let tail = lines[lines.len().saturating_sub(20)..].iter();
        let tail: Vec<String> = tail.map(|line| format!("{line:.400}")).collect();
        format!("-- {}:\n{}\n", self.name, tail.join("\n"))
    }
}

/// Returns the first fault in `log`, with the start of its stack trace.
pub fn first_fault(log: &str) -> Option<String> {
    let is_fault = |line: &str| FAULTS.iter().any(|fault| line.contains(fault));
    let lines = log.lines().skip_while(|line| !is_fault(line));
    let lines: Vec<&str> = lines.take(20).collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_is_reported_with_its_cause() {
        let fault = "ERROR Encountered metadata publishing fault: Error updating topic\ncause";
        let log = format!("WARN Using the default value\n{fault}\n");
        assert_eq!(first_fault(&log).as_deref(), Some(fault));
        assert_eq!(first_fault("WARN Using the default value\n"), None);
    }
}
