//! A pod's PVCs, volumes and mount paths.

use std::collections::BTreeMap;

use dmq_crd::{StorageRequest, StoreKind, names};
use k8s_openapi::api::core::v1::{
    ConfigMapVolumeSource, EmptyDirVolumeSource, KeyToPath, PersistentVolumeClaim,
    PersistentVolumeClaimSpec, PersistentVolumeClaimVolumeSource, SecretVolumeSource, Volume,
    VolumeMount, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::effective;
use super::meta::Desired;

/// Name of the volume and claim template for the Raft log.
pub const LOG: &str = "log";
/// Name of the volume and claim template for the database.
pub const DATA: &str = "data";
pub(super) const CONFIG: &str = "config";
pub(super) const OPERATOR_TOKEN: &str = "operator-token";
pub(super) const TMP: &str = "tmp";
pub(super) const POSTGRES_TMP: &str = "postgres-tmp";
pub(super) const POSTGRES_SOCKET: &str = "postgres-socket";
/// Volume that holds the password for an external database.
pub(super) const STORE_CREDENTIALS: &str = "store-credentials";
/// Volume that holds the CA certificate of an external database.
pub(super) const STORE_CA: &str = "store-ca";

pub(super) const LOG_DIR: &str = "/var/lib/dmq/log";
pub(super) const DATA_DIR: &str = "/var/lib/dmq/data";
pub(super) const CONFIG_DIR: &str = "/etc/dmq";
pub(super) const TOKEN_DIR: &str = "/etc/dmq-token";
pub(super) const CREDENTIALS_DIR: &str = "/etc/dmq-store";
pub(super) const CA_DIR: &str = "/etc/dmq-store-ca";
/// Secret key and file name of the database password.
pub(super) const PASSWORD: &str = "password";
/// Secret key and file name of the database CA certificate.
pub(super) const CA_FILE: &str = "ca.crt";
/// Mount path of [`POSTGRES_SOCKET`] in the node container.
pub(super) const SOCKET_DIR: &str = "/run/dmq-postgres";
/// Mount path of [`POSTGRES_SOCKET`] in the sidecar, where `psql` looks by default.
pub(super) const SIDECAR_SOCKET_DIR: &str = "/var/run/postgresql";

/// Makes Secret files readable by the owner and the pod's `fsGroup`.
pub(super) const SECRET_MODE: i32 = 0o440;

/// Builds the StatefulSet's volume claim templates, with `sizes` overriding the sizes in the spec.
/// The templates are immutable, including their labels.
pub(super) fn claim_templates(
    desired: &Desired<'_>,
    sizes: &BTreeMap<String, String>,
) -> Vec<PersistentVolumeClaim> {
    let storage = &desired.cluster.spec.storage;
    let log = StorageRequest {
        size: storage.size.clone(),
        storage_class_name: storage.storage_class_name.clone(),
    };
    let requests = [
        (LOG, Some(&log)),
        (DATA, effective::storage(desired.cluster)),
    ];
    let claim = |(name, request): (&str, Option<&StorageRequest>)| {
        let request = request?;
        let size = sizes.get(name).unwrap_or(&request.size);
        Some(claim(
            desired,
            name,
            size,
            request.storage_class_name.clone(),
        ))
    };
    requests.into_iter().filter_map(claim).collect()
}

fn claim(
    desired: &Desired<'_>,
    name: &str,
    size: &str,
    storage_class_name: Option<String>,
) -> PersistentVolumeClaim {
    let size = ("storage".to_owned(), Quantity(size.to_owned()));
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some(desired.labels()),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name,
            resources: Some(VolumeResourceRequirements {
                requests: Some(BTreeMap::from([size])),
                limits: None,
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}

/// Returns the pod's volumes, other than its PVCs.
pub(super) fn volumes(desired: &Desired<'_>) -> Vec<Volume> {
    let name = desired.name();
    let mut volumes = vec![
        config_map(CONFIG, desired.config_name()),
        secret(OPERATOR_TOKEN, names::operator_token(name), &[]),
        empty(TMP),
    ];
    match effective::store(desired.cluster) {
        StoreKind::Sqlite(_) => {}
        StoreKind::Sidecar(_) => volumes.extend([empty(POSTGRES_SOCKET), empty(POSTGRES_TMP)]),
        StoreKind::External(external) => {
            let credentials = external.credentials_secret_ref.name.clone();
            volumes.push(secret(STORE_CREDENTIALS, credentials, &[PASSWORD]));
            let ca = external.ca_secret_ref.as_ref();
            volumes.extend(ca.map(|ca| secret(STORE_CA, ca.name.clone(), &[CA_FILE])));
        }
    }
    let extra = [desired.protection_volumes(), desired.java_volumes()].concat();
    volumes.extend(extra.into_iter().map(|(volume, _)| volume));
    volumes
}

pub(super) fn mount(name: &str, path: &str) -> VolumeMount {
    VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        ..VolumeMount::default()
    }
}

pub(super) fn mount_read_only(name: &str, path: &str) -> VolumeMount {
    VolumeMount {
        read_only: Some(true),
        ..mount(name, path)
    }
}

pub(super) fn pvc_volume(volume: &str, claim_name: String) -> Volume {
    Volume {
        name: volume.to_owned(),
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name,
            read_only: None,
        }),
        ..Volume::default()
    }
}

pub(super) fn empty(name: &str) -> Volume {
    Volume {
        name: name.to_owned(),
        empty_dir: Some(EmptyDirVolumeSource::default()),
        ..Volume::default()
    }
}

/// Builds a ConfigMap volume. Mount it as a directory, because Kubernetes does not update `subPath`
/// mounts.
pub(super) fn config_map(volume: &str, name: String) -> Volume {
    Volume {
        name: volume.to_owned(),
        config_map: Some(ConfigMapVolumeSource {
            name,
            ..ConfigMapVolumeSource::default()
        }),
        ..Volume::default()
    }
}

pub(super) fn secret(volume: &str, name: String, keys: &[&str]) -> Volume {
    let item = |key: &&str| KeyToPath {
        key: (*key).to_owned(),
        path: (*key).to_owned(),
        mode: None,
    };
    Volume {
        name: volume.to_owned(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(name),
            default_mode: Some(SECRET_MODE),
            items: Some(keys.iter().map(item).collect()).filter(|items: &Vec<_>| !items.is_empty()),
            optional: None,
        }),
        ..Volume::default()
    }
}
