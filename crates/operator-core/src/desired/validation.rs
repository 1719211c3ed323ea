//! Spec validation that the API server cannot perform. Without it, an invalid value would only show
//! up as a pod that fails to start.

use std::collections::BTreeSet;

use dmq_crd::quantity::Quantity;
use dmq_crd::{DmqMetadataCluster, ExternalPostgres, StoreKind};
use dmq_settings::{Setting, spec_config, table};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ResourceRequirements;

use super::effective;
use super::format::{
    is_cluster_id, is_database_name, is_domain, is_image, is_label_key, is_label_value,
    is_service_name, is_version,
};
use super::meta::Desired;
use super::{broker_connection, config, pod};
use crate::schedule::Schedule;
use crate::settings::Settings;

/// The highest node ID, which yields the longest database name.
const ID_MAX: &str = "7";

/// Validates the spec and returns one message per violation, naming the field, the value and the
/// rule.
pub fn invalid(cluster: &DmqMetadataCluster, settings: &Settings) -> Vec<String> {
    let mut found = Violations::default();
    names(cluster, settings, &mut found);
    images(cluster, settings, &mut found);
    volumes(cluster, &mut found);
    let store = cluster.spec.store.kind();
    let rule = "must set exactly one of postgres.sidecar, postgres.external or sqlite";
    found.unless(store.is_some(), "spec.store", "", rule);
    if let StoreKind::External(external) = effective::store(cluster) {
        external_postgres(cluster, settings, external, &mut found);
    }
    configuration(cluster, &mut found);
    window(cluster, &mut found);
    pods(cluster, &mut found);
    super_users(cluster, &mut found);
    found.0
}

#[derive(Default)]
struct Violations(Vec<String>);

impl Violations {
    /// Records a violation unless `holds` is true.
    fn unless(&mut self, holds: bool, field: &str, value: &str, rule: &str) {
        if !holds {
            self.0.push(format!("{field} is '{value}': {rule}"));
        }
    }
}

fn names(cluster: &DmqMetadataCluster, settings: &Settings, found: &mut Violations) {
    let name = cluster.instance();
    found.unless(
        is_service_name(name),
        "metadata.name",
        name,
        "must start with a letter and contain only a-z, 0-9 and '-', because it is used as a \
         Service name",
    );
    let domain = effective::cluster_domain(cluster, settings);
    let last = cluster.spec.replicas - 1;
    found.unless(
        is_domain(domain) && effective::host(cluster, settings, last).len() <= 253,
        "spec.clusterDomain",
        domain,
        "must be a DNS domain such as cluster.local, short enough for pod hostnames to fit in \
         253 characters",
    );
    let id = cluster.spec.cluster_id.as_deref();
    let id = id.filter(|id| !is_cluster_id(id));
    found.unless(
        id.is_none(),
        "spec.clusterId",
        id.unwrap_or_default(),
        "must be 1 to 64 letters, digits, underscores or hyphens, and may end in ==",
    );
}

fn images(cluster: &DmqMetadataCluster, settings: &Settings, found: &mut Violations) {
    let version = effective::version(cluster, settings);
    let rule = "must be a version such as 0.7.0";
    found.unless(is_version(version), "spec.version", version, rule);
    let image = effective::image(cluster, settings);
    let rule = "repository, tag and digest do not form a valid image name";
    found.unless(is_image(&image), "spec.image", &image, rule);
    if let StoreKind::Sidecar(sidecar) = effective::store(cluster) {
        let image = sidecar.image.as_ref().unwrap_or(&settings.postgres_image);
        let field = "spec.store.postgres.sidecar.image";
        found.unless(is_image(image), field, image, "must be a valid image name");
    }
}

fn volumes(cluster: &DmqMetadataCluster, found: &mut Violations) {
    let rule = "must be a Kubernetes quantity such as 10Gi";
    let size = &cluster.spec.storage.size;
    found.unless(is_quantity(size), "spec.storage.size", size, rule);
    if let Some(request) = effective::storage(cluster) {
        let field = "spec.store: storage.size";
        found.unless(is_quantity(&request.size), field, &request.size, rule);
    }
}

fn external_postgres(
    cluster: &DmqMetadataCluster,
    settings: &Settings,
    external: &ExternalPostgres,
    found: &mut Violations,
) {
    let field = |name: &str| format!("spec.store.postgres.external.{name}");
    let host = &external.host;
    let rule = "must be a hostname or IP address, without port, user or path";
    let is_host = is_domain(host) || host.parse::<std::net::IpAddr>().is_ok();
    found.unless(is_host, &field("host"), host, rule);

    let template = &external.database_template;
    let rule = "must contain {id}, because each node needs its own database";
    found.unless(
        template.contains("{id}"),
        &field("databaseTemplate"),
        template,
        rule,
    );
    let desired = Desired::new(cluster, settings, "");
    let longest = config::database(&desired, external).replace("{id}", ID_MAX);
    let rule = format!(
        "expands to '{longest}', but a database name must be at most 63 letters, digits, '_' or \
         '-' and start with a letter or '_'; the supported placeholders are {{name}}, \
         {{namespace}} and {{id}}"
    );
    found.unless(
        is_database_name(&longest),
        &field("databaseTemplate"),
        template,
        &rule,
    );
}

fn configuration(cluster: &DmqMetadataCluster, found: &mut Violations) {
    let mut specific = broker_connection::violations(cluster);
    specific.extend(listener_settings(cluster));
    for (setting, rule) in &specific {
        let value = cluster.spec.config.get(setting.path);
        let value = value.map_or_else(|| "not set".to_owned(), |value| format!("'{value}'"));
        let message = format!("spec.config[{setting}] is {value}: must be {rule}");
        found.0.push(message);
    }
    for (key, value) in &cluster.spec.config {
        if specific.iter().any(|(setting, _)| setting.path == key) {
            continue;
        }
        let setting = spec_config::all()
            .find(|setting| setting.path == key)
            .or_else(|| broker_connection::find(key));
        let rule = setting.map_or_else(
            || "this key is unknown or managed by the operator".to_owned(),
            |setting| format!("must be {}", setting.rule()),
        );
        let holds = setting.is_some_and(|setting| setting.accepts(value));
        // The operator manages this key, so it is always rejected, and it may have a password.
        let is_secret = key == table::STORE_URL.path;
        let shown = if is_secret { "***" } else { value };
        found.unless(holds, &format!("spec.config[{key}]"), shown, &rule);
    }
}

/// Returns the settings of the listener whose kind accepts more than a node does.
fn listener_settings(cluster: &DmqMetadataCluster) -> impl Iterator<Item = (Setting, String)> {
    let check = |setting: Setting, holds: fn(&str) -> bool, rule: &str| {
        let value = cluster.spec.config.get(setting.path)?;
        (!holds(value)).then(|| (setting, rule.to_owned()))
    };
    let name = check(
        table::KAFKA_LISTENER_NAME,
        |name| !name.is_empty() && is_label_value(name),
        "a listener name, such as CONTROLLER",
    );
    let users = check(
        table::KAFKA_SASL_PLAIN_USERS_FILE,
        |file| broker_connection::secret_key(file).is_some(),
        "the name of a Secret and one of its keys, such as kafka-users/users.yaml",
    );
    let token_key = check(
        table::KAFKA_TOKENS_SECRET_KEY_FILE,
        |file| broker_connection::secret_key(file).is_some(),
        "the name of a Secret and one of its keys, such as kafka-tokens/secret-key",
    );
    name.into_iter().chain(users).chain(token_key)
}

fn window(cluster: &DmqMetadataCluster, found: &mut Violations) {
    let Some(window) = &cluster.spec.update_strategy.maintenance_window else {
        return;
    };
    let schedule = Schedule::parse(&window.schedule).ok();
    let first = schedule.and_then(|schedule| schedule.next(Timestamp::UNIX_EPOCH));
    found.unless(
        first.is_some(),
        "spec.updateStrategy.maintenanceWindow.schedule",
        &window.schedule,
        "must be a cron expression that matches a real date, such as 0 3 * * SUN",
    );
}

fn pods(cluster: &DmqMetadataCluster, found: &mut Violations) {
    let given = &cluster.spec.pod;
    let mut seen = BTreeSet::new();
    let sections = table::sections();
    for variable in &given.env {
        let name = &variable.name;
        let is_section = |first: &str| sections.iter().any(|section| section == first);
        let ours = name
            .split_once('_')
            .is_some_and(|(first, _)| is_section(first));
        let rule = "variables with this prefix configure the node; use spec.config instead";
        found.unless(!ours, "spec.pod.env", name, rule);
        let rule = "duplicate name; each variable may be set only once";
        found.unless(seen.insert(name), "spec.pod.env", name, rule);
    }
    for (key, value) in &given.labels {
        let rule = "the key and value must form a valid Kubernetes label";
        let holds = is_label_key(key) && is_label_value(value);
        found.unless(holds, &format!("spec.pod.labels[{key}]"), value, rule);
    }
    for key in given.annotations.keys() {
        let rule = "this annotation key is invalid or reserved";
        let holds = is_label_key(key) && key != pod::KUBECTL_RESTARTED_AT;
        found.unless(holds, "spec.pod.annotations", key, rule);
    }
    resources("spec.pod.resources", given.resources.as_ref(), found);
    if let StoreKind::Sidecar(sidecar) = effective::store(cluster) {
        let field = "spec.store.postgres.sidecar.resources";
        resources(field, sidecar.resources.as_ref(), found);
    }
}

/// The node reads the super users as one list, so a separator in a name would add a principal.
/// It also does not start with a malformed one.
fn super_users(cluster: &DmqMetadataCluster, found: &mut Violations) {
    for user in cluster.spec.kafka.iter().flat_map(|it| &it.super_users) {
        let name = user.strip_prefix("User:").unwrap_or_default();
        let is_list = name
            .split(',')
            .skip(1)
            .any(|rest| rest.trim().starts_with("User:"));
        let is_separator = |letter: char| letter == ';' || letter.is_control();
        let holds =
            !name.is_empty() && name == name.trim() && !is_list && !name.contains(is_separator);
        let rule = "must be one User:name, without semicolons, control characters or spaces around \
                    the name";
        let shown = user.escape_debug().to_string();
        found.unless(holds, "spec.kafka.superUsers", &shown, rule);
    }
}

fn is_quantity(text: &str) -> bool {
    Quantity::parse(text).is_some()
}

fn resources(field: &str, given: Option<&ResourceRequirements>, found: &mut Violations) {
    let Some(given) = given else { return };
    for (kind, amounts) in [("requests", &given.requests), ("limits", &given.limits)] {
        for (resource, amount) in amounts.iter().flatten() {
            let field = format!("{field}.{kind}.{resource}");
            let rule = "must be a Kubernetes quantity such as 500m or 1Gi";
            found.unless(is_quantity(&amount.0), &field, &amount.0, rule);
        }
    }
}
