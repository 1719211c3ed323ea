//! Rules for version changes. An upgrade may go no further than the next minor or major release. A
//! downgrade is allowed only while the older release's feature level is still active.

use dmq_api::rest::features::FeaturesResponse;
use dmq_crd::Reason;
use dmq_crd::names::annotation;

use super::blocked::Blocked;
use super::view::View;
use super::{approval, features};
use crate::desired;
use crate::observed::{Leader, Member, Problem};
use crate::version::{OLDEST_SUPPORTED, Release, release};

/// Reports a quorum that runs, or would run, a release that this operator does not manage. Its
/// plans rely on what newer nodes report, and the current release rejects such nodes as peers.
pub(super) fn unsupported(view: &View<'_>) -> Option<Problem> {
    let (major, minor, patch) = OLDEST_SUPPORTED;
    let oldest = format!("{major}.{minor}.{patch}");
    let message = match running(view) {
        Some((found, running)) if found < OLDEST_SUPPORTED => format!(
            "the members run version {running}, but this operator requires {oldest} or later, so \
             it leaves the pods unchanged. Install operator {oldest}, upgrade the quorum to \
             {oldest} one minor release at a time, and then upgrade the operator again"
        ),
        _ => {
            let wanted = wanted(view).filter(|_| !is_unsafe_allowed(view))?;
            if release(wanted)? >= OLDEST_SUPPORTED {
                return None;
            }
            format!(
                "cannot run version {wanted}: this operator requires {oldest} or later. Change \
                 spec.version or spec.image.tag"
            )
        }
    };
    Some(Problem::new(Reason::UpgradeRejected, message))
}

/// Returns why the requested version is rejected, if it is. The comparison uses the lowest running
/// version, so that an unfinished rolling update can be reverted.
pub(super) fn rejected(view: &View<'_>) -> Option<Problem> {
    if !view.is_initialized() || is_unsafe_allowed(view) {
        return None;
    }
    let wanted = wanted(view)?;
    let to = release(wanted)?;
    let (from, running) = running(view)?;
    let rule = broken_rule(from, to, levels(view))?;
    let message = format!(
        "cannot roll out version {wanted}: the members run {running}, and {rule}. The pod \
         template is unchanged. Choose a different version, or override this check with the \
         annotation {}: \"true\"",
        annotation::ALLOW_UNSAFE_UPGRADE
    );
    Some(Problem::new(Reason::UpgradeRejected, message))
}

/// Applies the version rules to an image whose name contains no release, using the version reported
/// by the first updated pod.
pub(super) fn check_reported_version(view: &View<'_>, leader: &Leader) -> Result<(), Blocked> {
    let is_named = release_of_name(view).is_some();
    if is_named || is_unsafe_allowed(view) || approval::is_rollback(view) {
        return Ok(());
    }
    let versions = |is_new: bool| {
        let pods = view.pods();
        let pods = pods.filter(move |(_, pod)| view.is_outdated(pod) != is_new);
        lowest(pods.filter_map(|(ordinal, _)| view.member(ordinal)))
    };
    let (Some((from, running)), Some((to, found))) = (versions(false), versions(true)) else {
        return Ok(());
    };
    let Some(rule) = broken_rule(from, to, features::behind(leader)) else {
        return Ok(());
    };
    let message = format!(
        "rolling update paused: the image contains version {found}, the other members run \
         {running}, and {rule}. Choose a different image, or override this check with the \
         annotation {}: \"true\"",
        annotation::ALLOW_UNSAFE_UPGRADE
    );
    Err(Blocked::stop(Reason::UpgradeRejected, message))
}

fn is_unsafe_allowed(view: &View<'_>) -> bool {
    let cluster = &view.observed.cluster;
    let text = cluster.request(annotation::ALLOW_UNSAFE_UPGRADE);
    text.is_some_and(|text| text.eq_ignore_ascii_case("true"))
}

/// Returns the requested version, or `None` if a pod already runs the image, regardless of its
/// name.
fn wanted<'a>(view: &View<'a>) -> Option<&'a str> {
    let observed = view.observed;
    let (cluster, settings) = (&observed.cluster, &observed.settings);
    let image = &cluster.spec.image;
    if image.tag.is_some() || image.digest.is_some() {
        let name = desired::image(cluster, settings);
        let mut pods = observed.pods.values();
        if pods.any(|pod| pod.image.as_ref() == Some(&name)) {
            return None;
        }
    }
    let tagged = release_of_name(view);
    tagged.or_else(|| Some(desired::version(cluster, settings)))
}

fn release_of_name<'a>(view: &View<'a>) -> Option<&'a str> {
    desired::version_of_image(&view.observed.cluster, &view.observed.settings)
}

/// Returns the rule that this version change violates, if any. `levels` holds the active feature
/// level and the highest one the current release supports, and is set only if all members run that
/// release.
fn broken_rule(from: Release, to: Release, levels: Option<&FeaturesResponse>) -> Option<String> {
    let level = levels.map(|levels| (levels.feature_level, levels.supported_max));
    if to < from {
        return match level {
            None => Some(
                "a downgrade requires the controller to report the active feature level".to_owned(),
            ),
            Some((now, newest)) if now >= newest => Some(format!(
                "their data is at feature level {now}, which an older release may not support"
            )),
            // The data is still in the previous release's format.
            Some(_) if may_follow(to, from) => None,
            Some(_) => Some("a downgrade cannot go back more than one minor release".to_owned()),
        };
    }
    let is_same_minor = (from.0, from.1) == (to.0, to.1);
    match level {
        _ if !may_follow(from, to) => Some("an upgrade cannot skip a minor release".to_owned()),
        Some((now, newest)) if now < newest && !is_same_minor => Some(format!(
            "the next release requires feature level {newest}, but the active level is {now} \
             (set `spec.updateStrategy.featureLevel: Automatic` to raise it)"
        )),
        _ => None,
    }
}

/// Whether `to` is in the same minor release as `from`, the next minor release, or the next major
/// release.
fn may_follow(from: Release, to: Release) -> bool {
    let next_minor = to.0 == from.0 && to.1 <= from.1 + 1;
    let next_major = to.0 == from.0 + 1 && to.1 == 0;
    next_minor || next_major
}

/// Returns the feature levels if all members run the same release.
fn levels<'a>(view: &View<'a>) -> Option<&'a FeaturesResponse> {
    let mut versions = view.observed.members.values().map(|member| &member.version);
    let first = versions.next();
    let is_one = versions.all(|version| Some(version) == first);
    let leader = view.observed.leader.as_ref()?;
    leader.features.as_ref().filter(|_| is_one)
}

/// Returns the lowest version reported by a member, or the version in the status if no member
/// responds.
fn running(view: &View<'_>) -> Option<(Release, String)> {
    lowest(view.observed.members.values()).or_else(|| {
        let known = view.observed.cluster.status.as_ref()?.version.as_deref()?;
        Some((release(known)?, known.to_owned()))
    })
}

fn lowest<'a>(members: impl Iterator<Item = &'a Member>) -> Option<(Release, String)> {
    let versions =
        members.filter_map(|member| Some((release(&member.version)?, member.version.clone())));
    versions.min()
}

#[cfg(test)]
mod tests {
    use super::{FeaturesResponse, broken_rule, release};

    fn allowed(from: &str, to: &str) -> bool {
        broken_rule(
            release(from).expect("valid version"),
            release(to).expect("valid version"),
            None,
        )
        .is_none()
    }

    fn allowed_at(levels: (u32, u32), from: &str, to: &str) -> bool {
        let levels = FeaturesResponse {
            feature_level: levels.0,
            supported_min: 1,
            supported_max: levels.1,
            flags: Vec::new(),
        };
        let release = |text| release(text).expect("valid version");
        broken_rule(release(from), release(to), Some(&levels)).is_none()
    }

    #[test]
    fn downgrade_is_allowed_until_feature_level_is_raised() {
        for to in ["0.2.0", "0.2.9", "0.3.0"] {
            assert!(allowed_at((2, 3), "0.3.1", to), "{to}");
            assert!(!allowed_at((3, 3), "0.3.1", to), "{to}");
        }
        assert!(!allowed_at((2, 3), "0.3.1", "0.1.9"), "two releases back");
    }

    #[test]
    fn upgrade_is_rejected_until_the_feature_level_is_raised() {
        assert!(!allowed_at((2, 3), "0.3.1", "0.4.0"));
        assert!(!allowed_at((2, 3), "0.3.1", "1.0.0"));
        assert!(
            allowed_at((2, 3), "0.3.1", "0.3.2"),
            "patch releases are exempt"
        );
        assert!(allowed_at((3, 3), "0.3.1", "0.4.0"));
    }

    #[test]
    fn upgrade_to_patch_or_next_release_is_allowed() {
        assert!(allowed("0.1.0", "0.1.0"));
        assert!(allowed("0.1.0", "0.1.7"));
        assert!(allowed("0.1.7", "0.2.0"));
        assert!(allowed("0.9.1", "1.0.0"));
        assert!(allowed("0.1.0", "0.1.1-rc.1"));
    }

    #[test]
    fn downgrades_and_skipped_releases_are_rejected() {
        assert!(!allowed("0.1.1", "0.1.0"));
        assert!(!allowed("0.2.0", "0.1.9"));
        assert!(!allowed("0.1.0", "0.3.0"));
        assert!(!allowed("0.1.0", "1.1.0"));
        assert!(!allowed("1.0.0", "3.0.0"));
    }
}
