//! Reads the environment variables that control randomised tests.

/// Reads a decimal or `0x`-prefixed integer from an environment variable. Returns `None` if the
/// variable is not set.
pub fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    let parsed = match text.trim().strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.trim().parse(),
    };
    assert!(parsed.is_ok(), "{name} must be an integer, got '{text}'");
    parsed.ok()
}
