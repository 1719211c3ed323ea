//! `ALTER_CONFIGS` changes the configs of a topic, broker or other resource, like Kafka's
//! `IncrementalAlterConfigs`.

mod edit;

use std::sync::Arc;

use prost::Message as _;

use super::body::Body;
use super::decision::{Context, Decision, count};
use super::proposals::undo;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::config::lookup::CORDONED_DIRS;
use crate::rows::config::{
    LEVEL_7, MIN_INSYNC_REPLICAS, NamedConfig, UNCLEAN_LEADER_ELECTION, invalid_name,
    may_be_sensitive,
};
use crate::rows::dedup::Fingerprint;
use crate::rows::ids::{FeatureLevel, PartitionId};
use crate::rows::partition::Partition;
use crate::rows::property::Property;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::topic::{Topic, TopicRef};
use crate::rows::wire::{DecodeError, Wire, message, present, wire_choice, wire_list, wire_struct};
use crate::rules::config::{Rules, conflicts, controller, cordoned_dirs, group_ranges};
use crate::rules::election::successor;
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// The maximum number of configs on one broker, or on `brokers/default`.
const BROKER_CONFIGS_MAX: usize = 256;
/// The maximum total length of their names and values.
const BROKER_CONFIG_BYTES_MAX: usize = 1 << 20;

/// A set of config edits that is applied atomically to one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterConfigs {
    pub resource: ConfigResource,
    /// At most one edit per config.
    pub edits: Vec<ConfigEdit>,
}

/// The resource whose configs are changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigResource {
    Topic(TopicRef),
    /// Any other resource. A broker does not need to be registered.
    Scope(Scope),
}

/// A change to a single config.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigEdit {
    pub name: String,
    pub action: ConfigAction,
    /// Empty for a deletion.
    pub value: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigAction {
    /// Replaces the value.
    Set,
    /// Removes the override, restoring the default.
    Delete,
    /// Adds items to the effective value of a list config.
    Append,
    /// Removes items from the effective value of a list config.
    Subtract,
}

impl Body for AlterConfigs {
    fn since(&self) -> FeatureLevel {
        let scope = self.resource.scope();
        let is_common_scope = matches!(
            scope,
            None | Some(Scope::Broker(_) | Scope::User(_) | Scope::Controller(_) | Scope::Flags)
        );
        let needs_kafka = |edit: &ConfigEdit| {
            NamedConfig::find(scope, &edit.name).is_ok_and(|found| found.needs_kafka)
        };
        if self.check_by(Rules::LEVEL_6).is_err() && self.check_by(Rules::WIDEST).is_ok() {
            LEVEL_7
        } else if is_common_scope && !self.edits.iter().any(needs_kafka) {
            FeatureLevel::ZERO
        } else {
            FeatureLevel::DATA_PROTECTION
        }
    }

    fn check(&self) -> Result<(), Rejection> {
        // Level 6 accepts any value for the names of the later controller configs.
        self.check_by(Rules::LEVEL_6)
            .or_else(|_| self.check_by(Rules::WIDEST))
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let edits = vec![
            fixtures::edit(ConfigAction::Set, "ssl.key.password", "secret"),
            fixtures::edit(ConfigAction::Delete, "num.io.threads", ""),
            fixtures::edit(ConfigAction::Append, "ssl.cipher.suites", "a,b"),
            fixtures::edit(ConfigAction::Subtract, "ssl.enabled.protocols", "TLSv1.2"),
        ];
        let resource = ConfigResource::Scope(Scope::Broker(Some(crate::rows::ids::BrokerId(0))));
        Some((Self { resource, edits }, Reply::ConfigsAltered(4)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        use ConfigAction::{Append, Delete, Set, Subtract};
        let edits = [
            (Set, MIN_INSYNC_REPLICAS, "2"),
            (Delete, MIN_INSYNC_REPLICAS, ""),
            (Set, "unclean.leader.election.enable", "true"),
            (Append, "cleanup.policy", "compact"),
            (Subtract, "cleanup.policy", "delete"),
            (Set, "ssl.key.password", "secret"),
        ];
        let (action, name, value) = generators::one_of(rng, &edits);
        let resource = if rng.once_in(3) {
            ConfigResource::Scope(Scope::Broker(None))
        } else {
            ConfigResource::Topic(generators::topic(rng))
        };
        let edits = vec![fixtures::edit(action, name, value)];
        Some(Self { resource, edits })
    }
}

impl AlterConfigs {
    /// Returns a fingerprint that excludes sensitive values. Fingerprints are stored in the
    /// database, where a reader could otherwise use them to guess a password.
    pub fn fingerprint(&self) -> Fingerprint {
        let is_broker = matches!(self.resource.scope(), Some(Scope::Broker(_)));
        let mut redacted = self.clone();
        for edit in redacted
            .edits
            .iter_mut()
            .filter(|edit| is_broker && may_be_sensitive(&edit.name))
        {
            edit.value.clear();
        }
        Fingerprint::of(&[b"ALTER_CONFIGS", &redacted.to_message().encode_to_vec()])
    }

    /// Checks a request that no Kafka broker has validated. Deletions are always allowed, so that a
    /// broker that no longer starts can be repaired.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first config that only a broker can validate.
    pub fn check_without_broker(&self, image: &Image) -> Result<(), Rejection> {
        let Some(scope @ Scope::Broker(_)) = self.resource.scope() else {
            return Ok(());
        };
        for edit in &self.edits {
            let config = NamedConfig::find(Some(scope), &edit.name)?;
            let adds = matches!(edit.action, ConfigAction::Set | ConfigAction::Append);
            if adds && config.name == CORDONED_DIRS {
                cordoned_dirs::check_without_broker(image, scope, &edit.value)?;
            }
            if edit.action != ConfigAction::Delete && config.needs_broker_validation() {
                let rule = "only a broker can check that it would still start with this config; \
                            set it with kafka-configs.sh --bootstrap-server";
                return Err(invalid_name(&edit.name, rule));
            }
        }
        Ok(())
    }

    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let mut decision = self.evaluate(context)?;
        // Only the controller edits a deleted topic, to undo what it has set for a move.
        if let ConfigResource::Topic(topic) = &self.resource {
            context.topic(topic)?;
        }
        self.check_policies(context.image, &decision.changes)?;
        decision.changes.extend(undo::disown(context.image, self)?);
        Ok(decision)
    }

    /// Evaluates the edits, whatever a move has recorded about these configs.
    pub(super) fn evaluate(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        if !context.image.serves_kafka() {
            self.check_without_kafka(context.image)?;
        }
        self.check_by(Rules::of(context.image))?;
        let (changed, mut changes) = match &self.resource {
            ConfigResource::Topic(topic) => self.of_topic(context, context.stored_topic(topic)?)?,
            ConfigResource::Scope(scope) => self.of_scope(context.image, scope)?,
        };
        if changed.contains(&MIN_INSYNC_REPLICAS) {
            let affected = self.affected_partitions(context.image);
            let after = with_changes(context.image, &changes)?;
            changes.extend(under_new_min_isr(&after, &affected));
        }
        Ok(Decision::new(
            Reply::ConfigsAltered(count(changed.len())),
            changes,
        ))
    }

    /// Whether the command only edits configs that can bring a partition back online. Such edits
    /// are exempt from the state budget.
    pub(crate) fn only_affects_elections(&self) -> bool {
        self.edits.iter().all(|edit| {
            matches!(
                self.setting_of(edit),
                Some(MIN_INSYNC_REPLICAS | UNCLEAN_LEADER_ELECTION)
            )
        })
    }

    /// Returns the canonical name of the config that an edit changes.
    fn setting_of<'a>(&self, edit: &'a ConfigEdit) -> Option<&'a str> {
        let config = NamedConfig::find(self.resource.scope(), &edit.name);
        config.ok().map(|config| config.name)
    }

    /// Returns the partitions that the command may need to update.
    pub(super) fn affected_partitions<'a>(&self, image: &'a Image) -> Vec<&'a Arc<Partition>> {
        let sets_min_isr = |edit| self.setting_of(edit) == Some(MIN_INSYNC_REPLICAS);
        // Below level 6, reassigning partitions count towards the batch limit whichever config is
        // edited.
        if image.feature_level() >= FeatureLevel::DATA_PROTECTION
            && !self.edits.iter().any(sets_min_isr)
        {
            return Vec::new();
        }
        let ConfigResource::Topic(topic) = &self.resource else {
            return image.partitions_depending_on_min_isr(None);
        };
        let of_topic = |topic: &Arc<Topic>| image.partitions_depending_on_min_isr(Some(topic.id));
        image.topic(topic).map_or_default(of_topic)
    }

    /// Evaluates the edits for a topic. Returns the names of the changed configs and the row
    /// changes.
    fn of_topic(
        &self,
        context: &Context<'_>,
        old: &Topic,
    ) -> Result<(Vec<&str>, Vec<Change>), Rejection> {
        let (rules, serves_kafka) = (Rules::of(context.image), context.image.serves_kafka());
        let (mut changed, mut topic) = (Vec::new(), old.clone());
        for edit in &self.edits {
            let config = rules.find(None, &edit.name)?;
            let NamedConfig { name, spec, .. } = config;
            let value = edit.result(spec, context.image.topic_setting(old, name))?;
            if let Some(value) = value.as_deref().filter(|_| serves_kafka) {
                rules.check_for_kafka(config, None, value)?;
            }
            if value.as_deref() != old.configs.own(name) {
                changed.push(name);
                topic.configs.put(name, value);
            }
        }
        // Kafka brokers use the lower of this config and the replica count.
        if changed.contains(&MIN_INSYNC_REPLICAS) && !serves_kafka {
            let first = context.partition(old, PartitionId(0))?;
            topic.configs.check_min_insync(first.target().len())?;
        }
        if context.image.feature_level() >= FeatureLevel::DATA_PROTECTION {
            conflicts::check_topic(&changed, |name| context.image.topic_setting(&topic, name))?;
        }
        conflicts::check_tiered(context.image, Some(old), &topic, &changed)?;
        let row = (!changed.is_empty()).then(|| Change::PutTopic(Arc::new(topic)));
        Ok((changed, Vec::from_iter(row)))
    }

    fn of_scope(
        &self,
        image: &Image,
        scope: &Scope,
    ) -> Result<(Vec<&str>, Vec<Change>), Rejection> {
        let (mut changed, mut changes) = (Vec::new(), Vec::new());
        for edit in &self.edits {
            let config = Rules::of(image).find(Some(scope), &edit.name)?;
            let NamedConfig { name, spec, .. } = config;
            let effective = image.layers(scope, name, spec).next();
            let value = edit.result(spec, effective.map(|(_, value)| value))?;
            if image.serves_kafka() {
                match &value {
                    Some(value) => config.check_for_kafka(Some(scope), value)?,
                    None if name == MIN_INSYNC_REPLICAS => {
                        let rule = "the cluster-wide value cannot be deleted, because brokers \
                                    would fall back to their own; set another value instead";
                        return Err(invalid_name(name, rule));
                    }
                    None => {}
                }
            }
            if let Some(paths) = value.as_deref().filter(|_| name == CORDONED_DIRS) {
                cordoned_dirs::check(image, paths)?;
            }
            // An unchanged password is reported as changed, so that the response cannot confirm a
            // guess. A Kafka broker reloads a renewed key store when its location is set again.
            let is_equal = value.as_deref() == image.property(scope, name);
            let is_reload = image.serves_kafka() && name.ends_with("store.location");
            if is_equal && !((spec.is_sensitive() || is_reload) && value.is_some()) {
                continue;
            }
            changed.push(name);
            let (scope, name) = (scope.clone(), name.to_owned());
            changes.push(match value {
                Some(value) => Change::PutProperty(Arc::new(Property { scope, name, value })),
                None => Change::DeleteProperty(scope.key(&name)),
            });
        }
        if image.feature_level() >= FeatureLevel::DATA_PROTECTION {
            let after = with_changes(image, &changes)?;
            conflicts::check_broker(&changed, |name| after.setting(scope, name))?;
            if image.serves_kafka() {
                check_kafka_scope(&after, scope)?;
            }
            match scope {
                _ if image.feature_level() < LEVEL_7 => {}
                Scope::Broker(None) => controller::check(image, &after, &changed)?,
                Scope::Group(_) => group_ranges::check_group(&after, scope, &changed)?,
                _ => {}
            }
        }
        Ok((changed, changes))
    }
}

/// Checks the rules that span several configs of a Kafka broker.
fn check_kafka_scope(image: &Image, scope: &Scope) -> Result<(), Rejection> {
    let Scope::Broker(broker) = scope else {
        return Ok(());
    };
    let rows = || image.configs_in(scope);
    let bytes: usize = rows().map(|row| row.name.len() + row.value.len()).sum();
    if rows().count() > BROKER_CONFIGS_MAX || bytes > BROKER_CONFIG_BYTES_MAX {
        let rule = format!(
            "a broker can have at most {BROKER_CONFIGS_MAX} configs with a total of \
             {BROKER_CONFIG_BYTES_MAX} bytes; delete some first"
        );
        let code = RejectionCode::InvalidConfig;
        return Err(Rejection::new(code, "name", scope, &rule));
    }
    match broker {
        Some(_) => conflicts::check_kafka_broker(image, scope),
        None => conflicts::check_kafka_brokers(image),
    }
}

/// Updates partitions after a change to `min.insync.replicas`. A lower value may complete a
/// reassignment. It may also let a leader advance the high watermark again, after which the
/// eligible replicas no longer hold every committed record.
fn under_new_min_isr(after: &Image, partitions: &[&Arc<Partition>]) -> Vec<Change> {
    let revised = |old: &&Arc<Partition>| successor(after, old, Partition::clone(old));
    let revised = partitions.iter().filter_map(revised);
    revised.map(Change::PutPartition).collect()
}

fn with_changes(image: &Image, changes: &[Change]) -> Result<Image, Rejection> {
    let mut after = image.clone();
    after.update(changes)?;
    Ok(after)
}

impl ConfigResource {
    /// Returns `None` for a topic.
    pub fn scope(&self) -> Option<&Scope> {
        match self {
            Self::Topic(_) => None,
            Self::Scope(scope) => Some(scope),
        }
    }
}

wire_struct! { AlterConfigs = AlterConfigs { resource, edits } }
wire_struct! { ConfigEdit = ConfigEdit { name, action, value } }
wire_list!(ConfigEdit);
wire_choice! { "config action": ConfigAction { Set = 0, Delete = 1, Append = 2, Subtract = 3 } }

impl Wire for ConfigResource {
    type Message = Option<message::ConfigResource>;

    fn to_message(&self) -> Self::Message {
        let (topic, scope) = match self {
            Self::Topic(topic) => (topic.to_message(), String::new()),
            Self::Scope(scope) => (None, scope.to_message()),
        };
        Some(message::ConfigResource { topic, scope })
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let message = present("config resource", message)?;
        match message.topic {
            None => Scope::from_message(message.scope).map(Self::Scope),
            topic => TopicRef::from_message(topic).map(Self::Topic),
        }
    }
}
