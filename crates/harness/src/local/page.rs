//! The lines that a page of the manual tells its readers to type.

use anyhow::Context as _;
use dmq_testkit::checkout;

/// The blocks of a page that have a mark behind their language, such as ` ```sh tour `: mark and text, in order.
pub fn page_blocks(page: &str) -> anyhow::Result<Vec<(String, String)>> {
    let text = std::fs::read_to_string(checkout().join(page))?;
    let mut found = Vec::new();
    for part in text.split("\n```").skip(1).step_by(2) {
        let (head, body) = part.split_once('\n').context("a block without an end")?;
        if let Some((_, mark)) = head.split_once(' ') {
            found.push((mark.to_owned(), body.to_owned()));
        }
    }
    Ok(found)
}
