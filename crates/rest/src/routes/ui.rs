//! Serves the web UI at `/`. The static files contain no data and need no token; the script calls
//! the same API as any other client.

use axum::Router;
use axum::routing::get;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};

use crate::state::App;

/// Expands to the entry of a JavaScript module in [`FILES`].
macro_rules! script {
    ($name:literal) => {
        (
            concat!("/page/", $name),
            "text/javascript; charset=utf-8",
            include_str!(concat!("ui/", $name)),
        )
    };
}

/// Path, media type and content.
const FILES: [(&str, &str, &str); 28] = [
    (
        "/",
        "text/html; charset=utf-8",
        include_str!("ui/index.html"),
    ),
    (
        "/page/style.css",
        "text/css; charset=utf-8",
        include_str!("ui/style.css"),
    ),
    script!("api.js"),
    script!("background.js"),
    script!("chart.js"),
    script!("dom.js"),
    script!("format.js"),
    script!("login.js"),
    script!("main.js"),
    script!("navigation.js"),
    script!("pager.js"),
    script!("poll.js"),
    script!("route.js"),
    script!("sizes.js"),
    script!("states.js"),
    script!("verdict.js"),
    script!("views/access.js"),
    script!("views/brokers.js"),
    script!("views/events.js"),
    script!("views/jobs.js"),
    script!("views/members.js"),
    script!("views/overview.js"),
    script!("views/partitions.js"),
    script!("views/preview.js"),
    script!("views/reassignments.js"),
    script!("views/settings.js"),
    script!("views/topics.js"),
    script!("widgets.js"),
];

/// Content security policy that blocks third-party resources and stops scripts from turning strings
/// into HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

pub(crate) fn routes() -> Router<App> {
    FILES
        .into_iter()
        .fold(Router::new(), |router, (path, media_type, content)| {
            let headers = [
                (CONTENT_TYPE, media_type),
                (CONTENT_SECURITY_POLICY, POLICY),
                (X_CONTENT_TYPE_OPTIONS, "nosniff"),
                (CACHE_CONTROL, "no-store"),
            ];
            router.route(path, get((headers, content)))
        })
}
