//! The runtimes of a serving process: what clients ask for must not delay what the quorum lives by.

use tokio::runtime::{Builder, Handle, Runtime};

use crate::exit::Failure;

/// Most worker threads of a runtime; the parts of the member have threads of their own.
const WORKER_THREADS_MAX: usize = 4;

/// Runs `main`, which gets the runtime for clients, on the runtime for everything else.
///
/// Peers, projector and signals share the one, REST has the other: however long clients keep their workers
/// busy, heartbeats are sent and taken. Neither runtime waits at its end for threads that block, such as
/// one that reads standard input.
pub fn run<F>(main: impl FnOnce(Handle) -> F) -> Result<(), Failure>
where
    F: Future<Output = Result<(), Failure>>,
{
    let quorum = runtime("quorum")?;
    let clients = runtime("clients")?;
    let result = quorum.block_on(main(clients.handle().clone()));
    // The process ends next. A shutdown of a runtime would panic each thread that still waits for a timer.
    std::mem::forget((clients, quorum));
    result
}

/// Half of the processor for each runtime. Workers beyond that take tasks from each other, which costs more than the tasks.
fn worker_threads() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (cores / 2).clamp(1, WORKER_THREADS_MAX)
}

fn runtime(name: &str) -> Result<Runtime, Failure> {
    Builder::new_multi_thread()
        .thread_name(name)
        .worker_threads(worker_threads())
        .enable_all()
        .build()
        .map_err(Failure::failed)
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier};
    use std::time::Duration;

    use super::*;

    /// `--bootstrap` waits for the database on such a thread, and a signal can end `main` meanwhile.
    #[test]
    fn a_thread_that_outlives_main_can_wait_for_a_timer() {
        let mut handles = Vec::new();
        run(|clients| async {
            handles.extend([clients, Handle::current()]);
            Ok(())
        })
        .unwrap();
        for handle in handles {
            handle.block_on(async { tokio::time::sleep(Duration::from_millis(200)).await });
        }
    }

    #[test]
    fn clients_that_hold_all_their_workers_do_not_hold_the_others() {
        run(|clients| async move {
            let all_held = Arc::new(Barrier::new(worker_threads() + 1));
            let release = Arc::new(Barrier::new(worker_threads() + 1));
            for _ in 0..worker_threads() {
                let (held, release) = (Arc::clone(&all_held), Arc::clone(&release));
                clients.spawn(async move {
                    held.wait();
                    release.wait();
                });
            }
            all_held.wait();
            // No worker of the clients is free now: on one runtime, this task would never run.
            let ran = tokio::spawn(async { 7 }).await;
            release.wait();
            assert_eq!(ran.unwrap(), 7);
            Ok(())
        })
        .unwrap();
    }
}
