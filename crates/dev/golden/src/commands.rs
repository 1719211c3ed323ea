//! Renders the commands and flags of a binary as Markdown.

use std::fmt::Write as _;

use clap::{Arg, Command};

const PAGE: &str = "docs/reference/flags.md";

/// Checks a binary's section of the manual. `is_listed` gets the name of each top-level command, and
/// the long name of each flag.
#[track_caller]
pub fn check_commands(binary: &Command, is_listed: impl Fn(&str) -> bool) {
    let name = binary.get_bin_name().unwrap_or(binary.get_name());
    let mut text = String::new();
    add_flags(&mut text, binary, &is_listed);
    for command in binary.get_subcommands() {
        if is_listed(command.get_name()) {
            add_command(&mut text, name, command, &is_listed);
        }
    }
    crate::check_section(PAGE, binary.get_name(), &text);
}

fn add_command(
    text: &mut String,
    parent: &str,
    command: &Command,
    is_listed: &dyn Fn(&str) -> bool,
) {
    if command.is_hide_set() {
        return;
    }
    let name = format!("{parent} {}", command.get_name());
    if !command.has_subcommands() || command.get_arguments().next().is_some() {
        let about = command.get_about().map(ToString::to_string);
        let about = escape(&about.unwrap_or_default());
        let _ = write!(text, "\n### {name}\n\n{}.\n", about.trim_end_matches('.'));
        add_flags(text, command, is_listed);
    }
    for child in command.get_subcommands() {
        add_command(text, &name, child, is_listed);
    }
}

fn add_flags(text: &mut String, command: &Command, is_listed: &dyn Fn(&str) -> bool) {
    let is_shown = |flag: &&Arg| !flag.is_hide_set() && flag.get_long().is_none_or(is_listed);
    let mut flags = command.get_arguments().filter(is_shown).peekable();
    if flags.peek().is_some() {
        text.push_str("\n| Argument | Description |\n|---|---|\n");
    }
    for flag in flags {
        let _ = writeln!(text, "| `{}` | {} |", usage(flag), description(flag));
    }
}

fn usage(flag: &Arg) -> String {
    let mut words = Vec::new();
    words.extend(flag.get_short().map(|short| format!("-{short},")));
    words.extend(flag.get_long().map(|long| format!("--{long}")));
    if flag.get_action().takes_values() {
        let name = flag.get_value_names().and_then(<[_]>::first);
        words.push(name.map_or_else(
            || flag.get_id().as_str().to_uppercase(),
            ToString::to_string,
        ));
    }
    words.join(" ").trim_end_matches(',').replace('|', "\\|")
}

fn description(flag: &Arg) -> String {
    let help = flag.get_help().map(ToString::to_string);
    let mut sentences = Vec::from_iter(help.as_deref().map(escape));
    let mut add = |label: &str, values: Vec<String>| {
        if !values.is_empty() {
            sentences.push(format!("{label} `{}`", values.join("`, `")));
        }
    };
    if flag.get_action().takes_values() {
        let values = flag.get_possible_values().into_iter();
        let values = values.filter(|value| !value.is_hide_set());
        add(
            "One of",
            values.map(|value| value.get_name().to_owned()).collect(),
        );
        let defaults = flag.get_default_values().iter();
        let defaults = defaults.filter(|value| !value.is_empty());
        add(
            "Default:",
            defaults.map(|value| value.display().to_string()).collect(),
        );
    }
    let variable = flag.get_env().map(|name| name.display().to_string());
    add("Environment:", Vec::from_iter(variable));
    sentences.join(". ").replace('|', "\\|")
}

/// Joins the lines of a help text, and keeps Markdown from interpreting it outside its code spans.
fn escape(help: &str) -> String {
    let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut is_code = false;
    let mut escaped = String::new();
    for character in help.chars() {
        is_code ^= character == '`';
        if !is_code && "<*[\\".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_has_its_values_default_and_variable() {
        let flag = Arg::new("output").short('o').long("output").env("OUT");
        let flag = flag.help("Not <b> or `<c>`").value_parser(["a", "b"]);
        let flag = flag.default_value("a");
        assert_eq!(usage(&flag), "-o, --output OUTPUT");
        assert_eq!(
            description(&flag),
            "Not \\<b> or `<c>`. One of `a`, `b`. Default: `a`. Environment: `OUT`"
        );
    }
}
