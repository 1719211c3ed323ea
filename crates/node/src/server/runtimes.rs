//! The process's Tokio runtimes, which keep client load from delaying quorum and broker traffic.

use dmq_runtime::exit::Failure;
use tokio::runtime::{Builder, Handle, Runtime};

/// Maximum worker threads per runtime. The member's components run on dedicated threads.
const WORKER_THREADS_MAX: usize = 4;

/// Runs `main` on the quorum runtime and passes it a handle to the client runtime.
///
/// Peers, the projector and signal handling use the quorum runtime, while REST uses the client
/// runtime, so heartbeats flow however busy the clients are. On exit, neither runtime waits for
/// blocking threads, such as one reading stdin.
pub fn run<F>(main: impl FnOnce(Handle) -> F) -> Result<(), Failure>
where
    F: Future<Output = Result<(), Failure>>,
{
    let quorum = runtime("quorum")?;
    let clients = runtime("clients")?;
    let result = quorum.block_on(main(clients.handle().clone()));
    // Leak the runtimes, since the process is about to exit. Shutting them down would panic any
    // thread still waiting on a timer.
    std::mem::forget((clients, quorum));
    result
}

/// Starts the Kafka listener's runtime, so that brokers never wait for a REST request. It runs until
/// the process exits.
pub(super) fn for_kafka() -> Result<Handle, Failure> {
    let runtime = Box::leak(Box::new(runtime("kafka")?));
    Ok(runtime.handle().clone())
}

/// Gives each runtime half of the CPUs. With more workers, work stealing costs more than the tasks
/// themselves.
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

    /// `--bootstrap` waits for the database on such a thread, and a signal can end `main` in the
    /// meantime.
    #[test]
    fn thread_that_outlives_main_can_still_use_timers() {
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
    fn blocked_client_workers_do_not_stall_the_quorum_runtime() {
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
            // All client workers are now blocked, so on a shared runtime this task would never run.
            let ran = tokio::spawn(async { 7 }).await;
            release.wait();
            assert_eq!(ran.unwrap(), 7);
            Ok(())
        })
        .unwrap();
    }
}
