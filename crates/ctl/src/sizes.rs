//! The sizes in listings. They are an extra, so a listing neither fails nor waits long for them.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_api::client::{Answer, ClientError};
use dmq_api::rest::sizes::{BrokerSize, ByteSize, TopicSize};

use crate::connect::Connection;
use crate::output::{Format, or_dash, period, print_stderr};

/// Longer than the 3 seconds for which the controller waits for a slow broker.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The sizes that a node has reported, by broker ID or topic name.
pub(crate) struct Sizes<K, V> {
    known: BTreeMap<K, V>,
    /// Why none is known.
    unknown_reason: Option<String>,
}

pub(crate) type OfBrokers = Sizes<u32, BrokerSize>;
pub(crate) type OfTopics = Sizes<String, TopicSize>;

/// Which topics to read the sizes of.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    AllTopics,
    AllPartitions,
    PartitionsOf(&'a str),
}

impl OfBrokers {
    pub(crate) async fn read(connection: &Connection, format: Format) -> Self {
        match fetch(format, Box::pin(connection.client.broker_sizes())).await {
            Ok(sizes) => Self {
                known: sizes.brokers.into_iter().map(|it| (it.id, it)).collect(),
                unknown_reason: sizes.unknown_reason,
            },
            Err(reason) => Self::unknown(reason),
        }
    }

    /// Returns a broker's size. If that is unknown, its `error` has the reason.
    pub(crate) fn of(&self, id: u32) -> BrokerSize {
        let mut size = self.known.get(&id).cloned().unwrap_or_default();
        size.id = id;
        size.error = size.error.take().or_else(|| self.unknown_reason.clone());
        size
    }
}

impl OfTopics {
    pub(crate) async fn read(connection: &Connection, scope: Scope<'_>, format: Format) -> Self {
        let request = async {
            match scope {
                Scope::AllTopics => connection.client.topic_sizes(false).await,
                Scope::AllPartitions => connection.client.topic_sizes(true).await,
                Scope::PartitionsOf(name) => connection.client.partition_sizes(name).await,
            }
        };
        let by_name = |size: TopicSize| (size.topic_name.clone(), size);
        match fetch(format, Box::pin(request)).await {
            Ok(sizes) => Self {
                known: sizes.topics.into_iter().map(by_name).collect(),
                unknown_reason: sizes.unknown_reason,
            },
            Err(reason) => Self::unknown(reason),
        }
    }

    pub(crate) fn of(&self, topic: &str) -> Option<&TopicSize> {
        self.known.get(topic)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &TopicSize> {
        self.known.values()
    }

    pub(crate) fn of_partition(&self, topic: &str, partition: u32) -> Option<u64> {
        *self.of(topic)?.partition_bytes.get(partition as usize)?
    }
}

impl<K, V> Sizes<K, V> {
    fn unknown(reason: String) -> Self {
        Self {
            known: BTreeMap::new(),
            unknown_reason: Some(reason),
        }
    }

    /// Explains why no size is known, if that is so. Returns whether it is.
    pub(crate) fn explain(&self, format: Format) -> bool {
        if let Some(reason) = &self.unknown_reason {
            note(format, &sizes_unknown(reason));
        }
        self.unknown_reason.is_some()
    }
}

pub(crate) fn sizes_unknown(reason: &str) -> String {
    format!("Sizes are unknown: {reason}")
}

/// Prints a remark about a table, but only to a person: cron mails whatever a script prints.
pub(crate) fn note(format: Format, text: &str) {
    let is_attended = console::user_attended() && console::user_attended_stderr();
    if is_attended && matches!(format, Format::Table | Format::Wide) {
        print_stderr(text);
    }
}

/// Formats bytes as one word, so that scripts can still split a row at its spaces.
pub(crate) fn bytes_cell(bytes: Option<u64>) -> String {
    or_dash(bytes.map(|bytes| ByteSize::new(bytes).to_string().replace(' ', "")))
}

pub(crate) fn age_cell(age_ms: Option<u64>) -> String {
    or_dash(age_ms.map(period))
}

async fn fetch<T: Default>(
    format: Format,
    request: impl Future<Output = Result<Answer<T>, ClientError>>,
) -> Result<T, String> {
    if format == Format::Name {
        return Ok(T::default());
    }
    observe(request).await
}

/// Returns the response, or the reason why there is none.
async fn observe<T>(
    request: impl Future<Output = Result<Answer<T>, ClientError>>,
) -> Result<T, String> {
    let response = tokio::time::timeout(TIMEOUT, request).await;
    let response = response.map_err(|_| format!("no node reported them within {TIMEOUT:?}"))?;
    let response = response.map_err(|error| format!("{:#}", anyhow::Error::new(error)))?;
    Ok(response.body)
}

#[cfg(test)]
mod tests {
    use dmq_api::problem::Problem;
    use dmq_api::status::Code;

    use super::*;

    #[test]
    fn cells_are_single_words() {
        let sizes = [None, Some(0), Some(115_400_000)].map(bytes_cell);
        assert_eq!(sizes, ["-", "0B", "115MB"]);
        let ages = [None, Some(40_000), Some(120_000), Some(7_200_000)].map(age_cell);
        assert_eq!(ages, ["-", "40s", "2m", "2h"]);
    }

    #[tokio::test]
    async fn failed_request_is_the_reason_for_unknown_sizes() {
        let error = ClientError::Refused(Box::new(Problem::new(Code::NotFound, "no such path")));
        let reason = fetch::<()>(Format::Table, std::future::ready(Err(error))).await;
        let size = OfBrokers::unknown(reason.unwrap_err()).of(4);
        assert_eq!((size.id, size.bytes), (4, None));
        assert!(size.error.unwrap().contains("no such path"));
    }
}
