//! Prints the custom resource definition of a kind as YAML, one line for every text, so that a change shows as the line that it is.
//! `cargo xtask crds --write` keeps it in `manifests/crds`.
#![allow(clippy::print_stdout, reason = "printing is its job")]

use dmq_crd::definition::{backup_definition, definition};
use serde_json::Value;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let definition = match std::env::args().nth(1).as_deref() {
        Some("dmqmetadatabackups") => backup_definition(),
        _ => definition(),
    };
    let mut definition = serde_json::to_value(definition)?;
    whole_numbers(&mut definition);
    let options = serde_yaml::ser_options! {
        prefer_block_scalars: false,
    };
    let text = serde_yaml::to_string_with_options(&definition, options);
    print!("{}", text.map_err(|error| error.to_string())?);
    Ok(())
}

/// Limits are floating point in the schema of schemas: `7.0` is written as people would write it.
fn whole_numbers(value: &mut Value) {
    match value {
        Value::Object(object) => object.values_mut().for_each(whole_numbers),
        Value::Array(items) => items.iter_mut().for_each(whole_numbers),
        Value::Number(number) => {
            let float = number.as_f64().filter(|_| number.is_f64());
            if let Some(whole) = float.and_then(whole) {
                *value = whole.into();
            }
        }
        _ => {}
    }
}

/// The number without a fraction that a float stands for.
fn whole(float: f64) -> Option<i64> {
    (float.fract() == 0.0)
        .then(|| format!("{float:.0}"))?
        .parse()
        .ok()
}
