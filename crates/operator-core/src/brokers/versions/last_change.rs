//! Reads the annotations that record only a Secret's last change. A Secret that an earlier operator
//! wrote keeps them until its next renewal.

use dmq_crd::names::annotation;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};

use super::{EarlierVersion, PROPAGATION};

pub(super) fn read(secret: &ObjectMeta) -> Option<EarlierVersion> {
    let time = |key: &str| {
        secret
            .annotations
            .as_ref()?
            .get(key)?
            .parse::<Timestamp>()
            .ok()
    };
    let replaced_at = time(annotation::CHANGED_AT)?;
    let Time(created) = secret.creation_timestamp.as_ref()?;
    (replaced_at.duration_since(*created) > PROPAGATION).then(|| EarlierVersion {
        replaced_at,
        deadline: time(annotation::PREVIOUS_EXPIRY),
    })
}
