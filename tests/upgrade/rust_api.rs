//! Programs that use the latest release of `dmq-api` or `dmq-crd` still compile. The sources are
//! compared, because `cargo-semver-checks` misses a changed type of a field or parameter.

mod listing;
mod sources;

use std::fs;
use std::path::Path;

use anyhow::ensure;
use dmq_harness::checkout;
use dmq_harness::release::Release;

use self::listing::{Kind, Listing};
use self::sources::Sources;

/// The deliberate breaks, each of which needs an upgrade step in the changelog.
const ANNOUNCED: [&str; 1] = ["DmqMetadataClusterSpec.insecure"];

#[test]
#[ignore = "needs the Git history: cargo xtask test upgrade"]
fn rust_api_is_compatible_with_the_latest_release() -> anyhow::Result<()> {
    let released = tempfile::tempdir()?;
    let mut found = Vec::new();
    for package in ["crates/api", "crates/crd"] {
        Release::NEWEST.extract(package, released.path())?;
        let list = |root: &Path| list(&root.join(package).join("src"));
        let breaks = breaks(&list(released.path())?, &list(&checkout())?);
        found.extend(breaks.iter().map(|line| format!("{package}: {line}")));
    }
    let changelog = fs::read_to_string(checkout().join("CHANGELOG.md"))?;
    for item in ANNOUNCED {
        ensure!(changelog.contains(item), "the changelog omits `{item}`");
        found.retain(|line| !line.contains(&format!("::{item}` was added")));
    }
    ensure!(
        found.is_empty(),
        "{}\nSee \"The Rust API\" in docs/development/design-rules.md",
        found.join("\n")
    );
    Ok(())
}

fn list(directory: &Path) -> anyhow::Result<Listing> {
    listing::list(&Sources::read(directory)?)
}

fn breaks(released: &Listing, now: &Listing) -> Vec<String> {
    let mut found = Vec::new();
    for (path, before) in released {
        match now.get(path) {
            None => found.push(format!("`{path}` was removed")),
            Some(entry) if entry.signature != before.signature => found.push(format!(
                "`{path}` changed from `{}` to `{}`",
                before.signature, entry.signature
            )),
            Some(_) => {}
        }
    }
    let (kept, added): (Vec<_>, Vec<_>) = now.iter().partition(|it| released.contains_key(it.0));
    for (path, entry) in added {
        match &entry.kind {
            Kind::Required(parent) if released.contains_key(parent) => found.push(format!(
                "`{path}` was added, but `{parent}` is exhaustive; put it in a new type"
            )),
            // A released type may get another path.
            Kind::Exhaustive(_) if kept.iter().all(|(_, other)| other.kind != entry.kind) => {
                found.push(format!("`{path}` is new, so it needs `#[non_exhaustive]`"));
            }
            _ => {}
        }
    }
    found
}

const SAMPLE: &str = "
    use std::io::Result;
    pub use self::hidden::Moved;
    mod hidden { pub struct Moved { pub a: u8 } pub struct Reached { pub b: u8 } }
    pub mod open { pub const LIMIT: u8 = 1; pub type Alias = u8; }
    #[derive(Clone, Debug)] pub struct Plain { pub c: u8, pub reached: hidden::Reached }
    pub struct Private { d: u8 }
    #[non_exhaustive] pub struct Growing { pub e: u8 }
    pub enum Closed { Unit, Tuple(u8), Named { f: u8 } }
    #[non_exhaustive] pub enum Extensible { First }
    pub trait Service { fn call(&self); fn provided(&self) {} }
    impl Plain { pub fn get(&self, key: u16) -> Result<u8> { body() } pub const fn fixed() {} }
    impl Default for Private { fn default() -> Self { body() } }
    impl From<Closed> for String { fn from(_: Closed) -> Self { body() } }
    macro_rules! table { ($($v:ident $t:literal;)*) => { #[derive(Copy)] pub enum Code { $($v),* } } }
    table! { NotFound \"Not found\"; }
";

/// Returns the breaks after replacing one part of [`SAMPLE`].
fn breaks_after(part: &str, replacement: &str) -> anyhow::Result<Vec<String>> {
    ensure!(SAMPLE.contains(part), "the sample lacks `{part}`");
    let directory = tempfile::tempdir()?;
    let list = |text: &str| {
        fs::write(directory.path().join("lib.rs"), text)?;
        list(directory.path())
    };
    let changed = SAMPLE.replacen(part, replacement, 1);
    Ok(breaks(&list(SAMPLE)?, &list(&changed)?))
}

#[test]
#[ignore = "runs with the check that it tests: cargo xtask test upgrade"]
fn rust_api_check_reports_each_kind_of_break() -> anyhow::Result<()> {
    #[rustfmt::skip]
    let cases = [
        ("pub c: u8", "pub c: u8, pub new: u8", "Plain.new` was added"),
        ("pub a: u8", "pub a: u8, pub new: u8", "crate::Moved.new` was added"),
        ("pub b: u8", "pub b: u8, pub new: u8", "Reached.new` was added"),
        ("pub c: u8", "pub c: u8, new: u8", "Plain` changed"),
        ("pub c: u8", "pub c: u16", "Plain.c` changed"),
        ("pub e: u8", "e: u8", "Growing.e` was removed"),
        ("pub struct Plain", "#[non_exhaustive] pub struct Plain", "Plain` changed"),
        ("pub struct Plain", "pub struct Plain<T>", "Plain` changed"),
        ("pub enum Closed", "#[non_exhaustive] pub enum Closed", "Closed` changed"),
        ("Unit,", "Unit, New,", "Closed::New` was added"),
        ("Unit,", "Unit(),", "Closed::Unit` changed"),
        ("Tuple(u8)", "Tuple(u8, u8)", "Tuple.1` was added"),
        ("f: u8", "f: u8, new: u8", "Named.new` was added"),
        ("First", "Renamed", "Extensible::First` was removed"),
        ("fn call(&self);", "fn call(&self); fn new();", "Service::new` was added"),
        ("provided(&self) {}", "provided(&self);", "provided (default)` was removed"),
        ("key: u16", "key: u16, more: u8", "Plain::get` changed"),
        ("get(&self", "get(&mut self", "Plain::get` changed"),
        ("pub fn get", "pub async fn get", "Plain::get` changed"),
        ("pub fn get", "pub(crate) fn get", "Plain::get` was removed"),
        ("std::io::Result", "anyhow::Result", "Plain::get` changed"),
        ("const fn", "fn", "fixed (const)` was removed"),
        ("Clone, Debug", "Debug", "Plain: Clone` was removed"),
        ("Default for", "Other for", "Private: Default` was removed"),
        ("for String", "for Vec<u8>", "String: From < Closed >` was removed"),
        ("pub use", "use", "crate::Moved` was removed"),
        ("pub mod open", "mod open", "crate::open` was removed"),
        ("LIMIT: u8", "LIMIT: u16", "LIMIT` changed"),
        ("Alias = u8", "Alias = u16", "Alias` changed"),
        ("NotFound", "New \"New\"; NotFound", "table!::New` was added"),
        ("NotFound", "Missing", "table!::NotFound` was removed"),
        ("#[derive(Copy)]", "", "derive Copy pub enum Code` was removed"),
        ("pub mod", "pub struct New { pub a: u8 } pub mod", "New` is new"),
        ("pub mod", "pub struct New(u8); pub mod", "New` is new"),
        ("pub type", "pub enum New { A } pub type", "open::New` is new"),
    ];
    for (part, replacement, expected) in cases {
        let found = breaks_after(part, replacement)?;
        let is_reported = found.iter().any(|line| line.contains(expected));
        assert!(is_reported, "{replacement}: {found:?}");
    }
    Ok(())
}

#[test]
#[ignore = "runs with the check that it tests: cargo xtask test upgrade"]
fn rust_api_check_allows_compatible_changes() -> anyhow::Result<()> {
    #[rustfmt::skip]
    let cases = [
        ("pub e: u8", "pub e: u8, pub new: u8"),
        ("d: u8", "renamed: u16, pub new: u8"),
        ("First", "First, Second(u8)"),
        ("pub mod", "#[non_exhaustive] pub struct New { pub plain: Plain } pub mod"),
        ("pub mod", "pub(crate) struct New; pub fn new() {} pub mod"),
        ("pub mod", "#[cfg(test)] mod tests { pub struct New; } pub mod"),
        ("pub mod", "pub use self::Plain as Also; pub mod"),
        ("hidden::Moved;\n    mod hidden { pub struct Moved { pub a: u8 }",
         "other::Moved; mod other { pub struct Moved { pub a: u8 } } mod hidden {"),
        ("hidden::Reached", "crate::hidden::Reached"),
        ("Result<u8>", "::std::io::Result<u8>"),
        ("key: u16", "mut renamed: u16"),
        ("pub fn get", "/// Documented.\n #[must_use] pub const fn get"),
        ("#[derive(Clone, Debug)]", "impl std::fmt::Debug for Plain {} #[derive(Clone, Copy)]"),
        ("fn call(&self);", "fn call(&self); fn new() {}"),
        ("Not found", "Reworded"),
    ];
    for (part, replacement) in cases {
        assert_eq!(breaks_after(part, replacement)?, [""; 0], "{replacement}");
    }
    Ok(())
}
