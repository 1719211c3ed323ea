//! Reads request bodies, with limits on size and time.

use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use bytes::{Bytes, BytesMut};
use dmq_api::rest::PREFIX;
use dmq_api::status::Code;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};
use http_body_util::BodyExt;
use tokio::sync::Semaphore;

use crate::error::ApiError;
use crate::state::App;

pub(super) const BODY_BYTES_MAX: usize = 1024 * 1024;
/// A plan lists each partition at most once. This fits a move with the longest topic name.
const PLAN_BYTES_PER_PARTITION: usize = 400;
/// Maximum number of bytes drained from a rejected body. If the connection were closed immediately,
/// a client that is still sending would not see the response.
const DRAIN_BYTES_MAX: usize = 16 * 1024 * 1024;
const DEADLINES: Deadlines = Deadlines {
    part: Duration::from_secs(10),
    whole: Duration::from_mins(2),
};
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// A body of up to this size never waits for others.
const SMALL_BYTES_MAX: usize = 64 * 1024;

/// Limits how many bodies at a time may grow beyond [`SMALL_BYTES_MAX`].
static BODY_PERMITS: Semaphore = Semaphore::const_new(32);
/// The same for plans, so that a client that may only read cannot delay writes.
static PLAN_BODY_PERMITS: Semaphore = Semaphore::const_new(16);
/// Only one body at a time may grow beyond [`BODY_BYTES_MAX`].
static UPLOAD_PERMIT: Semaphore = Semaphore::const_new(1);

/// How large the bodies of a route may be, and how many of them are received at a time.
#[derive(Clone, Copy)]
struct BodyLimit {
    bytes: usize,
    permits: &'static Semaphore,
}

impl BodyLimit {
    const ORDINARY: Self = Self {
        bytes: BODY_BYTES_MAX,
        permits: &BODY_PERMITS,
    };

    fn of_plan(partitions: usize) -> Self {
        Self {
            bytes: BODY_BYTES_MAX + partitions * PLAN_BYTES_PER_PARTITION,
            permits: &PLAN_BODY_PERMITS,
        }
    }
}

/// Two timeouts, so that a slow link can take minutes to send a large body while a dead one is
/// detected quickly.
#[derive(Clone, Copy)]
struct Deadlines {
    /// Timeout for the next chunk.
    part: Duration,
    /// Timeout for the entire body.
    whole: Duration,
}

/// Reads the entire body. Content encodings such as gzip are rejected.
pub(crate) async fn read(headers: &HeaderMap, body: Body) -> Result<Bytes, ApiError> {
    read_up_to(BodyLimit::ORDINARY, headers, body).await
}

/// Like [`read`], with a higher limit if the route accepts a plan.
pub(crate) async fn read_for_route(
    app: &App,
    parts: &Parts,
    body: Body,
) -> Result<Bytes, ApiError> {
    let mut limit = BodyLimit::ORDINARY;
    if let Some("/reassignments:plan" | "/move-jobs") = parts.uri.path().strip_prefix(PREFIX) {
        limit = BodyLimit::of_plan(app.handle.view().image.counts().partitions);
    }
    read_up_to(limit, &parts.headers, body).await
}

async fn read_up_to(limit: BodyLimit, headers: &HeaderMap, body: Body) -> Result<Bytes, ApiError> {
    let whole = take(limit, headers, body).await?;
    match headers.get(CONTENT_ENCODING) {
        Some(encoding) if !whole.is_empty() && !is_identity(encoding) => {
            Err(unsupported_encoding(encoding))
        }
        _ => Ok(whole),
    }
}

fn is_identity(encoding: &HeaderValue) -> bool {
    encoding.is_empty() || encoding.as_bytes().eq_ignore_ascii_case(b"identity")
}

fn unsupported_encoding(encoding: &HeaderValue) -> ApiError {
    let value = String::from_utf8_lossy(encoding.as_bytes());
    let rule = "compressed request bodies are not supported";
    ApiError::of_field(Code::UnsupportedMediaType, "Content-Encoding", &value, rule)
        .with_header("accept-encoding", HeaderValue::from_static("identity"))
}

async fn take(limit: BodyLimit, headers: &HeaderMap, mut body: Body) -> Result<Bytes, ApiError> {
    if content_length(headers).is_some_and(|length| length > limit.bytes as u64) {
        if !headers.contains_key(EXPECT) {
            drain(&mut body).await;
        }
        return Err(too_large(limit.bytes));
    }
    collect_within(limit, DEADLINES, &mut body).await
}

async fn collect_within(
    limit: BodyLimit,
    deadlines: Deadlines,
    body: &mut Body,
) -> Result<Bytes, ApiError> {
    tokio::time::timeout(deadlines.whole, collect(limit, deadlines.part, body))
        .await
        .unwrap_or_else(|_| {
            let seconds = deadlines.whole.as_secs();
            Err(timed_out(format!(
                "timed out reading the request body after {seconds} s"
            )))
        })
}

fn timed_out(detail: String) -> ApiError {
    ApiError::new(Code::RequestTimeout, detail)
}

/// Rejects requests whose `Content-Type` is not `application/json`.
pub(super) fn require_json(headers: &HeaderMap) -> Result<(), ApiError> {
    let given = headers
        .get(CONTENT_TYPE)
        .map_or("", |value| value.to_str().unwrap_or("?"));
    let media_type = given.split(';').next().unwrap_or_default().trim();
    if media_type.eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let rule = "expected application/json";
    Err(ApiError::of_field(
        Code::UnsupportedMediaType,
        "Content-Type",
        given,
        rule,
    ))
}

fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Buffers the body. Most bodies consist of a single frame, which is returned without copying.
async fn collect(
    limit: BodyLimit,
    chunk_timeout: Duration,
    body: &mut Body,
) -> Result<Bytes, ApiError> {
    let Some(first) = next(chunk_timeout, body).await? else {
        return Ok(Bytes::new());
    };
    let Some(second) = next(chunk_timeout, body).await? else {
        return within_limit(limit.bytes, first, body).await;
    };
    let mut whole = BytesMut::from(first);
    whole.extend_from_slice(&second);
    let mut body_permit = None;
    let mut upload_permit = None;
    while whole.len() <= limit.bytes {
        // Only received bytes count, or a client could take a permit by announcing a length.
        if whole.len() > SMALL_BYTES_MAX && body_permit.is_none() {
            body_permit = limit.permits.acquire().await.ok();
        }
        if whole.len() > BODY_BYTES_MAX && upload_permit.is_none() {
            upload_permit = UPLOAD_PERMIT.acquire().await.ok();
            // Growing by doubling would need up to three times the body's size.
            let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
            whole.reserve(announced.min(limit.bytes));
        }
        match next(chunk_timeout, body).await? {
            Some(data) => whole.extend_from_slice(&data),
            None => break,
        }
    }
    within_limit(limit.bytes, whole.freeze(), body).await
}

async fn within_limit(limit: usize, whole: Bytes, body: &mut Body) -> Result<Bytes, ApiError> {
    if whole.len() <= limit {
        return Ok(whole);
    }
    drain(body).await;
    Err(too_large(limit))
}

async fn next(chunk_timeout: Duration, body: &mut Body) -> Result<Option<Bytes>, ApiError> {
    loop {
        let frame = tokio::time::timeout(chunk_timeout, body.frame()).await;
        let frame = frame.map_err(|_| {
            let seconds = chunk_timeout.as_secs();
            timed_out(format!(
                "timed out reading the request body: no data received for {seconds} s"
            ))
        })?;
        match frame {
            None => return Ok(None),
            Some(Err(error)) => {
                let detail = format!("failed to read the request body: {error}");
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
    // The response is the same whether or not draining times out.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, dropping).await;
}

fn too_large(limit: usize) -> ApiError {
    let detail = format!("the request body exceeds the limit of {limit} bytes");
    ApiError::new(Code::BodyTooLarge, detail)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use futures::stream::{self, StreamExt};
    use tokio::task::unconstrained;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test]
    async fn slow_body_succeeds_but_stalled_body_times_out() {
        let deadlines = Deadlines {
            part: Duration::from_millis(250),
            whole: Duration::from_mins(10),
        };
        let parts = stream::iter(0..40).then(|_| async {
            sleep(Duration::from_millis(10)).await;
            Ok::<_, std::io::Error>(Bytes::from_static(b"part"))
        });
        let mut slow = Body::from_stream(parts.boxed());
        let whole = collect_within(BodyLimit::ORDINARY, deadlines, &mut slow)
            .await
            .unwrap();
        assert_eq!(
            whole.len(),
            160,
            "the body may take longer than the chunk timeout"
        );

        let silence = stream::pending::<Result<Bytes, std::io::Error>>();
        let mut dead = Body::from_stream(silence);
        let error = collect_within(BodyLimit::ORDINARY, deadlines, &mut dead)
            .await
            .unwrap_err();
        assert_eq!(error.code(), "REQUEST_TIMEOUT");
    }

    /// Returns a body that is large enough to need a permit, and may then stall.
    fn medium_body(stalls: bool) -> Body {
        let part = || Ok::<_, std::io::Error>(Bytes::from(vec![b' '; SMALL_BYTES_MAX]));
        let rest = stream::pending().take(usize::from(stalls));
        Body::from_stream(stream::iter([part(), part()]).chain(rest))
    }

    #[tokio::test]
    async fn stalled_plans_do_not_delay_a_write() {
        let receive = async |limit, mut body| collect(limit, DEADLINES.whole, &mut body).await;
        let plans = (0..64).map(|_| Box::pin(receive(BodyLimit::of_plan(0), medium_body(true))));
        let mut plans: Vec<_> = plans.collect();
        for plan in &mut plans {
            assert!(unconstrained(plan).now_or_never().is_none());
        }
        assert_eq!(PLAN_BODY_PERMITS.available_permits(), 0);
        let write = unconstrained(receive(BodyLimit::ORDINARY, medium_body(false)));
        assert!(write.now_or_never().is_some_and(|body| body.is_ok()));
    }

    #[tokio::test]
    async fn trickling_body_hits_the_overall_timeout() {
        let deadlines = Deadlines {
            part: Duration::from_mins(10),
            whole: Duration::from_millis(50),
        };
        let drops = stream::repeat(()).then(|()| async {
            sleep(Duration::from_millis(10)).await;
            Ok::<_, std::io::Error>(Bytes::from_static(b"."))
        });
        let mut body = Body::from_stream(drops.boxed());
        let error = collect_within(BodyLimit::ORDINARY, deadlines, &mut body)
            .await
            .unwrap_err();
        assert_eq!(error.code(), "REQUEST_TIMEOUT");
    }
}
