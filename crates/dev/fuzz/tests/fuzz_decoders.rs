//! The `fuzz` suite: replays the corpus of every decoder, then tries mutated inputs without
//! coverage feedback. A failing input is shrunk and saved in the corpus.
//!
//! - `DMQ_TEST_SECONDS`: the total time budget, shared by all targets.
//! - `DMQ_TEST_SEED`: the random seed for mutations.
//! - `DMQ_FUZZ_TARGET`: runs only this target.
//! - `DMQ_FUZZ_INPUT`: replays this file instead of the corpus.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "tests may panic, and these print how many inputs they ran"
)]

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{env, fs, panic};

use dmq_fuzz::{TARGETS, Target, Verdict};
use dmq_testkit::{Stopwatch, number};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed, TestError, TestRunner};
use sha2::{Digest as _, Sha256};

const CORPUS: &str = "corpus";
const SECONDS_DEFAULT: u64 = 10;
/// Number of inputs to run between deadline checks.
const BATCH: u32 = 256;

#[test]
fn corpus_and_seeds_pass_every_check() {
    let _guard = serial_guard();
    for target in targets() {
        let seeds = (target.seeds)();
        assert!(!seeds.is_empty(), "{} has no seeds", target.name);
        for seed in &seeds {
            let accepted = target.check(seed).accepted;
            assert!(accepted, "{} rejects its seed {seed:?}", target.name);
        }
        let files =
            env::var_os("DMQ_FUZZ_INPUT").map_or_else(|| corpus(&target), |file| vec![file.into()]);
        for file in &files {
            let input = fs::read(file).unwrap();
            let result = panic::catch_unwind(|| target.check(&input));
            assert!(result.is_ok(), "{}", failure(&target, file));
        }
        let (seeds, files) = (seeds.len(), files.len());
        println!("{}: replayed {seeds} seeds and {files} files", target.name);
    }
}

#[test]
fn mutated_inputs_pass_every_check() {
    let _guard = serial_guard();
    let targets = targets();
    let seconds = number("DMQ_TEST_SECONDS").unwrap_or(SECONDS_DEFAULT);
    let share = Duration::from_secs(seconds) / u32::try_from(targets.len()).unwrap();
    let seed = number("DMQ_TEST_SEED").unwrap_or(1);
    let mut failures = Vec::new();
    for target in targets {
        let mut inputs = (target.seeds)();
        inputs.extend(corpus(&target).iter().map(|file| fs::read(file).unwrap()));
        let stopwatch = Stopwatch::start();
        match fuzz(&target, inputs, seed, |_| stopwatch.has_reached(share)) {
            Ok(Counts { tried, accepted }) => {
                let name = target.name;
                println!("{name}: {tried} inputs, {accepted} accepted, seed {seed}");
                assert!(accepted > 0, "{name} rejected every mutated input");
            }
            Err((reason, input)) => {
                let name = format!("crash-{}", hex::encode(&Sha256::digest(&input)[..8]));
                let file = Path::new(CORPUS).join(target.name).join(name);
                fs::write(&file, input).unwrap();
                failures.push(format!("{reason}\n{}", failure(&target, &file)));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// `cargo xtask fuzz` takes its list of targets from the corpus.
#[test]
fn corpus_has_one_directory_per_target() {
    let _guard = serial_guard();
    let mut directories = files_in(Path::new(CORPUS));
    directories.retain(|path| path.is_dir());
    let expected = TARGETS.map(|target| Path::new(CORPUS).join(target.name));
    assert_eq!(BTreeSet::from_iter(directories), BTreeSet::from(expected));
}

#[test]
fn mutation_finds_a_planted_bug_reproducibly() {
    let _guard = serial_guard();
    let target = planted(|input| {
        assert!(!input.starts_with(b"DMQ\xff"), "the planted bug");
        Verdict::accepted(&())
    });
    let search = || {
        let inputs = vec![b"DMQ\x04body".to_vec()];
        fuzz(&target, inputs, 1, |tried| tried > 100_000).unwrap_err()
    };
    let (reason, input) = search();
    assert!(reason.contains("the planted bug"), "{reason}");
    assert!(input.starts_with(b"DMQ\xff"), "{input:?}");
    assert_eq!(search(), (reason, input));
}

#[test]
fn memory_limit_grows_with_the_input() {
    let _guard = serial_guard();
    let target = planted(|_| Verdict::accepted(&std::hint::black_box(vec![1_u8; 5 << 20]).len()));
    assert!(panic::catch_unwind(|| target.check(&[0; 2])).is_err());
    assert!(target.check(&[0; 6]).accepted);
}

#[derive(Debug)]
struct Counts {
    tried: u64,
    accepted: u64,
}

/// Checks mutations of `inputs` until `is_done` returns true for the number tried so far. On
/// failure, returns the panic message and the shrunk input.
fn fuzz(
    target: &Target,
    inputs: Vec<Vec<u8>>,
    seed: u64,
    is_done: impl Fn(u64) -> bool,
) -> Result<Counts, (String, Vec<u8>)> {
    let strategy = mutations(inputs);
    let (tried, accepted) = (Cell::new(0), Cell::new(0));
    loop {
        let mut runner = TestRunner::new(Config {
            cases: BATCH,
            rng_seed: RngSeed::Fixed(seed.rotate_left(32) ^ tried.get()),
            failure_persistence: None,
            ..Config::default()
        });
        // Silence the panic hook. Shrinking repeats a failure hundreds of times, and the result
        // already includes the message.
        let hook = panic::take_hook();
        panic::set_hook(Box::new(|_| {}));
        let result = runner.run(&strategy, |input| {
            tried.set(tried.get() + 1);
            accepted.set(accepted.get() + u64::from(target.check(&input).accepted));
            Ok(())
        });
        panic::set_hook(hook);
        let (tried, accepted) = (tried.get(), accepted.get());
        match result {
            Ok(()) if is_done(tried) => return Ok(Counts { tried, accepted }),
            Ok(()) => {}
            Err(TestError::Fail(reason, input)) => return Err((reason.to_string(), input)),
            Err(TestError::Abort(reason)) => panic!("proptest aborted: {reason}"),
        }
    }
}

/// Generates one of `inputs` with up to three edits, each replacing a range of bytes.
fn mutations(inputs: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let input = select(inputs);
    let byte = prop_oneof![
        any::<u8>(),
        select(vec![0_u8, 1, 0x7f, 0x80, 0xff]),
        b'0'..=b'9'
    ];
    let fragment = (input.clone(), any::<Index>(), 1..64_usize).prop_map(|(input, at, len)| {
        let rest = &input[at.index(input.len() + 1)..];
        rest[..len.min(rest.len())].to_vec()
    });
    // The number of bytes to remove, and their replacement. Most edits keep the length, so that
    // length prefixes stay valid.
    let edit = prop_oneof![
        8 => byte.clone().prop_map(|byte| (1_usize, vec![byte])),
        3 => (byte.clone(), 2..=8_usize).prop_map(|(byte, len)| (len, vec![byte; len])),
        2 => (0..16_usize, vec(byte, 0..16)),
        2 => (0..64_usize, fragment.clone()),
        1 => (fragment, 1..256_usize).prop_map(|(bytes, times)| (0_usize, bytes.repeat(times))),
        1 => Just((usize::MAX, Vec::new())),
    ];
    (input, vec((any::<Index>(), edit), 1..=3)).prop_map(|(mut input, edits)| {
        for (at, (removed, inserted)) in edits {
            let start = at.index(input.len() + 1);
            input.splice(start..start + removed.min(input.len() - start), inserted);
        }
        input
    })
}

/// Returns all targets, or only the one named by `DMQ_FUZZ_TARGET`.
fn targets() -> Vec<Target> {
    let Ok(wanted) = env::var("DMQ_FUZZ_TARGET") else {
        return TARGETS.into();
    };
    let target = TARGETS.into_iter().find(|target| target.name == wanted);
    vec![target.unwrap_or_else(|| panic!("unknown fuzz target `{wanted}`"))]
}

fn planted(run: fn(&[u8]) -> Verdict) -> Target {
    Target {
        name: "planted",
        run,
        seeds: Vec::new,
        memory_base: 1 << 20,
        memory_factor: 1 << 20,
    }
}

fn corpus(target: &Target) -> Vec<PathBuf> {
    files_in(&Path::new(CORPUS).join(target.name))
}

/// Lists a directory in sorted order, so that a seed produces the same inputs on every machine.
fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

fn failure(target: &Target, file: &Path) -> String {
    let (name, file) = (target.name, std::path::absolute(file).unwrap());
    format!(
        "fuzz target {name} failed; replay it with\n  cargo xtask fuzz --target {name} --input {}",
        file.display()
    )
}

/// Memory is measured for the whole process, so only one test runs at a time.
fn serial_guard() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock().unwrap_or_else(PoisonError::into_inner)
}
