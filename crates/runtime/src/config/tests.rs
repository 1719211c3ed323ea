//! Keeps the manual in sync with the code: the key table is generated from the settings, and the
//! example file must load.

use std::fmt::Write as _;

use dmq_settings::table::SETTINGS;

use super::{Sources, load};

const PAGE: &str = "../../docs/reference/configuration.md";

#[test]
fn table_of_keys_is_up_to_date() {
    dmq_golden::check_section("docs/reference/configuration.md", "keys", &keys());
}

#[test]
fn three_machine_example_is_a_valid_configuration() {
    let text = std::fs::read_to_string(PAGE).unwrap();
    let (_, rest) = text.split_once("```yaml\n").unwrap();
    let (example, _) = rest.split_once("```").unwrap();
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("quorum.yaml");
    std::fs::write(&file, example).unwrap();
    for node in ["1", "2", "3"] {
        let config = load(&Sources {
            file: Some(file.clone()),
            flags: vec![("dmq.kraft.node-id".to_owned(), node.to_owned())],
            ..Sources::default()
        });
        assert_eq!(config.unwrap().node_id.0.to_string(), node);
    }
}

fn keys() -> String {
    let mut table = "| Key | Range | Default | Description |\n|---|---|---|---|\n".to_owned();
    for key in SETTINGS {
        // Markdown would treat a placeholder such as `<id>` as an HTML tag.
        let help = key.help.replace('|', "\\|").replace('<', "\\<");
        let default = match key.default {
            "" => String::new(),
            default => format!("`{default}`"),
        };
        let (path, range) = (key.path, key.range());
        writeln!(table, "| `{path}` | {range} | {default} | {help} |").unwrap();
    }
    table
}
