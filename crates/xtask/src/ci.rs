//! `ci`: everything that must hold before a change lands.

use std::time::Instant;

use crate::suite::{self, Options};

/// Runs what `cargo xtask test` runs, then all other suites, also after a failure.
pub(crate) fn ci(options: &Options) -> anyhow::Result<()> {
    let began = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| suite::prepare(options));
        let mut outcomes = suite::run(options)?;
        if options.suites.is_empty() && !options.all {
            let rest = Options {
                rest: true,
                ..options.clone()
            };
            outcomes.extend(suite::run(&rest)?);
        }
        suite::conclude(&outcomes, began)
    })
}

/// Tests of `.ci/reuse-builds`, with a real cargo and a program that prints one word.
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};
    use std::process::{Command, Output};

    use tempfile::TempDir;

    const MANIFEST: &str = "[package]\nname = 'word'\nedition = '2024'\n[workspace]\n";
    const RUN: &str = "cargo run --offline";

    /// Clones that share a build folder.
    struct Clones(TempDir);

    impl Clones {
        fn new() -> Self {
            let folder = TempDir::new().unwrap();
            // A build folder on another disk is a link.
            fs::create_dir(folder.path().join("disk")).unwrap();
            std::os::unix::fs::symlink("disk", folder.path().join("target")).unwrap();
            Self(folder)
        }

        /// A fresh clone in the place of the last one.
        fn add(&self, word: &str) -> PathBuf {
            self.add_in("clone", word)
        }

        fn add_in(&self, folder: &str, word: &str) -> PathBuf {
            let clone = self.0.path().join(folder);
            drop(fs::remove_dir_all(&clone));
            fs::create_dir_all(clone.join("src")).unwrap();
            fs::write(clone.join("Cargo.toml"), MANIFEST).unwrap();
            fs::write(clone.join("src/main.rs"), program(word)).unwrap();
            self.commit(&clone, "cargo generate-lockfile --offline && git init");
            clone
        }

        /// Commits what the line changes.
        fn commit(&self, clone: &Path, line: &str) {
            let git = "git -c user.name=a -c user.email=a@b -c commit.gpgsign=false";
            let line = format!("{line} && git add . && {git} commit -m a");
            assert!(self.shell(clone, &line).status.success());
        }

        fn shell(&self, clone: &Path, line: &str) -> Output {
            let mut shell = Command::new("bash");
            shell
                .args(["-c", line])
                .current_dir(clone)
                .env("CI", "true");
            shell.env("CARGO_TARGET_DIR", self.0.path().join("target"));
            shell.env("SCRIPT", crate::workspace::root().join(".ci/reuse-builds"));
            shell.output().unwrap()
        }

        /// The word that the program prints, and whether cargo compiled it.
        fn run(&self, clone: &Path, line: &str) -> (String, bool) {
            let output = self.shell(clone, &format!("bash \"$SCRIPT\" {line}"));
            let remarks = String::from_utf8(output.stderr).unwrap();
            assert!(output.status.success(), "{remarks}");
            let word = String::from_utf8(output.stdout).unwrap();
            (word, remarks.contains("Compiling"))
        }
    }

    fn program(word: &str) -> String {
        format!("fn main() {{ print!(\"{word}\") }}")
    }

    #[test]
    fn a_fresh_clone_compiles_only_what_changed() {
        let clones = Clones::new();
        assert_eq!(clones.run(&clones.add("a"), RUN), ("a".into(), true));
        assert_eq!(clones.run(&clones.add("a"), RUN), ("a".into(), false));
        assert_eq!(clones.run(&clones.add("b"), RUN), ("b".into(), true));
        assert_eq!(clones.run(&clones.add("a"), RUN), ("a".into(), true));
    }

    #[test]
    fn a_clone_in_another_folder_is_compiled_whatever_its_age() {
        let clones = Clones::new();
        let old = clones.add_in("other", "a");
        clones.run(&clones.add("a"), RUN);
        assert_eq!(clones.run(&old, RUN), ("a".into(), true));
    }

    #[test]
    fn a_build_of_other_sources_is_not_reused() {
        let clones = Clones::new();
        clones.run(&clones.add("a"), RUN);
        assert_eq!(clones.shell(&clones.add("b"), RUN).stdout, b"b");
        assert_eq!(clones.run(&clones.add("a"), RUN).0, "a");
    }

    #[test]
    fn a_build_after_an_edit_during_the_run_is_not_reused() {
        let clones = Clones::new();
        let edit = format!("bash -c 'sed -i s/\\\"a/\\\"b/ src/main.rs && {RUN}'");
        assert_eq!(clones.run(&clones.add("a"), &edit).0, "b");
        assert_eq!(clones.run(&clones.add("a"), RUN).0, "a");
    }

    #[test]
    fn a_link_to_another_old_file_is_a_change() {
        let clones = Clones::new();
        for word in ["a", "b"] {
            let clone = clones.add("a");
            fs::write(clone.join("src/b"), program("b")).unwrap();
            let link = format!("mv src/main.rs src/a && ln -s {word} src/main.rs");
            clones.commit(&clone, &link);
            assert_eq!(clones.run(&clone, RUN).0, word);
        }
    }

    #[test]
    fn a_working_checkout_keeps_its_times() {
        for work in ["touch notes", "unset CI"] {
            let clones = Clones::new();
            clones.run(&clones.add("a"), RUN);
            let clone = clones.add("a");
            let time = || fs::metadata(clone.join("src/main.rs"))?.modified();
            let before = time().unwrap();
            clones.shell(&clone, &format!("{work} && bash \"$SCRIPT\" true"));
            assert_eq!(time().unwrap(), before, "{work}");
        }
    }

    /// The command ends the script, and would print a word long after.
    #[test]
    fn the_end_of_the_script_ends_the_command() {
        let clones = Clones::new();
        let line = "bash \"$SCRIPT\" sh -c 'kill $PPID; for _ in $(seq 600); do sleep 0.1; done; echo alive'";
        assert_eq!(clones.shell(&clones.add("a"), line).stdout, b"");
    }

    #[test]
    fn the_status_of_the_command_is_the_result() {
        let clones = Clones::new();
        let output = clones.shell(&clones.add("a"), "bash \"$SCRIPT\" sh -c 'exit 3'");
        assert_eq!(output.status.code(), Some(3));
    }
}
