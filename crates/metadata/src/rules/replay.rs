//! Rules that only entries from below feature level 10 need.

use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::config::lookup::of_level_7;

/// Deletes the open-ended broker configs whose names level 7 takes over. They had no effect and
/// were never validated, so they must not take effect when the level is raised.
pub(crate) fn delete_namesakes(image: &Image) -> Vec<Change> {
    let rows = image.broker_configs();
    let rows = rows.filter(|row| of_level_7(&row.name).is_some());
    rows.map(|row| Change::DeleteProperty(row.key())).collect()
}
