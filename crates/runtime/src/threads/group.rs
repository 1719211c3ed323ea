//! Starts a member's threads and stops them as a group.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use dmq_replica::ExitReason;
use tokio::sync::mpsc::UnboundedSender;

use crate::exit::{Exit, Failure};
use crate::queue::{self, Receiver, Sender};

/// How long to wait for the threads to exit, including the final sync of the log.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a node is exiting.
#[derive(Debug)]
pub enum ExitCause {
    /// The driver or a signal requested the exit.
    Requested(ExitReason),
    /// The database contains entries that the log has lost.
    LostEntries(String),
    /// The named component exited unexpectedly.
    Defect(&'static str),
}

/// A member's threads, each with a callback that stops it.
pub struct Threads {
    running: Vec<Running>,
    ends: UnboundedSender<ExitCause>,
}

struct Running {
    thread: JoinHandle<()>,
    close: Box<dyn Fn() + Send>,
}

impl Threads {
    /// Creates an empty group. `ends` is notified whenever a thread exits.
    pub fn new(ends: UnboundedSender<ExitCause>) -> Self {
        let running = Vec::new();
        Self { running, ends }
    }

    /// Starts a thread with an unbounded inbox. Producers must limit what they send to it.
    pub fn with_queue<T: Send + 'static>(
        &mut self,
        name: &'static str,
        run: impl FnOnce(&Receiver<T>) + Send + 'static,
    ) -> Result<Sender<T>, Failure> {
        let (sender, inbox) = queue::bounded(0);
        let queue = sender.clone();
        self.start(name, move || queue.close(), move || run(&inbox))?;
        Ok(sender)
    }

    /// Starts a thread that exits when `close` is called. An unexpected exit terminates the
    /// process, because a member with a missing component must not appear healthy.
    pub fn start(
        &mut self,
        name: &'static str,
        close: impl Fn() + Send + 'static,
        run: impl FnOnce() + Send + 'static,
    ) -> Result<(), Failure> {
        let ends = self.ends.clone();
        let thread = std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                let _guard = EndGuard { name, ends };
                run();
            })
            .map_err(|error| {
                Failure::new(
                    Exit::Failed,
                    format!("failed to spawn thread {name}: {error}"),
                )
            })?;
        let close = Box::new(close);
        self.running.push(Running { thread, close });
        Ok(())
    }

    /// Stops the threads in reverse start order, because later threads feed earlier ones.
    pub fn stop(self) {
        for running in self.running.iter().rev() {
            (running.close)();
        }
        let deadline = Instant::now() + JOIN_TIMEOUT;
        for running in self.running {
            while !running.thread.is_finished() && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
    }
}

/// Reports that a thread has exited, whether it returned or panicked.
struct EndGuard {
    name: &'static str,
    ends: UnboundedSender<ExitCause>,
}

impl Drop for EndGuard {
    fn drop(&mut self) {
        drop(self.ends.send(ExitCause::Defect(self.name)));
    }
}
