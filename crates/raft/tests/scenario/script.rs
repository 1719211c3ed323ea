//! Reads scenario files, in which each block of commands is followed by `----` and its expected
//! output.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use super::command;
use super::world::World;

/// Returns the file's text with each expected output replaced by the actual output.
pub(crate) fn replay(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap();
    let mut world = World::default();
    let mut out = String::new();
    let mut lines = text.lines().enumerate().peekable();
    while let Some((number, line)) = lines.next() {
        writeln!(out, "{line}").unwrap();
        if line == "----" {
            while lines.next_if(|(_, line)| !line.is_empty()).is_some() {}
            let printed = std::mem::take(&mut world.out);
            out.push_str(if printed.is_empty() {
                "nothing\n"
            } else {
                &printed
            });
        } else if !line.is_empty() && !line.starts_with('#') {
            let location = format!("{}:{}: {line}", file.display(), number + 1);
            command::run(&mut world, line, &location);
        }
    }
    assert!(
        world.out.is_empty(),
        "{}: the last block is missing its `----` separator",
        file.display()
    );
    out
}
