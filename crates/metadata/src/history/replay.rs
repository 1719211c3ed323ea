//! How feature level 9 kept the history, which its entries still need. None of it may ever change.

use std::sync::Arc;

use super::actions::Action;
use super::record::append;
use crate::image::Image;
use crate::image::history::History;
use crate::rows::changes::Change;
use crate::rows::events::Event;

const ELECTED_TOPICS_MAX: usize = 10;

/// Makes no room in advance, merges no config changes, and ignores who has filled the history.
pub(super) fn record_at_level_9(
    image: &mut Image,
    events: Vec<Arc<Event>>,
    rows: &mut Vec<Change>,
) {
    append(image, events, History::oldest_of_largest_kind, rows);
}

/// Folds the clean elections of many topics into the empty action `shared`, which does not list them.
pub(super) fn level_9_elections(elected: Vec<Action>, mut shared: Action) -> Vec<Action> {
    if elected.len() <= ELECTED_TOPICS_MAX {
        return elected;
    }
    for action in &elected {
        shared.names.append(&action.names);
        shared.partitions += action.partitions;
    }
    vec![shared]
}
