//! Takes a request body of bounded size in bounded time.

use std::time::Duration;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use dmq_api::status::Code;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT};
use http::{HeaderMap, HeaderValue};
use http_body_util::BodyExt;

use crate::rest::error::ApiError;

/// Largest body, in bytes.
pub(super) const BODY_BYTES_MAX: usize = 1024 * 1024;
/// Most bytes of a refused body that are read and dropped: a client that still sends would not see the
/// answer if the connection were closed at once.
const DRAIN_BYTES_MAX: usize = 16 * 1024 * 1024;
/// How long a body may take.
const DEADLINES: Deadlines = Deadlines {
    part: Duration::from_secs(10),
    whole: Duration::from_mins(2),
};
/// A refused body is drained for this long.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// A slow line may need minutes for a large body, a dead one is noticed soon.
#[derive(Clone, Copy)]
struct Deadlines {
    /// For the next part to arrive.
    part: Duration,
    /// For the whole body.
    whole: Duration,
}

/// Reads a whole body, which must be sent without an encoding.
pub(in crate::rest) async fn read(headers: &HeaderMap, body: Body) -> Result<Bytes, ApiError> {
    let whole = take(headers, body).await?;
    match headers.get(CONTENT_ENCODING) {
        Some(encoding) if !whole.is_empty() && !is_identity(encoding) => Err(encoded(encoding)),
        _ => Ok(whole),
    }
}

fn is_identity(encoding: &HeaderValue) -> bool {
    encoding.is_empty() || encoding.as_bytes().eq_ignore_ascii_case(b"identity")
}

fn encoded(encoding: &HeaderValue) -> ApiError {
    let value = String::from_utf8_lossy(encoding.as_bytes());
    let rule = "the body must be sent without an encoding";
    ApiError::of_field(Code::UnsupportedMediaType, "Content-Encoding", &value, rule)
        .with_header("accept-encoding", HeaderValue::from_static("identity"))
}

async fn take(headers: &HeaderMap, mut body: Body) -> Result<Bytes, ApiError> {
    if announced_length(headers).is_some_and(|length| length > BODY_BYTES_MAX as u64) {
        if !headers.contains_key(EXPECT) {
            drain(&mut body).await;
        }
        return Err(too_large());
    }
    collect_within(DEADLINES, &mut body).await
}

async fn collect_within(deadlines: Deadlines, body: &mut Body) -> Result<Bytes, ApiError> {
    tokio::time::timeout(deadlines.whole, collect(deadlines.part, body))
        .await
        .unwrap_or_else(|_| {
            let seconds = deadlines.whole.as_secs();
            Err(late(format!(
                "the whole body did not arrive within {seconds} s"
            )))
        })
}

fn late(detail: String) -> ApiError {
    ApiError::new(Code::RequestTimeout, detail)
}

/// Refuses a body that is not announced as JSON.
pub(super) fn require_json(headers: &HeaderMap) -> Result<(), ApiError> {
    let given = headers
        .get(CONTENT_TYPE)
        .map_or("", |value| value.to_str().unwrap_or("?"));
    let media_type = given.split(';').next().unwrap_or_default().trim();
    if media_type.eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let rule = "the body must be application/json";
    Err(ApiError::of_field(
        Code::UnsupportedMediaType,
        "Content-Type",
        given,
        rule,
    ))
}

fn announced_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Most bodies are one frame, which is taken without a copy.
async fn collect(patience: Duration, body: &mut Body) -> Result<Bytes, ApiError> {
    let Some(first) = next(patience, body).await? else {
        return Ok(Bytes::new());
    };
    let Some(second) = next(patience, body).await? else {
        return within_limit(first, body).await;
    };
    let mut whole = BytesMut::from(first);
    whole.extend_from_slice(&second);
    while whole.len() <= BODY_BYTES_MAX {
        match next(patience, body).await? {
            Some(data) => whole.extend_from_slice(&data),
            None => return within_limit(whole.freeze(), body).await,
        }
    }
    within_limit(whole.freeze(), body).await
}

async fn within_limit(whole: Bytes, body: &mut Body) -> Result<Bytes, ApiError> {
    if whole.len() <= BODY_BYTES_MAX {
        return Ok(whole);
    }
    drain(body).await;
    Err(too_large())
}

async fn next(patience: Duration, body: &mut Body) -> Result<Option<Bytes>, ApiError> {
    loop {
        let frame = tokio::time::timeout(patience, body.frame()).await;
        let frame = frame.map_err(|_| {
            let seconds = patience.as_secs();
            late(format!("no part of the body arrived for {seconds} s"))
        })?;
        match frame {
            None => return Ok(None),
            Some(Err(error)) => {
                let detail = format!("the body broke off: {error}");
                return Err(ApiError::new(Code::MalformedRequest, detail));
            }
            Some(Ok(frame)) => {
                if let Ok(data) = frame.into_data() {
                    return Ok(Some(data));
                }
            }
        }
    }
}

async fn drain(body: &mut Body) {
    let dropping = async {
        let mut dropped = 0;
        while let Some(Ok(frame)) = body.frame().await {
            dropped += frame.data_ref().map_or(0, Bytes::len);
            if dropped > DRAIN_BYTES_MAX {
                break;
            }
        }
    };
    // The answer is the same whether the body or the time ended.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, dropping).await;
}

fn too_large() -> ApiError {
    let detail = format!("the body is larger than {BODY_BYTES_MAX} bytes");
    ApiError::new(Code::BodyTooLarge, detail)
}

#[cfg(test)]
mod tests {
    use futures::stream::{self, StreamExt};
    use tokio::time::sleep;

    use super::*;

    #[tokio::test]
    async fn a_slow_body_is_waited_for_and_a_dead_one_is_not() {
        let deadlines = Deadlines {
            part: Duration::from_millis(250),
            whole: Duration::from_mins(10),
        };
        let parts = stream::iter(0..40).then(|_| async {
            sleep(Duration::from_millis(10)).await;
            Ok::<_, std::io::Error>(Bytes::from_static(b"part"))
        });
        let mut slow = Body::from_stream(parts.boxed());
        let whole = collect_within(deadlines, &mut slow).await.unwrap();
        assert_eq!(whole.len(), 160, "longer than one part may take");

        let silence = stream::pending::<Result<Bytes, std::io::Error>>();
        let mut dead = Body::from_stream(silence);
        let refusal = collect_within(deadlines, &mut dead).await.unwrap_err();
        assert_eq!(refusal.code(), "REQUEST_TIMEOUT");
    }

    #[tokio::test]
    async fn a_body_that_trickles_is_not_waited_for_without_end() {
        let deadlines = Deadlines {
            part: Duration::from_mins(10),
            whole: Duration::from_millis(50),
        };
        let drops = stream::repeat(()).then(|()| async {
            sleep(Duration::from_millis(10)).await;
            Ok::<_, std::io::Error>(Bytes::from_static(b"."))
        });
        let mut body = Body::from_stream(drops.boxed());
        let refusal = collect_within(deadlines, &mut body).await.unwrap_err();
        assert_eq!(refusal.code(), "REQUEST_TIMEOUT");
    }
}
