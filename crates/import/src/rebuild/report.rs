//! The text of a rebuild's report. It never includes a sensitive value.

use std::collections::BTreeSet;

use dmq_metadata::kafka::has_configs_of_deletion;
use dmq_metadata::min_isr::PastCopies;
use dmq_metadata::{
    BrokerId, ConfigSpec, Image, MIN_INSYNC_REPLICAS, Policies, Scope, min_isr, throttle,
};
use jiff::Timestamp;

use super::choice::Candidate;
use super::history::{History, LogCopy};
use crate::losses::LISTED_MAX;
use crate::{Losses, list};

pub(super) const UNCONFIRMED_CONFIGS: &str = "warning: no other copy confirms the topic configs. \
    With Kafka 4.0, a recreated topic can inherit those of its predecessor, so check its retention";

pub(super) const NEWER_BACKUP: &str = "warning: using the backup, which is newer than every copy. \
    Unless it was taken just before the loss, the copies are stale or damaged, so copy them again";

/// Warns if the copies show that a broker has probably seen more than the rebuilt state.
pub(super) fn incomplete(history: &History, image: &Image) -> Option<String> {
    let end = history.newest.end_offset();
    let mut newest = history.copies().filter(|it| it.end_offset() == end);
    let broker = history.newest.broker();
    let cause = if newest.all(|it| it.end.damage.is_some()) {
        "ends in a torn or damaged batch"
    } else if image.broker(broker).is_none() {
        "lacks its own registration"
    } else {
        return None;
    };
    Some(format!(
        "warning: the copy of broker {broker} {cause}, so later changes may be missing. Copy it \
         again, or add other brokers. A broker that has seen more will be held"
    ))
}

pub(super) fn dropped_configs(witness: BrokerId, configs: &[String]) -> Option<String> {
    (!configs.is_empty()).then(|| {
        format!(
            "left out {} topic configs that broker {witness} does not have, and that an earlier \
             topic of the same name had set: {}",
            configs.len(),
            list(configs)
        )
    })
}

pub(super) fn added_configs(
    witness: BrokerId,
    configs: &[String],
    is_stale: bool,
) -> Option<String> {
    let warning = if is_stale {
        "\nwarning: that copy is old, so check that these configs have not changed since"
    } else {
        ""
    };
    (!configs.is_empty()).then(|| {
        format!(
            "took {} configs from broker {witness} that other brokers do not know: {}{warning}",
            configs.len(),
            list(configs)
        )
    })
}

fn brokers(ids: &[BrokerId]) -> String {
    let noun = if ids.len() == 1 { "broker" } else { "brokers" };
    format!("{noun} {}", list(ids))
}

pub(super) fn copy(copy: &LogCopy) -> String {
    let (root, broker) = (copy.directory.root.display(), copy.broker());
    let damage = copy.end.damage.as_ref();
    let damage = damage.map(|damage| format!("; ignoring the rest, from {damage}"));
    format!(
        "{root}: broker {broker}, {}{}",
        end(copy),
        damage.unwrap_or_default()
    )
}

fn end(copy: &LogCopy) -> String {
    let time = copy.end.last_batch.map(|batch| batch.timestamp / 1_000);
    let time = time.and_then(|seconds| Timestamp::from_second(seconds).ok());
    let time = time.map(|time| format!(", last record at {time}"));
    format!(
        "up to offset {}{}",
        copy.end_offset(),
        time.unwrap_or_default()
    )
}

/// Asks the user to choose between histories.
pub(super) fn choice(histories: &[Candidate]) -> String {
    let describe = |Candidate { history, state }: &Candidate| {
        let own = state.topics_by_name(None).filter(|topic| {
            histories
                .iter()
                .any(|it| it.state.topic_by_id(topic.id).is_none())
        });
        let mut own = list(own.take(LISTED_MAX).map(|topic| &topic.name));
        if !own.is_empty() {
            own.insert_str(0, "; has topics that another history lacks, such as ");
        }
        let brokers = brokers(&history.brokers());
        format!("\n  - {brokers}: {}{own}", end(&history.newest))
    };
    format!(
        "the brokers have followed different histories:{}\nPass --from-broker with a broker of the \
         history that clients last wrote to. A higher offset does not show that, because it may \
         come from the restore of an old backup. The report then lists what the others lose",
        histories.iter().map(describe).collect::<String>()
    )
}

/// Says where the state that brokers are never sent has come from.
pub(super) fn unsent(image: &Image, backup: Option<&Image>, past: &PastCopies) -> Vec<String> {
    let defaults = Scope::Broker(None);
    let configs = ConfigSpec::controller_configs();
    let configs = configs.filter_map(|spec| Some((spec, image.setting(&defaults, spec.name)?)));
    let (mut ranges, configs): (Vec<_>, Vec<_>) =
        configs.partition(|(spec, _)| spec.name.starts_with("group."));
    ranges.retain(|(spec, value)| spec.default != *value);
    let [configs, ranges] = [configs, ranges].map(|all| {
        list(
            all.iter()
                .map(|(spec, value)| format!("{}={value}", spec.name)),
        )
    });
    let users = image.properties();
    let users = users.filter(|row| matches!(row.scope, Scope::User(_)));
    let cordons = &image.cordoned_brokers() | &image.demoted_brokers();
    let patterns = list(
        Policies::of(image)
            .all()
            .iter()
            .map(|policy| &policy.pattern),
    );
    let mut lines = vec![
        match backup {
            Some(_) => "from the backup, without any later changes:".to_owned(),
            None => "reset to the defaults, because brokers are never sent them and no backup was \
                     given. The nodes' kafka.initial-* settings then apply:"
                .to_owned(),
        },
        format!("  controller configs: {configs}"),
        format!(
            "  ranges of group configs that differ from Kafka's defaults: {}",
            if ranges.is_empty() { "none" } else { &ranges }
        ),
        format!(
            "  cordoned or demoted brokers: {}",
            if cordons.is_empty() {
                "none".to_owned()
            } else {
                list(cordons)
            }
        ),
        format!(
            "  topic policies: {}",
            if patterns.is_empty() {
                "none"
            } else {
                &patterns
            }
        ),
        format!(
            "  settings of REST users: {}, feature flags: {}, consumer groups of the Java client: {}",
            users.count(),
            image.flags().count(),
            image.groups().count()
        ),
        format!(
            "node N will have the Kafka ID {} + N, and the feature level will be {}. Idempotency \
             records and quarantines are dropped, and producer IDs continue above all earlier ones",
            image.kafka_id_base(),
            image.feature_level()
        ),
    ];
    let quarantines = backup.into_iter().flat_map(Image::quarantines);
    lines.extend(quarantines.map(|(id, _)| {
        format!("warning: broker {id} is released; quarantine it again if it is still sick")
    }));
    lines.extend(deletions(image));
    lines.extend(moves(image, backup, past));
    lines
}

fn deletions(image: &Image) -> impl Iterator<Item = String> {
    let deleted = list(image.deleted_topics().map(|topic| &topic.name));
    let deleted = (!deleted.is_empty())
        .then(|| format!("these deleted topics can be undeleted for 7 more days: {deleted}"));
    let overridden = image
        .topics()
        .filter(|topic| has_configs_of_deletion(topic));
    let overridden = list(overridden.map(|topic| &topic.name));
    let overridden = (!overridden.is_empty()).then(|| {
        format!(
            "warning: brokers have only the configs of a delayed deletion for these topics, so their \
             records will never expire: {overridden}. Once they are live, reset retention.ms, \
             retention.bytes and both compaction lags"
        )
    });
    deleted.into_iter().chain(overridden)
}

fn moves(image: &Image, backup: Option<&Image>, past: &PastCopies) -> Vec<String> {
    let mut lines = Vec::new();
    if image.moving_partitions().next().is_some() {
        let line = "warning: the reassignments continue without their jobs, and cancelling one \
                    may change its preferred leader";
        lines.push(line.to_owned());
    }
    let lowered = min_isr::possibly_lowered(image, backup, past);
    if !lowered.is_empty() {
        lines.push(format!(
            "warning: a move may have lowered {MIN_INSYNC_REPLICAS} of these topics, so set it \
             again once the move has ended: {}",
            list(lowered.iter().map(|topic| &topic.name))
        ));
    }
    let throttled = throttle::foreign(image);
    if !throttled.is_empty() {
        lines.push(format!(
            "warning: these replication throttles stay until you remove them with `dmqctl configs \
             unset`: {}",
            list(throttled)
        ));
    }
    lines
}

pub(super) fn ancestor(ancestor: &Candidate, image: &Image) -> Vec<String> {
    let mut ids = ancestor.history.brokers();
    let mut lines = vec![format!("only behind, and will catch up: {}", brokers(&ids))];
    let losses = Losses::between(&ancestor.state, image);
    let (count, first) = losses.restored_access();
    if count > 0 {
        lines.push(format!(
            "warning: access is wider than in that copy. Check that you made these {count} changes:"
        ));
        lines.extend(first.iter().map(|change| format!("  {change}")));
    }
    ids.retain(|id| image.broker(*id).is_some_and(|it| !it.fenced));
    lines.extend(ids.iter().map(|id| {
        format!(
            "warning: the copy of broker {id} may be outdated, because that broker was not fenced. \
             If it is left over from an earlier rebuild, copy the directory again"
        )
    }));
    lines
}

pub(super) fn abandoned(history: &History, losses: &Losses) -> String {
    format!(
        "warning: {} followed another history, and will be held until you confirm the recovery, \
         which will cost:{losses}",
        brokers(&history.brokers())
    )
}

/// Warns about the Kafka brokers of which no copy has any metadata.
pub(super) fn missing(image: &Image, given: &BTreeSet<BrokerId>) -> Option<String> {
    let known = image.brokers().filter(|broker| broker.kafka.is_some());
    let missing = known.map(|it| it.id).filter(|id| !given.contains(id));
    let missing: Vec<BrokerId> = missing.collect();
    let held = image.holds().iter().map(|hold| hold.broker);
    let held: Vec<BrokerId> = held.filter(|id| missing.contains(id)).collect();
    let advice = (!held.is_empty()).then(|| {
        format!(
            ". Otherwise, elections wait for a fetch from {}, or for you to confirm the recovery",
            brokers(&held)
        )
    });
    (!missing.is_empty()).then(|| {
        format!(
            "warning: there is no copy from {}, which may have newer metadata. Add what you can{}",
            brokers(&missing),
            advice.unwrap_or_default()
        )
    })
}
