//! Retains views of the state so that every page of a list is read at the same index.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use dmq_metadata::LogIndex;
use dmq_replica::{ReadRequest, View};
use dmq_runtime::handle::{Handle, HandleError};

use crate::error::ApiError;

/// A view is dropped after it has been unused for this long.
const IDLE_MAX: Duration = Duration::from_mins(1);
/// How often to check for idle views.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of retained views. Each one pins the old version of every row changed since.
const VIEWS_MAX: usize = 64;

type Views = BTreeMap<LogIndex, (Arc<View>, Instant)>;

/// Retained views by index, each with the time it was last used.
#[derive(Debug, Default)]
pub(crate) struct RetainedViews(Mutex<Views>);

impl RetainedViews {
    /// Creates an empty set and spawns a task that evicts idle views until the set is dropped.
    pub(crate) fn start() -> Arc<Self> {
        let retained = Arc::<Self>::default();
        let weak = Arc::downgrade(&retained);
        tokio::spawn(async move {
            while let Some(retained) = weak.upgrade() {
                retained
                    .lock()
                    .retain(|_, (_, used)| used.elapsed() < IDLE_MAX);
                drop(retained);
                tokio::time::sleep(SWEEP_INTERVAL).await;
            }
        });
        retained
    }

    /// Returns the view to read a page from, and retains it if `pin` or `at_index` is set.
    pub(crate) async fn view(
        &self,
        handle: &Handle,
        freshness: ReadRequest,
        pin: Option<bool>,
        at_index: Option<u64>,
    ) -> Result<Arc<View>, ApiError> {
        handle.status().check_in_service()?;
        let wanted = at_index.map(LogIndex);
        let kept = wanted.and_then(|index| Some(Arc::clone(&self.lock().get(&index)?.0)));
        let view = match kept {
            Some(view) => view,
            None => handle.read(freshness).await?,
        };
        if let Some(wanted) = wanted.filter(|index| *index != view.last.index) {
            let detail =
                "use the node that served the first page, or start again with pin=true".to_owned();
            return Err(HandleError::Compacted { wanted, detail }.into());
        }
        if pin == Some(true) || wanted.is_some() {
            self.keep(&view, handle.status().state_budget);
        }
        Ok(view)
    }

    /// Retains `view`, then evicts the least recently used views while there are too many, or while
    /// the older ones hold more than half of the state budget.
    fn keep(&self, view: &Arc<View>, state_budget: Option<u64>) {
        let bytes_max = state_budget.map_or(u64::MAX, |budget| budget / 2);
        let mut views = self.lock();
        views.insert(view.last.index, (Arc::clone(view), Instant::now()));
        while (views.len() > VIEWS_MAX || retained_bytes(&views) > bytes_max)
            && let Some(index) = least_recently_used(&views)
        {
            views.remove(&index);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Views> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the extra memory held by all views other than the newest.
fn retained_bytes(views: &Views) -> u64 {
    let images = || views.values().map(|(view, _)| &view.image);
    let pairs = images().zip(images().skip(1));
    pairs
        .map(|(older, newer)| older.bytes_retained_beside(newer))
        .sum()
}

fn least_recently_used(views: &Views) -> Option<LogIndex> {
    let oldest = views.iter().min_by_key(|(_, (_, used))| *used);
    oldest.map(|(index, _)| *index)
}
