//! Extracts code blocks from the documentation, so that tests can execute them.

use anyhow::Context as _;

use crate::checkout;

/// A fenced code block.
#[derive(Debug)]
pub struct CodeBlock {
    /// The line number of the opening fence.
    pub line: usize,
    pub language: String,
    /// Whatever follows the language on the opening fence.
    pub tag: String,
    /// The contents, without the indentation of an enclosing list item.
    pub text: String,
}

/// Returns all code blocks of a page, in order.
pub fn code_blocks(page: &str) -> anyhow::Result<Vec<CodeBlock>> {
    let text = std::fs::read_to_string(checkout().join(page));
    let text = text.with_context(|| format!("cannot read {page}"))?;
    let mut lines = text.lines().enumerate();
    let mut blocks = Vec::new();
    while let Some((position, line)) = lines.next() {
        let fence = line.split_once("```");
        let Some((indent, info)) = fence.filter(|(indent, _)| indent.trim().is_empty()) else {
            continue;
        };
        let (language, tag) = info.split_once(' ').unwrap_or((info, ""));
        let body: Vec<&str> = lines
            .by_ref()
            .map(|(_, line)| line.strip_prefix(indent).unwrap_or(line))
            .take_while(|line| line.trim() != "```")
            .collect();
        blocks.push(CodeBlock {
            line: position + 1,
            language: language.to_owned(),
            tag: tag.to_owned(),
            text: body.join("\n"),
        });
    }
    Ok(blocks)
}

/// Returns the `(tag, text)` of each code block that has a tag after its language, such as ` ```sh
/// tour `, in page order.
pub fn page_blocks(page: &str) -> anyhow::Result<Vec<(String, String)>> {
    let blocks = code_blocks(page)?.into_iter();
    let tagged = blocks.filter(|block| !block.tag.is_empty());
    Ok(tagged.map(|block| (block.tag, block.text)).collect())
}
