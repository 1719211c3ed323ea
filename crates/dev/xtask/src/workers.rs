//! A minimal worker pool over a shared list of tasks.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, ScopedJoinHandle};

use anyhow::anyhow;

/// Runs `tasks` on one thread per worker, with each idle worker taking the next task. Returns the
/// results in task order.
pub(crate) fn share<'t, W: Sync, T: Sync, R: Send>(
    workers: &[W],
    tasks: &'t [T],
    work: impl Fn(&W, &'t T) -> anyhow::Result<R> + Sync,
) -> anyhow::Result<Vec<R>> {
    let next = AtomicUsize::new(0);
    let take = || {
        let place = next.fetch_add(1, Ordering::Relaxed);
        tasks.get(place).map(|task| (place, task))
    };
    let run = |worker| -> anyhow::Result<Vec<(usize, R)>> {
        let done = |(place, task)| Ok((place, work(worker, task)?));
        std::iter::from_fn(take).map(done).collect()
    };
    let mut results = Vec::new();
    thread::scope(|scope| {
        let spawn = |worker| scope.spawn(move || run(worker));
        for thread in workers.iter().map(spawn).collect::<Vec<_>>() {
            results.extend(join(thread)?);
        }
        anyhow::Ok(())
    })?;
    results.sort_by_key(|(place, _)| *place);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

/// Joins a thread, converting a panic into an error.
pub(crate) fn join<T>(thread: ScopedJoinHandle<'_, anyhow::Result<T>>) -> anyhow::Result<T> {
    thread.join().map_err(|_| anyhow!("a thread panicked"))?
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn workers_run_concurrently_and_results_keep_task_order() {
        let both = Barrier::new(2);
        let done = share(&['a', 'b'], &[1, 2, 3, 4], |worker, task| {
            both.wait();
            Ok((*task, *worker))
        });
        let (tasks, mut workers): (Vec<_>, Vec<_>) = done.unwrap().into_iter().unzip();
        workers.sort_unstable();
        assert_eq!(
            (tasks, workers),
            (vec![1, 2, 3, 4], vec!['a', 'a', 'b', 'b'])
        );
    }

    #[test]
    fn task_error_is_propagated() {
        let done = share(&[(); 2], &[1, 2, 3], |(), task| {
            anyhow::ensure!(*task != 2, "two");
            Ok(())
        });
        assert_eq!(done.unwrap_err().to_string(), "two");
    }
}
