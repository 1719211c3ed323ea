//! The `kafka.brokers.*` keys of `spec.config`, where the value of a file is `SECRET/KEY`.
//!
//! Stored resources may have the keys' former names, `kafka.sizes.*`, which a node rejects. Only
//! this module knows them.

use dmq_crd::DmqMetadataCluster;
use dmq_settings::broker_connection::{self, Conflict, ListenerTls};
use dmq_settings::{Setting, table};
use k8s_openapi::api::core::v1::{
    KeyToPath, ProjectedVolumeSource, SecretProjection, Volume, VolumeMount, VolumeProjection,
};

use super::effective;
use super::format::{is_domain, is_label_value};
use super::volumes::{SECRET_MODE, mount_read_only};
use crate::settings::Settings;
use crate::version::{OLDEST_SUPPORTED, Release, release};

/// It keeps its former name, because a change would restart the pods.
const VOLUME: &str = "kafka-sizes";
const DIR: &str = "/etc/dmq-kafka-sizes";

/// The first release whose nodes reject the former names.
const WITHOUT_FORMER_NAMES: Release = (0, 7, 0);

/// Returns the node's settings, with the paths at which the files are mounted.
///
/// An image that is known to contain 0.6 gets the former names, as it did from that release's
/// operator, so that upgrading only the operator restarts no pod. Every supported release reads the
/// current ones.
pub(super) fn settings<'a>(
    cluster: &'a DmqMetadataCluster,
    operator: &Settings,
) -> impl Iterator<Item = (Setting, String)> + use<'a> {
    let image = effective::version_of_image(cluster, operator).and_then(release);
    let keeps_former_names =
        image.is_some_and(|image| (OLDEST_SUPPORTED..WITHOUT_FORMER_NAMES).contains(&image));
    given(cluster).map(move |(setting, value)| {
        let name = setting
            .former()
            .filter(|_| keeps_former_names)
            .unwrap_or(setting);
        if is_file(setting) {
            (name, format!("{DIR}/{}", file_name(setting)))
        } else {
            (name, value.to_owned())
        }
    })
}

/// Returns the volume with the files. They are optional, because a node must start without
/// this connection.
pub(super) fn volume(cluster: &DmqMetadataCluster) -> Option<(Volume, VolumeMount)> {
    let source = |(setting, value): (Setting, &str)| {
        let (name, key) = secret_key(value).filter(|_| is_file(setting))?;
        let item = KeyToPath {
            key: key.to_owned(),
            path: file_name(setting).to_owned(),
            mode: None,
        };
        Some(VolumeProjection {
            secret: Some(SecretProjection {
                name: name.to_owned(),
                items: Some(vec![item]),
                optional: Some(true),
            }),
            ..VolumeProjection::default()
        })
    };
    let sources: Vec<_> = given(cluster).filter_map(source).collect();
    if sources.is_empty() {
        return None;
    }
    let volume = Volume {
        name: VOLUME.to_owned(),
        projected: Some(ProjectedVolumeSource {
            default_mode: Some(SECRET_MODE),
            sources: Some(sources),
        }),
        ..Volume::default()
    };
    Some((volume, mount_read_only(VOLUME, DIR)))
}

/// Returns each setting that is missing or wrong in a way that its kind does not show, with a
/// description of a valid value.
pub(super) fn violations(cluster: &DmqMetadataCluster) -> Vec<(Setting, String)> {
    let found = conflicts(cluster).into_iter();
    found
        .map(|(setting, rule)| (as_written(cluster, setting), rule))
        .collect()
}

fn conflicts(cluster: &DmqMetadataCluster) -> Vec<(Setting, String)> {
    let value = |setting: &Setting| value(cluster, *setting);
    let listener = table::KAFKA_BROKERS_LISTENER;
    let Some(kafka) = &cluster.spec.kafka else {
        let rule = |(setting, _)| (setting, "unset, because spec.kafka is not set".to_owned());
        return given(cluster).map(rule).collect();
    };
    let mut found = Vec::new();
    if value(&listener).is_none()
        && broker_connection::SECURITY
            .iter()
            .all(|it| value(it).is_none())
    {
        return found;
    }
    if !value(&listener).is_some_and(|name| !name.is_empty() && is_label_value(name)) {
        let rule = "the name of one of the brokers' listeners, such as PLAINTEXT or BROKER";
        found.push((listener, rule.to_owned()));
    }
    for file in broker_connection::FILES {
        if value(&file).is_some_and(|text| secret_key(text).is_none()) {
            let rule = "the name of a Secret and one of its keys, such as kafka-tls/ca.crt";
            found.push((file, rule.to_owned()));
        }
    }
    let own = if kafka.has_tls() {
        ListenerTls::WithCa
    } else {
        ListenerTls::Disabled
    };
    let protocol = table::KAFKA_BROKERS_SECURITY_PROTOCOL;
    match broker_connection::protocol(value(&protocol), |it| value(it).is_some(), own) {
        Ok(_) => {}
        Err(Conflict::Protocol(rule)) => found.push((protocol, rule)),
        Err(Conflict::Missing(setting, rule)) => found.push((setting, rule.to_owned())),
    }
    found
}

/// Returns the setting that a key names, by its current or its former name.
pub(super) fn find(key: &str) -> Option<&'static Setting> {
    all()
        .find(|setting| setting.path == key)
        .or_else(|| Setting::formerly(key))
}

fn all() -> impl Iterator<Item = &'static Setting> {
    (table::SETTINGS.iter()).filter(|setting| setting.path.starts_with(broker_connection::PREFIX))
}

fn given(cluster: &DmqMetadataCluster) -> impl Iterator<Item = (Setting, &str)> {
    all().filter_map(|it| Some((*it, value(cluster, *it)?)))
}

pub(crate) fn value(cluster: &DmqMetadataCluster, setting: Setting) -> Option<&str> {
    let key = as_written(cluster, setting).path;
    cluster.spec.config.get(key).map(String::as_str)
}

/// Returns the setting under its former name if `spec.config` has only that.
fn as_written(cluster: &DmqMetadataCluster, setting: Setting) -> Setting {
    let is_set = |name: &Setting| cluster.spec.config.contains_key(name.path);
    match setting.former() {
        Some(former) if is_set(&former) && !is_set(&setting) => former,
        _ => setting,
    }
}

fn is_file(setting: Setting) -> bool {
    broker_connection::FILES
        .iter()
        .any(|file| file.path == setting.path)
}

fn file_name(setting: Setting) -> &'static str {
    setting.path.trim_start_matches(broker_connection::PREFIX)
}

/// Parses `SECRET/KEY`.
pub(super) fn secret_key(value: &str) -> Option<(&str, &str)> {
    let (name, key) = value.split_once('/')?;
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let is_key = !key.is_empty() && key.chars().all(is_allowed);
    (is_domain(name) && is_key).then_some((name, key))
}
