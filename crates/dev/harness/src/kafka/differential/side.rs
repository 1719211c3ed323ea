//! One controller under comparison, and a copy of its metadata that is kept as a broker would.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use anyhow::Context as _;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};

use super::caller::Caller;
use super::records;
use super::state::State;
use crate::kafka::{Connection, LogReader};
use crate::wait::wait_until;

/// The field under which error codes are recorded.
pub(super) const ERROR: &str = "error";

/// A normalised response, without messages, IDs, epochs or any order that has no meaning.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) request: &'static str,
    /// What is special about the request.
    pub(super) case: &'static str,
    /// The value for each item and field. The item of a top-level field is empty.
    pub(super) facts: BTreeMap<(String, &'static str), String>,
}

impl Observation {
    pub(super) fn new(request: &'static str, case: &'static str) -> Self {
        Self {
            request,
            case,
            facts: BTreeMap::new(),
        }
    }

    pub(super) fn error(&mut self, item: &str, code: i16) {
        let error = ResponseError::try_from_code(code);
        let name = error.map_or_else(|| "None".to_owned(), |error| format!("{error:?}"));
        self.facts.insert((item.to_owned(), ERROR), name);
    }

    pub(super) fn field(&mut self, item: &str, field: &'static str, value: &dyn Debug) {
        self.facts
            .insert((item.to_owned(), field), format!("{value:?}"));
    }

    pub(super) fn succeeded(&self) -> bool {
        let mut facts = self.facts.iter();
        facts.all(|((_, field), value)| *field != ERROR || value == "None")
    }

    pub(super) fn is_denied(&self) -> bool {
        let mut facts = self.facts.iter();
        facts.any(|((_, field), value)| *field == ERROR && value.ends_with("AuthorizationFailed"))
    }
}

pub(super) struct Side {
    /// Acts as a super user. Requests that are sent on it directly stay out of the report.
    pub(super) connection: Connection,
    /// If set, [`Self::send`] forwards requests for this client.
    pub(super) caller: Option<Caller>,
    pub(super) state: State,
    pub(super) log: LogReader,
    /// The brokers whose process has exited. They send no further heartbeats.
    pub(super) stopped: BTreeSet<i32>,
    /// The requests of the current step, for the report.
    pub(super) sent: Vec<String>,
}

impl Side {
    pub(super) async fn new(connection: Connection) -> anyhow::Result<Self> {
        let mut side = Self {
            connection,
            caller: None,
            state: State::default(),
            log: LogReader::default(),
            stopped: BTreeSet::new(),
            sent: Vec::new(),
        };
        wait_until(
            "the controller has written its initial records",
            async || {
                side.catch_up().await?;
                Ok((!side.state.configs.is_empty()).then_some(()))
            },
        )
        .await?;
        Ok(side)
    }

    /// Returns the last two requests of the current step.
    pub(super) fn sent(&self) -> String {
        self.sent[self.sent.len().saturating_sub(2)..].concat()
    }

    /// Sends a request, and then reads its effects from the log.
    pub(super) async fn send<R: Request + Debug>(
        &mut self,
        request: &R,
        version: i16,
    ) -> anyhow::Result<R::Response> {
        let shown = format!("{request:?}").replace(", unknown_tagged_fields: {}", "");
        self.sent.push(format!("  sent v{version}: {shown:.500}\n"));
        let response = match &self.caller {
            Some(caller) => {
                caller
                    .forward(&mut self.connection, request, version)
                    .await?
            }
            None => self.connection.send(request, version).await?,
        };
        self.catch_up().await?;
        Ok(response)
    }

    async fn catch_up(&mut self) -> anyhow::Result<()> {
        let fetched = self.log.catch_up(&mut self.connection).await?;
        if fetched.snapshot.is_some() {
            self.state = State::default();
        }
        let snapshot = fetched.snapshot.into_iter().flatten();
        for record in snapshot.chain(fetched.records) {
            if let (false, Some(value)) = (record.control, &record.value) {
                records::replay(&mut self.state, value)
                    .with_context(|| format!("failed to replay offset {}", record.offset))?;
            }
        }
        Ok(())
    }
}

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

pub(super) fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}
