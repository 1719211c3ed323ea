//! An image cut into pieces for a rebuild.

use dmq_metadata::Image;

use crate::RowChanges;

/// Rows in one piece. Larger pieces are no faster and take more memory.
const CHUNK_ROWS: usize = 2_000;

/// All rows of `image` as puts, in pieces of at most [`CHUNK_ROWS`] rows.
pub(super) fn of(image: &Image) -> impl Iterator<Item = RowChanges> {
    let mut rows = image.as_changes();
    std::iter::from_fn(move || {
        let mut chunk = RowChanges::default();
        rows.by_ref()
            .take(CHUNK_ROWS)
            .for_each(|row| chunk.push(&row));
        (!chunk.is_empty()).then_some(chunk)
    })
}
