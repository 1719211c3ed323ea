//! The working directory, and the changes that a run is going to make to it.
//!
//! A *source* file is created once and then belongs to the user. A *generated* file is derived from
//! the sources. Its digest is recorded, so that a later run can tell the user's edits from its own
//! output. While files are being replaced, both the old and the new digest are on record, so that
//! the next run can finish one that was killed.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, Permissions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context as _, bail, ensure};
use dmq_api::rest::security::fingerprint;
use serde::{Deserialize, Serialize};
use tempfile::{NamedTempFile, TempPath};

const DIGESTS: &str = ".generated.json";

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Digest {
    length: usize,
    sha256: String,
}

impl Digest {
    fn of(content: &[u8]) -> Self {
        Self {
            length: content.len(),
            sha256: fingerprint(content),
        }
    }

    /// Returns what was appended to the generated content, or `None` after any other edit.
    fn appended<'a>(&self, file: &'a [u8]) -> Option<&'a [u8]> {
        let (start, rest) = file.split_at_checked(self.length)?;
        (Self::of(start) == *self).then_some(rest)
    }
}

/// One atomic change to the directory.
enum Step {
    Create(PathBuf, TempPath),
    Replace(PathBuf, TempPath),
    Remove(PathBuf),
}

impl Step {
    fn apply(self) -> anyhow::Result<()> {
        match self {
            // Another run may have created a CA since this one looked.
            Self::Create(path, part) => part.persist_noclobber(path)?,
            Self::Replace(path, part) => part.persist(path)?,
            Self::Remove(path) => {
                fs::remove_file(&path)?;
                // This fails, as it should, while the directory has other files.
                let _ = path.parent().map(fs::remove_dir);
            }
        }
        Ok(())
    }
}

pub(super) struct Workspace {
    dir: PathBuf,
    earlier: BTreeMap<String, Digest>,
    generated: BTreeMap<String, Digest>,
    created: BTreeMap<String, Vec<u8>>,
    replaced: BTreeMap<String, Vec<u8>>,
    pub(super) warnings: Vec<String>,
}

impl Workspace {
    pub(super) fn open(dir: &Path) -> anyhow::Result<Self> {
        let mut workspace = Self {
            dir: dir.canonicalize().or_else(|_| absolute(dir))?,
            earlier: BTreeMap::new(),
            generated: BTreeMap::new(),
            created: BTreeMap::new(),
            replaced: BTreeMap::new(),
            warnings: Vec::new(),
        };
        let file = workspace.read(DIGESTS)?.unwrap_or_else(|| "{}".into());
        let recorded: BTreeMap<String, Vec<Digest>> =
            serde_json::from_slice(&file).context(DIGESTS)?;
        for (name, digests) in recorded {
            let file = workspace.read(&name)?.unwrap_or_default();
            // If both match, one version of the file begins with the other.
            let matching = digests.iter().filter(|it| it.appended(&file).is_some());
            if let Some(digest) = matching.max_by_key(|it| it.length).or(digests.first()) {
                workspace.earlier.insert(name, digest.clone());
            }
        }
        Ok(workspace)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Returns a file as it will be after the run, or `None` if it does not exist.
    pub(super) fn read(&self, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
        if let Some(content) = self.created.get(name).or(self.replaced.get(name)) {
            return Ok(Some(content.clone()));
        }
        let path = self.path(name);
        match fs::read(&path) {
            Ok(content) => Ok(Some(content)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    /// Returns a source file, which is created with `initial` if it has never existed.
    pub(super) fn source(&mut self, name: &str, initial: &str) -> anyhow::Result<Vec<u8>> {
        if let Some(file) = self.read(name)? {
            return Ok(file);
        }
        let on_host = format!("/{name}");
        ensure!(
            !self.had_generated(|file| file.ends_with(&on_host)),
            "{name} is missing, and the hosts depend on what it contained; restore it, if need be \
             from a host's directory"
        );
        self.create(name, initial.into());
        Ok(initial.into())
    }

    /// Creates a file that does not exist.
    pub(super) fn create(&mut self, name: &str, content: Vec<u8>) {
        self.created.insert(name.to_owned(), content);
    }

    /// Overwrites a file. The caller must have kept the user's edits.
    pub(super) fn replace(&mut self, name: &str, content: Vec<u8>) {
        self.replaced.insert(name.to_owned(), content);
    }

    /// Brings a generated file up to date, and keeps the lines that the user has appended. Any other
    /// edit is kept until the file has to change, and is an error then.
    pub(super) fn generate(
        &mut self,
        name: &str,
        content: impl Into<Vec<u8>>,
    ) -> anyhow::Result<()> {
        let content = content.into();
        let (digest, earlier) = (Digest::of(&content), self.earlier.get(name));
        match self.read(name)? {
            None => self.replace(name, content),
            Some(file) if earlier == Some(&digest) || file == content => {}
            Some(file) => {
                let Some(own) = earlier.and_then(|earlier| earlier.appended(&file)) else {
                    bail!(
                        "{} must be generated again, but you have edited it; move it aside, run \
                         the command again, and repeat the edit if you still need it",
                        self.path(name).display()
                    );
                };
                self.replace(name, [&content, own].concat());
            }
        }
        self.generated.insert(name.to_owned(), digest);
        Ok(())
    }

    /// Leaves a generated file as it is.
    pub(super) fn keep(&mut self, name: &str, content: &[u8]) {
        let earlier = self.earlier.get(name).cloned();
        let digest = earlier.unwrap_or_else(|| Digest::of(content));
        self.generated.insert(name.to_owned(), digest);
    }

    /// Whether this run has generated or kept the file.
    pub(super) fn has_generated(&self, name: &str) -> bool {
        self.generated.contains_key(name)
    }

    /// Whether an earlier run has generated the file.
    pub(super) fn had_generated(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.earlier.keys().any(|name| is_wanted(name))
    }

    /// Writes the changes, and returns the names of the files that have changed.
    pub(super) fn commit(self) -> anyhow::Result<Vec<String>> {
        let obsolete = self.obsolete()?;
        let written = self.created.keys().chain(self.replaced.keys());
        let mut changed: Vec<String> = written.chain(&obsolete).cloned().collect();
        changed.sort();
        self.steps(&obsolete)
            .and_then(|steps| steps.into_iter().try_for_each(Step::apply))
            .with_context(|| format!("cannot write to {}", self.dir.display()))?;
        Ok(changed)
    }

    fn obsolete(&self) -> anyhow::Result<Vec<String>> {
        let mut obsolete = Vec::new();
        for (name, digest) in &self.earlier {
            let is_unedited = self
                .read(name)?
                .is_some_and(|file| Digest::of(&file) == *digest);
            if is_unedited && !self.has_generated(name) {
                obsolete.push(name.clone());
            }
        }
        Ok(obsolete)
    }

    /// Stages every file before any is renamed, so that a full disk changes nothing.
    fn steps(&self, obsolete: &[String]) -> anyhow::Result<Vec<Step>> {
        let mut steps = Vec::new();
        for (name, content) in &self.created {
            steps.push(self.stage(name, content, Step::Create)?);
        }
        if self.generated != self.earlier {
            let both = record(self.earlier.iter().chain(&self.generated))?;
            steps.push(self.stage(DIGESTS, &both, Step::Replace)?);
        }
        for (name, content) in &self.replaced {
            steps.push(self.stage(name, content, Step::Replace)?);
        }
        steps.extend(obsolete.iter().map(|name| Step::Remove(self.path(name))));
        let digests = record(self.generated.iter())?;
        if !steps.is_empty() || self.read(DIGESTS)?.as_ref() != Some(&digests) {
            steps.push(self.stage(DIGESTS, &digests, Step::Replace)?);
        }
        Ok(steps)
    }

    fn stage(
        &self,
        name: &str,
        content: &[u8],
        step: fn(PathBuf, TempPath) -> Step,
    ) -> anyhow::Result<Step> {
        let path = self.path(name);
        // Resolve symlinks so that the target is replaced, not the link.
        let path = path.canonicalize().unwrap_or(path);
        let parent = path.parent().unwrap_or(&self.dir);
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(parent)?;
        let mut part = NamedTempFile::new_in(parent)?;
        part.write_all(content)?;
        let mode = if content.starts_with(b"#!") {
            0o700
        } else {
            0o600
        };
        part.as_file()
            .set_permissions(Permissions::from_mode(mode))?;
        part.as_file().sync_all()?;
        Ok(step(path, part.into_temp_path()))
    }
}

/// Renders the digests that each file may have.
fn record<'a>(digests: impl Iterator<Item = (&'a String, &'a Digest)>) -> anyhow::Result<Vec<u8>> {
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for (name, digest) in digests {
        by_name.entry(name).or_default().push(digest);
    }
    Ok(serde_json::to_vec_pretty(&by_name)?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// Each run is killed after some of its steps, except for the last.
        #[test]
        fn next_run_finishes_killed_ones(
            runs in prop::collection::vec((prop::array::uniform2(prop::option::of("[ab]{1,2}")), 0..5_usize), 2..6),
        ) {
            let (dir, names) = (tempfile::tempdir().unwrap(), ["host/a", "host/b"]);
            for (index, (contents, survived)) in runs.iter().enumerate() {
                let mut workspace = Workspace::open(dir.path()).unwrap();
                for (name, content) in names.iter().zip(contents) {
                    if let Some(content) = content {
                        workspace.generate(name, content.as_str()).unwrap();
                    }
                }
                let steps = workspace.steps(&workspace.obsolete().unwrap()).unwrap();
                let count = if index + 1 == runs.len() { steps.len() } else { *survived };
                steps.into_iter().take(count).try_for_each(Step::apply).unwrap();
            }
            let files = names.map(|name| fs::read_to_string(dir.path().join(name)).ok());
            prop_assert_eq!(&files, &runs.last().unwrap().0);
        }

        /// Generated text has only letters, and each edit adds a digit at some position.
        #[test]
        fn no_sequence_of_runs_loses_an_edit(
            steps in prop::collection::vec((prop::option::of("[ab]{1,2}"), prop::option::of(0..4_usize)), 1..8),
        ) {
            let dir = tempfile::tempdir().unwrap();
            let (path, mut edits) = (dir.path().join("host/file"), 0);
            for (content, edit) in steps {
                let mut workspace = Workspace::open(dir.path()).unwrap();
                let planned = content.clone().map_or(Ok(()), |text| workspace.generate("host/file", text));
                prop_assert!(planned.is_ok() || edits > 0);
                if planned.is_ok() {
                    workspace.commit().unwrap();
                }
                let file = fs::read_to_string(&path).ok();
                if edits == 0 {
                    prop_assert_eq!(&file, &content);
                }
                prop_assert_eq!(file.as_deref().unwrap_or_default().matches('1').count(), edits);
                if let Some((mut file, position)) = file.zip(edit) {
                    file.insert(position.min(file.len()), '1');
                    fs::write(&path, file).unwrap();
                    edits += 1;
                }
            }
        }
    }
}
