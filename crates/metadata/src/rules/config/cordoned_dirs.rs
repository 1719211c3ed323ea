//! Checks `cordoned.log.dirs` against the cluster.

use crate::image::Image;
use crate::rows::config::lookup::CORDONED_DIRS;
use crate::rows::config::{ConfigKind, invalid_name};
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;

/// Checks that the cluster can store this canonical value.
pub(crate) fn check(image: &Image, value: &str) -> Result<(), Rejection> {
    let rule = if !image.supports_cordoned_directories() {
        "cordoning log directories requires metadata.version 30 (4.3-IV0), and feature level 7 of \
         the quorum"
    } else if value != "*" && value.split(',').any(|path| path == "*") {
        "* stands for all directories, and cannot be combined with paths"
    } else {
        return Ok(());
    };
    Err(invalid_name(CORDONED_DIRS, rule))
}

/// Checks a list that no broker has validated. A broker does not start with a path that it lacks,
/// so the list may only contain those that are cordoned already.
pub(crate) fn check_without_broker(
    image: &Image,
    scope: &Scope,
    list: &str,
) -> Result<(), Rejection> {
    let current = image.property(scope, CORDONED_DIRS).unwrap_or_default();
    if ConfigKind::subtracted(list, current).is_empty() {
        return Ok(());
    }
    let rule =
        "only a broker can check a new path; add it with kafka-configs.sh --bootstrap-server";
    Err(invalid_name(CORDONED_DIRS, rule))
}
