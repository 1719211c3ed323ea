//! Checks the format of the reasons and their coverage in the manual.

use std::collections::BTreeSet;
use std::path::Path;

use dmq_crd::Reason;

const PAGE: &str = "../../docs/reference/conditions-events.md";

#[test]
fn reasons_are_unique_camel_case_words() {
    let mut words = BTreeSet::new();
    for reason in Reason::ALL {
        let word = reason.as_str();
        assert!(word.starts_with(|first: char| first.is_ascii_uppercase()));
        assert!(word.chars().all(|letter| letter.is_ascii_alphanumeric()));
        assert!(word.chars().any(|letter| letter.is_ascii_lowercase()));
        assert!(words.insert(word), "duplicate reason {word}");
        assert_eq!(Reason::from(word), *reason);
    }
    let other = Reason::from("OutOfcpu");
    assert_eq!(other, Reason::Other("OutOfcpu".to_owned()));
    assert_eq!(other.to_string(), "OutOfcpu");
}

#[test]
fn manual_documents_every_stalled_reason() {
    let page = Path::new(PAGE);
    let text = std::fs::read_to_string(page).unwrap();
    // Search only the first column of each table, because the prose mentions reasons too.
    let rows: String = text
        .lines()
        .filter_map(|line| line.split('|').nth(1))
        .collect();
    let missing = Reason::STALLED
        .iter()
        .map(|reason| format!("`{reason}`"))
        .filter(|reason| !rows.contains(reason.as_str()));
    let missing: Vec<String> = missing.collect();
    assert!(
        missing.is_empty(),
        "{} has no table row for {missing:?}",
        page.display()
    );
}

/// The reason and event tables must list only reasons that exist.
#[test]
fn manual_lists_no_unknown_reasons() {
    let text = std::fs::read_to_string(PAGE).unwrap();
    let (mut is_reasons, mut found) = (false, 0);
    for line in text.lines() {
        let first = line.split('|').nth(1).unwrap_or_default();
        match first.trim() {
            "Reason" | "Event" => is_reasons = true,
            "" => is_reasons = false,
            _ => {}
        }
        for word in first.split('`').skip(1).step_by(2).filter(|_| is_reasons) {
            let reason = Reason::from(word);
            assert!(Reason::ALL.contains(&reason), "unknown reason {word}");
            found += 1;
        }
    }
    assert!(found > Reason::STALLED.len(), "{found}");
}
