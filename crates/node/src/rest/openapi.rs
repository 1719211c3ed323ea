//! How routes are described: what the whole document says, and what many routes have in common.

use dmq_api::problem::{self, Problem};
use dmq_api::rest::PREFIX;
use dmq_api::rest::controller::{ClusterResponse, CompactClusterResponse};
use utoipa::openapi::schema::{AnyOfBuilder, Schema};
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{Content, OpenApi as Document, Ref, RefOr, Response};
use utoipa::{IntoParams, IntoResponses, Modify, OpenApi, ToSchema};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "DMQ Metadata",
        description = "The metadata quorum of DMQ: topics, partitions, brokers and the quorum itself. Every error is a problem document (RFC 9457). If the node has accounts (auth.file), every route below /api/v1/metadata wants a bearer token or the certificate of an account: 401 says which role it needs, 403 which role the account has. Writes go to the controller; others answer 503 with X-Controller-Leader and its address in the problem document.",
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    tags(
        (name = "topics", description = "Topics"),
        (name = "partitions", description = "Partitions of a topic"),
        (name = "brokers", description = "Brokers and their heartbeats"),
        (name = "configs", description = "Settings of topics, brokers and users"),
        (name = "changes", description = "The metadata as a stream"),
        (name = "cluster", description = "The cluster as a whole"),
        (name = "quorum", description = "The metadata quorum"),
        (name = "health", description = "Health, metrics, this description"),
    ),
    components(schemas(Problem, ClusterResponse, CompactClusterResponse)),
    modifiers(&AdminToken),
)]
pub(super) struct Description;

/// The security scheme of admin routes.
struct AdminToken;

impl Modify for AdminToken {
    fn modify(&self, document: &mut Document) {
        let scheme = HttpBuilder::new()
            .scheme(HttpAuthScheme::Bearer)
            .description(Some(
                "A token of an account with the role admin, or of auth.admin-token-file; without such files, loopback only",
            ))
            .build();
        let components = document.components.get_or_insert_default();
        components.add_security_scheme("adminToken", SecurityScheme::Http(scheme));
    }
}

/// Refusals of every route below the prefix.
const COMMON: [(&str, &str); 5] = [
    ("400", "The request cannot be read"),
    ("422", "A rule is broken"),
    ("401", "Token missing or wrong"),
    ("403", "The account has another role"),
    (
        "429",
        "Too many wrong tokens from this address, or the quota of a writer is used up",
    ),
];

/// Gives every error of every route its body, a problem document. Routes describe only the reason.
pub(super) fn describe_errors(document: &mut Document) {
    let content = Content::new(Some(Ref::from_schema_name("Problem")));
    for (template, path) in &mut document.paths.paths {
        let methods = [
            &mut path.get,
            &mut path.put,
            &mut path.post,
            &mut path.patch,
            &mut path.delete,
        ];
        for operation in methods.into_iter().flatten() {
            for (status, reason) in COMMON.iter().filter(|_| template.starts_with(PREFIX)) {
                let described = operation.responses.responses.entry((*status).to_owned());
                described.or_insert_with(|| Response::new(*reason).into());
            }
            for (status, response) in &mut operation.responses.responses {
                if let RefOr::T(response) = response
                    && !status.starts_with('2')
                {
                    let content = RefOr::T(content.clone());
                    let media_type = problem::CONTENT_TYPE.to_owned();
                    response.content.insert(media_type, content);
                }
            }
        }
    }
}

/// The body of an answer that is a file.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
#[expect(dead_code, reason = "only describes")]
pub(super) struct FileContent(Vec<u8>);

/// The body of `GET /cluster`. The whole document of an empty cluster fits both schemas, so this is `anyOf`.
pub(super) struct WholeOrCompact;

impl utoipa::PartialSchema for WholeOrCompact {
    fn schema() -> RefOr<Schema> {
        let either = AnyOfBuilder::new()
            .item(Ref::from_schema_name(ClusterResponse::name()))
            .item(Ref::from_schema_name(CompactClusterResponse::name()));
        Schema::AnyOf(either.build()).into()
    }
}

impl ToSchema for WholeOrCompact {}

/// Refusals of every admin route.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "only describes")]
pub(super) enum NotAdmitted {
    #[response(status = 401, description = "Token missing or wrong")]
    Unauthenticated,
    #[response(
        status = 403,
        description = "The account has another role, or no token is configured and the caller is not on this machine"
    )]
    Forbidden,
}

/// Refusals of reads by a node that is behind.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "only describes")]
pub(super) enum NotCurrent {
    #[response(
        status = 503,
        description = "This node does not know the present state yet: ask another one, or try again"
    )]
    Unready,
    #[response(status = 504, description = "minIndex was not applied in time")]
    TimedOut,
}

/// Refusals of writes that no controller confirmed.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "only describes")]
pub(super) enum NotDone {
    #[response(
        status = 503,
        description = "Not done; ask the controller or try again"
    )]
    Refused,
    #[response(status = 504, description = "Outcome unknown")]
    Unknown,
}

/// The refusal of a request that can be read and makes no sense.
#[derive(IntoResponses)]
#[response(status = 422, description = "A rule is broken")]
pub(super) struct RuleBroken;

/// The refusal of a page of an earlier state.
#[derive(IntoResponses)]
#[response(
    status = 410,
    description = "This node does not keep the state at `atIndex`"
)]
pub(super) struct NotKept;

/// A header of writes.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "only describes")]
pub(super) struct IdempotencyKey {
    /// Makes a repeated request take effect once, for 5 minutes
    #[param(rename = "Idempotency-Key")]
    key: Option<String>,
}

/// A header of writes to one partition.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "only describes")]
pub(super) struct IfMatch {
    /// The quoted partition epoch; 412 if it is another one
    #[param(rename = "If-Match")]
    epoch: Option<String>,
}
