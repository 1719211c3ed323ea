//! Runs `kafka import` on hand-made directories. The `kafka` suite imports those of real
//! controllers.

mod properties;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::local::server_binary;
use rustix::fs::{FlockOperation, fcntl_lock};

const PARTITION: &str = "__cluster_metadata-0";
const SEGMENT: &str = "00000000000000000000.log";
const FEATURE: &[u8] = b"\x01\x0c\x00\x11metadata.version\x00\x19\x00";
const NO_OP: &[u8] = b"\x01\x14\x00\x00";
const MINIMUM: &str = "--min-insync-replicas=2";

fn crc32c(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ (0x82f6_3b78 * (crc & 1));
    let add = |crc: u32, byte: &u8| (0..8).fold(crc ^ u32::from(*byte), shift);
    !bytes.iter().fold(!0, add)
}

/// Encodes a batch with one short record. A key makes it a control batch.
fn batch(offset: u64, epoch: u32, key: &[u8], value: &[u8]) -> anyhow::Result<Vec<u8>> {
    let sized = |bytes: &[u8]| anyhow::Ok([&[u8::try_from(bytes.len() * 2)?][..], bytes].concat());
    let record = [vec![0; 3], sized(key)?, sized(value)?, vec![0]].concat();
    let attributes = vec![0, if key.is_empty() { 0 } else { 0x20 }];
    let checked = [attributes, vec![0; 37], vec![1], sized(&record)?].concat();
    let mut batch = offset.to_be_bytes().to_vec();
    batch.extend(u32::try_from(checked.len() + 9)?.to_be_bytes());
    batch.extend(epoch.to_be_bytes());
    batch.push(2);
    batch.extend(crc32c(&checked).to_be_bytes());
    Ok([batch, checked].concat())
}

/// Creates the directory `c<node>` of a static quorum with the voters 1 to 3. Its log has a leader
/// change, a `metadata.version` and `more`.
fn controller(dir: &Path, node: u32, epoch: u32, more: &[&[u8]]) -> anyhow::Result<()> {
    let root = dir.join(format!("c{node}"));
    let partition = root.join(PARTITION);
    fs::create_dir_all(&partition)?;
    let meta = format!("version=1\ncluster.id=old\nnode.id={node}\n");
    fs::write(root.join("meta.properties"), meta)?;
    let voters = r#"[{"voterId":1},{"voterId":2},{"voterId":3}]"#;
    let state = format!(r#"{{"leaderEpoch":{epoch},"currentVoters":{voters}}}"#);
    fs::write(partition.join("quorum-state"), state)?;
    let mut log = batch(0, epoch, &[0, 0, 0, 2], &[0, 0, 0, 0, 0, 1, 1, 1, 0])?;
    for (offset, value) in (1..).zip([FEATURE].iter().chain(more)) {
        log.extend(batch(offset, epoch, &[], value)?);
    }
    fs::write(partition.join(SEGMENT), log)?;
    let leftover = "00000000000000000009-0000000001.checkpoint1.part";
    Ok(fs::write(partition.join(leftover), "unfinished")?)
}

/// Runs the server binary, checks its exit code and that it prints `parts`, and returns its output.
fn expect(dir: &Path, arguments: &str, code: i32, parts: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(server_binary()?)
        .args(arguments.split(' '))
        .current_dir(dir)
        .output()?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let exited = output.status.code().context("killed by a signal")?;
    ensure!(exited == code, "`{arguments}` exited {exited}: {printed}");
    for part in parts {
        ensure!(printed.contains(part), "no `{part}` in: {printed}");
    }
    Ok(printed)
}

#[test]
#[ignore = "needs the server binary: cargo xtask test process"]
fn import_writes_a_private_backup_that_restores_without_a_last_incarnation() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let dir = temporary.path();
    controller(dir, 1, 1, &[NO_OP, NO_OP])?;
    controller(dir, 2, 2, &[NO_OP])?;
    let segment = dir.join("c2").join(PARTITION).join(SEGMENT);
    let before = fs::read(&segment)?;

    let dry_run = format!("kafka import --dry-run {MINIMUM} --output=b c1/{PARTITION}");
    let parts = ["not from a majority", "super.users", "--node-id-base=0"];
    expect(dir, &dry_run, 0, &parts)?;
    ensure!(fs::read_dir(dir)?.count() == 2, "the dry run wrote a file");

    let import = format!("kafka import {MINIMUM} --output=b c1 c2");
    let parts = [
        "node 2, up to offset 3 in epoch 2",
        "dmq-metadata restore",
        "delete this file",
    ];
    let printed = expect(dir, &import, 0, &parts)?;
    let warnings: Vec<&str> = printed.split("warning: ").skip(1).collect();
    ensure!(warnings.len() == 1, "{printed}");
    ensure!(warnings[0].starts_with("without --properties"), "{printed}");
    ensure!(fs::metadata(dir.join("b"))?.permissions().mode() & 0o777 == 0o600);
    ensure!(fs::read_dir(dir)?.count() == 3 && fs::read(&segment)? == before);
    expect(dir, &import, 2, &["already exists"])?;

    let restore = "restore b --node-id=1";
    expect(dir, &format!("{restore} --log-dir=one"), 0, &["restored"])?;
    let on_all = format!("{restore} --log-dir=all --all-nodes");
    expect(dir, &on_all, 0, &["restored"])?;
    for restored in ["one", "all"] {
        let mut files = fs::read_dir(dir.join(restored).join("node-1/snapshots"))?;
        fs::copy(
            files.next().context("no snapshot")??.path(),
            dir.join("new"),
        )?;
        let again = "restore new --node-id=1 --log-dir=again";
        expect(dir, again, 2, &["last incarnation is required"])?;
    }
    Ok(())
}

#[test]
#[ignore = "needs the server binary: cargo xtask test process"]
fn import_of_unusable_input_names_the_cause_and_writes_nothing() -> anyhow::Result<()> {
    let temporary = tempfile::tempdir()?;
    let dir = temporary.path();
    let fails = |sources: &str, parts: &[&str]| -> anyhow::Result<()> {
        expect(dir, &format!("kafka import --output=b {sources}"), 3, parts)?;
        ensure!(!dir.join("b").exists());
        Ok(())
    };
    controller(dir, 1, 1, &[b"\x01\x63\x00\x00"])?;
    fails("c1", &["unknown record type 99", "--min-insync-replicas"])?;
    fails("c1 c1/", &["second directory of node 1"])?;
    fails("missing", &["missing: No such file"])?;
    fails("c1/meta.properties", &["not a directory"])?;
    let inside = "kafka import --output=c1/b c1";
    expect(dir, inside, 2, &["must be outside"])?;
    let inside = "kafka export --controllers=1@127.0.0.1:9093 --output=c1/b c1";
    expect(dir, inside, 2, &["must be outside"])?;

    controller(dir, 2, 1, &[])?;
    let lock = fs::File::create(dir.join("c2/.lock"))?;
    fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive)?;
    fails("c1 c2", &["c2: the controller is still running"])?;
    drop(lock);

    let segment = dir.join("c2").join(PARTITION).join(SEGMENT);
    let mut log = fs::read(&segment)?;
    fs::write(&segment, &log[..log.len() - 1])?;
    fails("c2", &[SEGMENT, "at byte 81", "stop it gracefully"])?;
    log[70] ^= 1;
    fs::write(&segment, &log)?;
    fails("c1 c2", &[SEGMENT, "at byte 0: CRC-32C checksum mismatch"])?;

    let meta = dir.join("c2/meta.properties");
    fs::write(&meta, "version=1\ncluster.id=other\nnode.id=2")?;
    fails("c1 c2", &["belongs to cluster other"])?;
    fs::remove_dir_all(dir.join("c2").join(PARTITION))?;
    fails("c2", &["there is no metadata log"])?;
    fs::write(&meta, "version=0\nbroker.id=2")?;
    fails("c2", &["meta.properties", "uses ZooKeeper"])?;
    fs::remove_file(&meta)?;
    fails("c2", &["there is no meta.properties"])?;
    fs::create_dir(dir.join("c2/version-2"))?;
    fails("c2", &["ZooKeeper server"])
}
