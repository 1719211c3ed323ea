//! Which version may follow which: at most the next minor release or the next major one, and an older one only while its feature
//! level is in force.

use dmq_api::rest::features::FeaturesResponse;
use dmq_crd::Reason;
use dmq_crd::names::annotation;

use super::blocked::Blocked;
use super::view::View;
use super::{approval, features};
use crate::desired;
use crate::observed::{Leader, Member, Problem};

/// `major.minor.patch`.
type Release = (u64, u64, u64);

/// Why the wanted version is refused, if it is. It is compared with the lowest version that a member runs, so an unfinished roll
/// can be taken back.
pub(super) fn refused(view: &View<'_>) -> Option<Problem> {
    if !view.is_initialized() || is_unsafe_allowed(view) {
        return None;
    }
    let wanted = wanted(view)?;
    let to = release(wanted)?;
    let (from, running) = running(view)?;
    let rule = broken_rule(from, to, levels(view))?;
    let message = format!(
        "version {wanted} is not rolled out: the members run {running}, and {rule}. The pods keep their template. \
         Ask for another version, or set the annotation {}: \"true\" on this object",
        annotation::ALLOW_UNSAFE_UPGRADE
    );
    Some(Problem::new(Reason::UpgradeRejected, message))
}

/// The same for an image whose name says no release: its program does, as soon as one pod runs it.
pub(super) fn program(view: &View<'_>, leader: &Leader) -> Result<(), Blocked> {
    let is_told = release_of_name(view).is_some();
    if is_told || is_unsafe_allowed(view) || approval::is_taken_back(view) {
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
        "the roll has stopped: the image has version {found}, the other members run {running}, and {rule}. Ask for another image, or \
         set the annotation {}: \"true\" on this object",
        annotation::ALLOW_UNSAFE_UPGRADE
    );
    Err(Blocked::stop(Reason::UpgradeRejected, message))
}

fn is_unsafe_allowed(view: &View<'_>) -> bool {
    let cluster = &view.observed.cluster;
    let text = cluster.request(annotation::ALLOW_UNSAFE_UPGRADE);
    text.is_some_and(|text| text.eq_ignore_ascii_case("true"))
}

/// The version that is asked for. `None`: a pod has the image already, whatever its name says.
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
    let told = release_of_name(view);
    told.or_else(|| Some(desired::version(cluster, settings)))
}

/// The release in the name of the image: `spec.version`, or a tag that is a release.
pub(super) fn release_of_name<'a>(view: &View<'a>) -> Option<&'a str> {
    let observed = view.observed;
    let image = &observed.cluster.spec.image;
    match (&image.digest, &image.tag) {
        (Some(_), _) => None,
        (None, Some(tag)) => {
            let tag = tag.trim_start_matches(['v', 'V']);
            release(tag).map(|_| tag)
        }
        (None, None) => Some(desired::version(&observed.cluster, &observed.settings)),
    }
}

/// The rule that this step breaks. `levels`: the feature level in force and the highest one of the present release, if every member
/// runs that release.
fn broken_rule(from: Release, to: Release, levels: Option<&FeaturesResponse>) -> Option<String> {
    let level = levels.map(|levels| (levels.feature_level, levels.supported_max));
    if to < from {
        return match level {
            None => Some(
                "a version goes down only while a controller tells which feature level the data has"
                    .to_owned(),
            ),
            Some((now, newest)) if now >= newest => Some(format!(
                "their data has feature level {now}, which an older release may not know"
            )),
            // The data is still as the last release left it.
            Some(_) if may_follow(to, from) => None,
            Some(_) => Some("a version goes down by at most one minor release".to_owned()),
        };
    }
    let is_same_minor = (from.0, from.1) == (to.0, to.1);
    match level {
        _ if !may_follow(from, to) => Some("no minor release can be skipped".to_owned()),
        Some((now, newest)) if now < newest && !is_same_minor => Some(format!(
            "the next release needs feature level {newest}, but {now} is in force: `spec.updateStrategy.featureLevel: Automatic` \
             raises it"
        )),
        _ => None,
    }
}

/// The same minor release, the next one, or the next major one.
fn may_follow(from: Release, to: Release) -> bool {
    let next_minor = to.0 == from.0 && to.1 <= from.1 + 1;
    let next_major = to.0 == from.0 + 1 && to.1 == 0;
    next_minor || next_major
}

/// The levels, if all members run one release.
fn levels<'a>(view: &View<'a>) -> Option<&'a FeaturesResponse> {
    let mut versions = view.observed.members.values().map(|member| &member.version);
    let first = versions.next();
    let is_one = versions.all(|version| Some(version) == first);
    let leader = view.observed.leader.as_ref()?;
    leader.features.as_ref().filter(|_| is_one)
}

/// The lowest version that a member reports, or the version in the status if no member answers.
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

/// The numbers of a version, without a pre-release or build after them.
pub fn release(version: &str) -> Option<Release> {
    let numbers = version.split(['-', '+']).next()?;
    let mut parts = numbers.split('.').map(|part| part.parse::<u64>().ok());
    let release = (parts.next()??, parts.next()??, parts.next()??);
    parts.next().is_none().then_some(release)
}

#[cfg(test)]
mod tests {
    use super::{FeaturesResponse, broken_rule, release};

    fn allowed(from: &str, to: &str) -> bool {
        broken_rule(
            release(from).expect("version"),
            release(to).expect("version"),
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
        let release = |text| release(text).expect("version");
        broken_rule(release(from), release(to), Some(&levels)).is_none()
    }

    #[test]
    fn the_way_back_is_open_until_the_feature_level_is_raised() {
        for to in ["0.2.0", "0.2.9", "0.3.0"] {
            assert!(allowed_at((2, 3), "0.3.1", to), "{to}");
            assert!(!allowed_at((3, 3), "0.3.1", to), "{to}");
        }
        assert!(!allowed_at((2, 3), "0.3.1", "0.1.9"), "two releases back");
    }

    #[test]
    fn the_next_release_comes_after_the_feature_level_of_the_present_one() {
        assert!(!allowed_at((2, 3), "0.3.1", "0.4.0"));
        assert!(!allowed_at((2, 3), "0.3.1", "1.0.0"));
        assert!(allowed_at((2, 3), "0.3.1", "0.3.2"), "a patch needs none");
        assert!(allowed_at((3, 3), "0.3.1", "0.4.0"));
    }

    #[test]
    fn patches_and_the_next_minor_or_major_release_may_follow() {
        assert!(allowed("0.1.0", "0.1.0"));
        assert!(allowed("0.1.0", "0.1.7"));
        assert!(allowed("0.1.7", "0.2.0"));
        assert!(allowed("0.9.1", "1.0.0"));
        assert!(allowed("0.1.0", "0.1.1-rc.1"));
    }

    #[test]
    fn nothing_goes_down_or_skips() {
        assert!(!allowed("0.1.1", "0.1.0"));
        assert!(!allowed("0.2.0", "0.1.9"));
        assert!(!allowed("0.1.0", "0.3.0"));
        assert!(!allowed("0.1.0", "1.1.0"));
        assert!(!allowed("1.0.0", "3.0.0"));
    }

    #[test]
    fn a_text_that_is_no_version_is_not_compared() {
        for text in ["", "1", "1.2", "1.2.3.4", "a.b.c", "latest"] {
            assert_eq!(release(text), None, "{text}");
        }
    }
}
