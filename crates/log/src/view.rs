//! The in-memory view of the durable log, updated by the writer and shared with readers.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::segment::Segment;
use crate::state::Contents;

/// The log's durable contents and the segments that store them.
pub(crate) struct View<F> {
    pub(crate) contents: Contents,
    /// Keyed by sequence number.
    pub(crate) segments: BTreeMap<u64, Arc<Segment<F>>>,
}

/// A [`View`] shared by the writer and the readers. The lock is never held during disk I/O.
pub(crate) struct SharedView<F>(Arc<RwLock<View<F>>>);

impl<F> Clone for SharedView<F> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<F> SharedView<F> {
    pub(crate) fn new(view: View<F>) -> Self {
        Self(Arc::new(RwLock::new(view)))
    }

    /// Takes the read lock. Poisoning is ignored, because a panic cannot leave the view half
    /// updated.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, View<F>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the write lock. Only the writer may call this.
    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, View<F>> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}
