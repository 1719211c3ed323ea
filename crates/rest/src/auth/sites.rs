//! Keeps web pages from using a node through the browser of someone who can reach it.
//!
//! A page on another site reveals itself in `Origin`. A page whose own name has been pointed at the
//! node (DNS rebinding) counts as the same origin, and reveals itself only in `Host`.

use std::net::IpAddr;

use http::header::{HOST, ORIGIN};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Request, Uri};

use super::AuthError;

/// Set by browsers for HTTPS and loopback URLs. A page cannot forge it.
const FETCH_SITE: &str = "sec-fetch-site";
/// A page on another site cannot send it, because its preflight request is rejected.
const FORWARDED_HOST: &str = "x-forwarded-host";

/// The names under which browsers may reach a node.
#[derive(Clone, Debug, Default)]
pub struct Sites {
    hosts: Vec<String>,
    insecure: bool,
}

impl Sites {
    /// `hosts` are known besides `localhost` and IP addresses. An `insecure` node treats a loopback
    /// client that names another host as a remote client, because proxies such as the sidecars of a
    /// service mesh connect that way.
    pub fn new(hosts: Vec<String>, insecure: bool) -> Self {
        Self { hosts, insecure }
    }

    /// Checks a request to any route. `relies_on_loopback` means that it comes from loopback, and
    /// that the node has no accounts.
    pub(super) fn check<B>(
        &self,
        request: &Request<B>,
        relies_on_loopback: bool,
    ) -> Result<(), AuthError> {
        let headers = request.headers();
        if relies_on_loopback && !self.is_exempt(request) {
            self.require_known_host(headers)?;
            if let Some(authority) = request.uri().authority() {
                self.require_known(authority.as_str().as_bytes())?;
            }
        }
        let mut origins = headers.get_all(ORIGIN).iter();
        match origins.find(|origin| !is_own_origin(origin, headers)) {
            None => Ok(()),
            Some(origin) => Err(AuthError::Forbidden(format!(
                "requests from the origin `{}` are not allowed; a proxy in front of the web UI must \
                 keep the Host header or set X-Forwarded-Host",
                String::from_utf8_lossy(origin.as_bytes())
            ))),
        }
    }

    /// Whether a request may name any host. A write from a page that was loaded over plain HTTP
    /// never may, which stops DNS rebinding through a forwarded port from changing anything.
    fn is_exempt<B>(&self, request: &Request<B>) -> bool {
        let headers = request.headers();
        let may_be_rebound = headers.contains_key(ORIGIN) && !headers.contains_key(FETCH_SITE);
        self.insecure && (request.method().is_safe() || !may_be_rebound)
    }

    /// Accepts a request without the header, which no browser sends.
    pub(super) fn require_known_host(&self, headers: &HeaderMap) -> Result<(), AuthError> {
        let mut hosts = headers.get_all(HOST).iter();
        hosts.try_for_each(|host| self.require_known(host.as_bytes()))
    }

    fn require_known(&self, authority: &[u8]) -> Result<(), AuthError> {
        if Authority::try_from(authority).is_ok_and(|parsed| self.is_known(parsed.host())) {
            return Ok(());
        }
        Err(AuthError::Forbidden(format!(
            "unknown host `{}`: without accounts, a loopback client must name localhost, an IP \
             address, or a host in dmq.kraft.cluster.nodes or server.advertised-url",
            String::from_utf8_lossy(authority)
        )))
    }

    fn is_known(&self, host: &str) -> bool {
        let name = host.trim_end_matches('.');
        let is_named = |known: &str| known.trim_end_matches('.').eq_ignore_ascii_case(name);
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || is_named("localhost")
            || self.hosts.iter().any(|known| is_named(known))
    }
}

/// Whether the page that sent a request was loaded from the address that the request went to.
fn is_own_origin(origin: &HeaderValue, headers: &HeaderMap) -> bool {
    // The browser's own verdict holds even if a proxy has rewritten the host.
    if let Some(site) = headers.get(FETCH_SITE) {
        return site == "same-origin";
    }
    let Ok(origin) = Uri::try_from(origin.as_bytes()) else {
        return false;
    };
    let port = match origin.scheme_str() {
        Some("http") => origin.port_u16().unwrap_or(80),
        Some("https") => origin.port_u16().unwrap_or(443),
        _ => return false,
    };
    let is_origin = |target: Authority| {
        // Proxies often drop the port.
        target.port_u16().is_none_or(|named| named == port)
            && (origin.host()).is_some_and(|host| host.eq_ignore_ascii_case(target.host()))
    };
    let targets = headers.get(HOST).into_iter();
    targets
        .chain(headers.get(FORWARDED_HOST))
        // Each proxy appends to the list, so the first entry is what the browser asked for.
        .filter_map(|list| list.to_str().ok()?.split(',').next()?.trim().parse().ok())
        .any(is_origin)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn sites(insecure: bool) -> Sites {
        Sites::new(vec!["meta-1.example".to_owned()], insecure)
    }

    /// Builds a request from `METHOD TARGET`, followed by headers, separated by `|`.
    fn request(text: &str) -> Request<()> {
        let mut parts = text.split('|');
        let (method, target) = parts.next().unwrap().split_once(' ').unwrap();
        let mut builder = Request::builder().method(method).uri(target);
        for header in parts {
            let (name, value) = header.split_once(": ").unwrap();
            builder = builder.header(name, value);
        }
        builder.body(()).unwrap()
    }

    #[test]
    fn loopback_client_must_name_a_known_host() {
        for (text, is_allowed) in [
            ("GET /", true),
            ("GET /|host: LocalHost.:8080", true),
            ("GET /|host: 192.0.2.1:1", true),
            ("GET /|host: [::1]:8080", true),
            ("GET /|host: META-1.example", true),
            ("GET /|host: other.test", false),
            ("GET /|host: ", false),
            ("GET /|host: meta-1", false),
            ("GET /|host: localhost|host: other.test", false),
            ("GET http://other.test/|host: localhost", false),
            ("GET /|host: other.test|x-forwarded-host: localhost", false),
            ("GET /|host: other.test|x-metadata-forwarded-by: 2", false),
        ] {
            let request = request(text);
            let checked = sites(false).check(&request, true);
            assert_eq!(checked.is_ok(), is_allowed, "{text}");
            assert_eq!(sites(false).check(&request, false), Ok(()), "{text}");
        }
    }

    #[test]
    fn insecure_node_accepts_any_host_except_in_a_write_from_a_plain_http_page() {
        for (text, is_allowed) in [
            ("DELETE /|host: meta.shop", true),
            ("GET /|host: meta.shop|origin: http://meta.shop", true),
            ("POST /|host: meta.shop|origin: http://meta.shop", false),
            (
                "POST /|host: meta.shop|origin: https://meta.shop|sec-fetch-site: same-origin",
                true,
            ),
        ] {
            let checked = sites(true).check(&request(text), true);
            assert_eq!(checked.is_ok(), is_allowed, "{text}");
        }
    }

    #[test]
    fn origin_must_be_the_address_that_the_browser_asked_for() {
        for (origin, more, is_allowed) in [
            ("http://localhost:8080", "host: localhost:8080", true),
            ("http://[::1]:8080", "host: [::1]:8080", true),
            ("https://ui.test", "host: UI.test:443", true),
            ("http://ui.test:8000", "host: ui.test", true),
            (
                "http://ui.test",
                "host: a|x-forwarded-host: ui.test, b",
                true,
            ),
            (
                "https://ui.test",
                "host: a|sec-fetch-site: same-origin",
                true,
            ),
            (
                "https://ui.test",
                "host: ui.test|sec-fetch-site: same-site",
                false,
            ),
            ("http://localhost:3000", "host: localhost:8080", false),
            ("http://localhost", "host: localhost:8080", false),
            ("http://other.test", "host: localhost:8080", false),
            ("http://a", "host: a|origin: http://other.test", false),
            ("null", "host: null", false),
            ("", "host: localhost", false),
        ] {
            let request = request(&format!("GET /|origin: {origin}|{more}"));
            let checked = sites(true).check(&request, false);
            assert_eq!(checked.is_ok(), is_allowed, "{origin} {more}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn name_that_only_contains_a_known_one_is_foreign(
            known in "localhost|127\\.0\\.0\\.1|meta-1\\.example",
            extra in "[a-z][a-z0-9.-]{0,8}[a-z]",
            dot in "\\.?",
        ) {
            for name in [format!("{known}{dot}{extra}"), format!("{extra}{dot}{known}")] {
                for text in [
                    format!("GET /|host: {name}|origin: http://{name}"),
                    format!("GET /|host: {known}|origin: http://{name}"),
                ] {
                    prop_assert!(sites(false).check(&request(&text), true).is_err(), "{}", text);
                }
            }
        }
    }
}
