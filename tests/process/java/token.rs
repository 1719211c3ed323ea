//! Signs and verifies JWTs with `openssl`, which shares no code with the nodes.

use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

/// The tests' `jwt.secret`. It is also valid Base64, so a node that wrongly decoded it would get a
/// different key.
pub(crate) const SECRET: &str = "TheBrokersOfThisTestShareTheseFortyBytes";

pub(crate) fn make(secret: &str, algorithm: &str, claims: &Value) -> anyhow::Result<String> {
    let head = encode(json!({"alg": algorithm}).to_string().as_bytes())?;
    let signed = format!("{head}.{}", encode(claims.to_string().as_bytes())?);
    if algorithm == "none" {
        return Ok(format!("{signed}."));
    }
    Ok(format!("{signed}.{}", signature(secret, &signed)?))
}

/// Verifies a token as a broker would, and returns its claims.
pub(crate) fn claims(token: &Value) -> anyhow::Result<Value> {
    let parts = token.as_str().and_then(|token| token.rsplit_once('.'));
    let (signed, given) = parts.context("no token")?;
    ensure!(given == signature(SECRET, signed)?, "invalid signature");
    let (head, claims) = signed.split_once('.').context("no claims")?;
    ensure!(decode(head)?["alg"] == "HS256", "wrong algorithm");
    decode(claims)
}

fn signature(secret: &str, signed: &str) -> anyhow::Result<String> {
    let arguments = ["dgst", "-sha256", "-binary", "-hmac", secret];
    encode(&openssl(&arguments, signed.as_bytes())?)
}

fn encode(bytes: &[u8]) -> anyhow::Result<String> {
    let text = String::from_utf8(openssl(&["base64", "-A"], bytes)?)?;
    Ok(text
        .replace('+', "-")
        .replace('/', "_")
        .replace(['=', '\n'], ""))
}

fn decode(part: &str) -> anyhow::Result<Value> {
    let padding = "=".repeat(part.len().next_multiple_of(4) - part.len());
    let text = part.replace('-', "+").replace('_', "/") + &padding;
    let bytes = openssl(&["base64", "-A", "-d"], text.as_bytes())?;
    Ok(serde_json::from_slice(&bytes)?)
}

fn openssl(arguments: &[&str], input: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut command = Command::new("openssl");
    command
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.spawn()?;
    child.stdin.take().context("no input")?.write_all(input)?;
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(output.stdout)
}
