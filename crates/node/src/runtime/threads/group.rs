//! The threads of one member: how they begin, and how they end together.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use dmq_replica::ExitReason;
use tokio::sync::mpsc::UnboundedSender;

use crate::exit::{Exit, Failure};
use crate::runtime::queue::{self, Receiver, Sender};

/// Threads that end get this long; the log's last sync is one of them.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a node ends.
#[derive(Debug)]
pub enum Ended {
    /// The driver says so.
    Told(ExitReason),
    /// The database knows of entries that the log lost.
    LostEntries(String),
    /// A part ended that never should.
    Defect(&'static str),
}

/// All threads of a member, each with what ends it.
pub struct Threads {
    running: Vec<Running>,
    ends: UnboundedSender<Ended>,
}

struct Running {
    thread: JoinHandle<()>,
    close: Box<dyn Fn() + Send>,
}

impl Threads {
    /// No thread yet. `ends` hears of every thread that ends.
    pub fn new(ends: UnboundedSender<Ended>) -> Self {
        let running = Vec::new();
        Self { running, ends }
    }

    /// Starts a thread with a queue, which has no bound of its own: what goes into it is bounded before.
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

    /// Starts a thread that ends after `close`. Its end, unless it was asked for, ends the process: a member without one
    /// of its parts must not look alive.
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
            .map_err(|error| Failure::new(Exit::Failed, format!("thread {name}: {error}")))?;
        let close = Box::new(close);
        self.running.push(Running { thread, close });
        Ok(())
    }

    /// Ends the threads. The last one comes first, because it feeds those before it.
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

/// Tells that a thread ended, by return or by panic.
struct EndGuard {
    name: &'static str,
    ends: UnboundedSender<Ended>,
}

impl Drop for EndGuard {
    fn drop(&mut self) {
        drop(self.ends.send(Ended::Defect(self.name)));
    }
}
