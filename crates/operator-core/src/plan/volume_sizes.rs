//! Determines the requested volume sizes and the expansion progress of each PVC. [`super::volumes`]
//! acts on the result.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use dmq_crd::{DmqMetadataClusterSpec, Reason, StoreKind, quantity};
use jiff::{SignedDuration, Timestamp};

use super::view::View;
use crate::desired;
use crate::observed::{Claim, Pod, Problem};

/// How long to wait for an online file system resize before concluding that the pod needs a
/// restart. A busy kubelet can take more than a minute.
const ONLINE_RESIZE_TIMEOUT: SignedDuration = SignedDuration::from_secs(120);

/// Sizes by volume claim template name.
type Sizes = BTreeMap<String, String>;

/// A volume size requested by the spec.
pub(super) struct RequestedSize<'a> {
    pub(super) template: &'static str,
    field: &'static str,
    pub(super) size: &'a str,
}

/// The expansion progress of a PVC.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// The volume is large enough.
    Grown,
    /// Expansion has not been requested yet.
    Small,
    /// Expansion is in progress.
    Growing,
    /// The file system will be resized when the pod restarts.
    WaitsForPod,
    /// Expansion did not complete before the deadline.
    Stuck,
}

/// Returns the sizes for the volume claim templates. An existing StatefulSet keeps its sizes, and a
/// new one gets the requested sizes.
pub(super) fn sizes(view: &View<'_>) -> Sizes {
    let mut sizes = sizes_in_use(view);
    if view.observed.stateful_set.is_none() {
        for asked in accepted(view) {
            if let Some(size) = sizes.get_mut(asked.template) {
                asked.size.clone_into(size);
            }
        }
    }
    sizes
}

/// Reports any requested sizes that are rejected.
pub(super) fn rejected(view: &View<'_>) -> Option<Problem> {
    let in_use = sizes_in_use(view);
    let asked = asked(view.spec()).into_iter();
    let rejected: Vec<String> = asked
        .filter_map(|asked| rejection_reason(view, &asked, &in_use))
        .collect();
    let message = format!(
        "{}. The rest of the spec is still applied",
        rejected.join("; ")
    );
    (!rejected.is_empty()).then(|| Problem::new(Reason::ResizeRejected, message))
}

/// Whether the pod must restart to resize a file system. A Ready pod waits until all volumes have
/// reached that point, so that leadership moves only once.
pub(super) fn needs_restart(view: &View<'_>, pod: &Pod) -> bool {
    let mut all = view.observed.claims.values();
    if all.all(|claim| claim.growth.pending_since.is_none()) {
        return false;
    }
    let mut needs_restart = false;
    for (ordinal, claim, size) in claims(view) {
        let is_own = view.pod_name(ordinal) == pod.name;
        match progress(view, ordinal, claim, size) {
            Progress::WaitsForPod => needs_restart |= is_own,
            Progress::Small | Progress::Growing if is_own || pod.ready => return false,
            _ => {}
        }
    }
    needs_restart
}

/// Whether the spec requests a larger size than this PVC has.
pub fn is_to_grow(spec: &DmqMetadataClusterSpec, template: &str, claim: &Claim) -> bool {
    let mut asked = asked(spec).into_iter();
    asked.any(|asked| asked.template == template && is_less(&claim.size, asked.size))
}

pub(super) fn progress(view: &View<'_>, ordinal: i32, claim: &Claim, size: &str) -> Progress {
    let growth = &claim.growth;
    let capacity = growth.capacity.as_ref().unwrap_or(&claim.size);
    if !is_less(capacity, size) {
        return Progress::Grown;
    }
    if !is_less(capacity, &claim.size) {
        return Progress::Small;
    }
    let started = view.pod(ordinal).map(|pod| pod.created);
    // A new pod mounts the file system, which triggers the resize.
    let is_older = |since: &Timestamp| started.is_none_or(|started| started <= *since);
    let asked_at = growth.asked_at.max(started);
    let is_late = asked_at.is_some_and(|asked_at| view.since(asked_at) >= view.deadline());
    match growth.pending_since.filter(is_older) {
        Some(since) if view.since(since) >= ONLINE_RESIZE_TIMEOUT => Progress::WaitsForPod,
        None if is_late => Progress::Stuck,
        _ => Progress::Growing,
    }
}

/// Returns the current pods' PVCs with their target sizes. Members that are unresponsive or have a
/// storage alarm come first, because their disk may be full.
pub(super) fn claims<'a>(view: &View<'a>) -> Vec<(i32, &'a Claim, &'a str)> {
    let claims = &view.observed.claims;
    let of = |asked: RequestedSize<'a>| {
        let key = move |ordinal| (asked.template.to_owned(), ordinal);
        let own = view.ordinals().filter_map(move |ordinal| {
            let claim = claims.get(&key(ordinal))?;
            Some((ordinal, claim, asked.size))
        });
        // Kubernetes can only resize bound PVCs.
        own.filter(|(_, claim, _)| claim.bound && !claim.terminating)
    };
    let mut all: Vec<_> = accepted(view).into_iter().flat_map(of).collect();
    all.sort_by_key(|(ordinal, ..)| {
        let member = view.member(*ordinal);
        let is_well = member.is_some_and(|member| !has_storage_alarm(&member.quorum.alarms));
        (is_well, *ordinal)
    });
    all
}

/// Whether any alarm concerns storage. Other alarms, such as one for a shared certificate, may be
/// active on every member.
fn has_storage_alarm(alarms: &[String]) -> bool {
    const STORAGE: [&str; 5] = [
        "NO_SPACE",
        "DISK_STALLED",
        "SNAPSHOT_FAILED",
        "SNAPSHOT_DAMAGED",
        "PROJECTION_STOPPED",
    ];
    alarms.iter().any(|alarm| STORAGE.contains(&alarm.as_str()))
}

/// Returns the requested sizes that are not rejected.
pub(super) fn accepted<'a>(view: &View<'a>) -> Vec<RequestedSize<'a>> {
    let in_use = sizes_in_use(view);
    let mut asked = asked(view.spec());
    asked.retain(|asked| rejection_reason(view, asked, &in_use).is_none());
    asked
}

/// Returns why a size is rejected, if it is.
fn rejection_reason(view: &View<'_>, asked: &RequestedSize<'_>, in_use: &Sizes) -> Option<String> {
    let (current, field) = (in_use.get(asked.template)?, asked.field);
    let what = format!(
        "cannot resize the {} volume from {current} to {}",
        asked.template, asked.size
    );
    if is_less(asked.size, current) {
        return Some(format!(
            "{what}: volumes cannot shrink, so set {field} back to {current}"
        ));
    }
    let mut claims = view.observed.claims.iter();
    let (_, claim) = claims.find(|((template, ordinal), claim)| {
        template == asked.template
            && view.ordinals().contains(ordinal)
            && claim.growth.refused_by_class
            && is_less(&claim.size, asked.size)
    })?;
    let why = match &claim.storage_class {
        Some(class) => format!(
            "StorageClass {class} does not allow expansion. Set allowVolumeExpansion: true on \
             it, or"
        ),
        None => "a volume without a StorageClass cannot be expanded, so".to_owned(),
    };
    Some(format!("{what}: {why} set {field} back to {current}"))
}

/// Returns the sizes of the StatefulSet's volume claim templates or, if there is no StatefulSet, of
/// the smallest PVCs.
fn sizes_in_use(view: &View<'_>) -> Sizes {
    if let Some(set) = &view.observed.stateful_set {
        return set.claim_sizes.clone();
    }
    let mut sizes = Sizes::new();
    for ((template, ordinal), claim) in &view.observed.claims {
        let smallest = sizes.get(template);
        let is_smaller = smallest.is_none_or(|smallest| is_less(&claim.size, smallest));
        if is_smaller && view.ordinals().contains(ordinal) {
            sizes.insert(template.clone(), claim.size.clone());
        }
    }
    sizes
}

fn asked(spec: &DmqMetadataClusterSpec) -> Vec<RequestedSize<'_>> {
    let log = RequestedSize {
        template: desired::LOG,
        field: "spec.storage.size",
        size: &spec.storage.size,
    };
    let (field, storage) = match spec.store.kind() {
        Some(StoreKind::Sqlite(sqlite)) => ("spec.store.sqlite.storage.size", &sqlite.storage),
        Some(StoreKind::Sidecar(sidecar)) => {
            ("spec.store.postgres.sidecar.storage.size", &sidecar.storage)
        }
        Some(StoreKind::External(_)) | None => return vec![log],
    };
    let data = RequestedSize {
        template: desired::DATA,
        field,
        size: &storage.size,
    };
    vec![log, data]
}

/// Whether `one` is smaller than `other`. Returns false if either is not a valid quantity.
pub(super) fn is_less(one: &str, other: &str) -> bool {
    quantity::compare(one, other) == Some(Ordering::Less)
}
