//! Serves the event history.

mod reach;

use std::ops::Bound::{Excluded, Unbounded};

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::history::{
    ChangedConfig, ClusterEvent, HistoryPage, HistoryQuery, TopicDefinition,
};
use dmq_api::rest::query::ReadQuery;
use dmq_api::status::Code;
use dmq_metadata::events::{Event, EventId, EventKind, EventSubject, History};
use dmq_metadata::{BrokerId, JobId};
use http::request::Parts;
use utoipa_axum::routes;

use self::reach::{Cursor, Reach};
use super::summary::topic_name;
use super::topics::page_length;
use crate::auth::admission::is_admin;
use crate::error::ApiError;
use crate::extract::Read;
use crate::http::respond;
use crate::openapi::ReadErrors;
use crate::state::{App, Routes};

const LIMIT_MAX: u32 = 1_000;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(list_events)]
}

/// Lists what was changed, when and by whom.
///
/// Returns the latest events that match, or with `after` the next ones. Every node has the same
/// history. Only admins get the events of SCRAM credentials.
#[utoipa::path(
    get, path = "/events", tag = "cluster", operation_id = "listEvents",
    params(ReadQuery, HistoryQuery),
    responses((status = 200, description = "A page of events", body = HistoryPage), ReadErrors)
)]
async fn list_events(
    State(app): State<App>,
    parts: Parts,
    Read { freshness, query }: Read<HistoryQuery>,
) -> Result<Response, ApiError> {
    let search = Search::new(query, is_admin(&parts, &app).await)?;
    let view = app.handle.read(freshness).await?;
    respond::viewed(&view, &search.page(view.image.history()))
}

/// A validated query.
struct Search {
    query: HistoryQuery,
    /// The requested kinds that the caller may read.
    kinds: Vec<EventKind>,
    subject: Option<EventSubject>,
    after: Option<Cursor>,
    before: Option<EventId>,
    limit: usize,
}

impl Search {
    fn new(query: HistoryQuery, is_admin: bool) -> Result<Self, ApiError> {
        let mut kinds = match &query.kind {
            Some(names) => names.split(',').map(kind).collect::<Result<_, _>>()?,
            None => EventKind::ALL.to_vec(),
        };
        kinds.retain(|kind| is_admin || !kind.is_for_admins());
        kinds.sort();
        kinds.dedup();
        let topic = query.topic.as_deref().map(topic_name).transpose()?;
        let broker = query.broker.map(|id| EventSubject::broker(BrokerId(id)));
        if topic.is_some() && broker.is_some() {
            let text = "an event has one subject, so specify either topic or broker";
            return Err(ApiError::new(Code::InvalidParameter, text));
        }
        Ok(Self {
            kinds,
            subject: topic.map(EventSubject::Topic).or(broker),
            after: id("after", query.after.as_deref(), Cursor::parse)?,
            before: id("before", query.before.as_deref(), EventId::parse)?,
            limit: page_length(query.limit, LIMIT_MAX)?,
            query,
        })
    }

    fn matches(&self, event: &Event) -> bool {
        let query = &self.query;
        self.kinds.binary_search(&event.kind).is_ok()
            && self.subject.as_ref().is_none_or(|it| event.is_about(it))
            && query.job.is_none_or(|id| event.job == Some(JobId(id)))
            && (query.actor.as_ref()).is_none_or(|actor| actor == event.actor.as_str())
            && query.since_ms.is_none_or(|since| event.time.0 >= since)
            && query.until_ms.is_none_or(|until| event.time.0 < until)
            && self.before.is_none_or(|before| event.id < before)
    }

    fn page(&self, history: &History) -> HistoryPage {
        let start = self.after.map_or(Unbounded, |after| Excluded(after.id));
        let candidates = history.range((start, Unbounded));
        let matching = candidates.filter(|event| self.matches(event));
        let mut found: Vec<_> = match self.after {
            Some(_) => matching.take(self.limit + 1).collect(),
            None => matching.rev().take(self.limit + 1).collect(),
        };
        let mut page = HistoryPage::default();
        page.has_more = found.len() > self.limit;
        found.truncate(self.limit);
        found.sort_by_key(|event| event.id);
        let last = found.last().map(|event| event.id);
        page.events = found.into_iter().map(|event| row(event)).collect();
        page.starts_at_ms = history.range(..).next().map(|event| event.time.0);
        let reach = Reach::new(history, &self.kinds);
        page.truncated = reach.truncated();
        page.missed = self.after.map_or(0, |after| reach.missed(after));
        let cursor = match last.filter(|_| self.after.is_some() && page.has_more) {
            Some(last) => Some(reach.cursor_at(last)),
            None => reach.end(self.after),
        };
        page.cursor = cursor
            .filter(|_| self.before.is_none())
            .map(|it| it.to_string());
        page
    }
}

/// Accepts any letter case, and hyphens for underscores.
fn kind(given: &str) -> Result<EventKind, ApiError> {
    let name = given.trim().to_ascii_uppercase().replace('-', "_");
    EventKind::from_name(&name).ok_or_else(|| {
        let names: Vec<&str> = EventKind::ALL.iter().map(|kind| kind.as_str()).collect();
        let rule = format!("expected {}", names.join(" "));
        ApiError::of_field(Code::InvalidParameter, "kind", given, &rule)
    })
}

fn id<T>(
    field: &str,
    given: Option<&str>,
    parse: fn(&str) -> Option<T>,
) -> Result<Option<T>, ApiError> {
    let parse = |text| {
        let rule = "expected the id of an event, such as 812-0";
        parse(text).ok_or_else(|| ApiError::of_field(Code::InvalidParameter, field, text, rule))
    };
    given.map(parse).transpose()
}

fn row(event: &Event) -> ClusterEvent {
    let mut row = ClusterEvent::default();
    row.id = event.id.to_string();
    row.index = event.id.index.0;
    row.time_ms = event.time.0;
    row.kind = event.kind.to_string();
    row.subject = event.subject.to_string();
    row.related = event.related.iter().map(ToString::to_string).collect();
    row.job_id = event.job.map(|id| id.0);
    row.actor = event.actor.to_string();
    row.message.clone_from(&event.message);
    row.evidence = Some(event.evidence.clone()).filter(|text| !text.is_empty());
    row.config = event.config.clone().map(|change| {
        let mut config = ChangedConfig::default();
        config.name = change.name;
        config.old_value = change.old_value;
        config.new_value = change.new_value;
        config
    });
    row.topic = event.topic.as_ref().map(|stored| {
        let mut topic = TopicDefinition::default();
        topic.num_partitions = stored.partition_count;
        topic.replication_factor = stored.replication_factor;
        topic.configs = super::convert::configs(&stored.configs);
        topic
    });
    row
}
