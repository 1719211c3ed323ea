//! Delays packets on kernels without `netem`. The bridge rules divert packets to a TAP device,
//! `socat` relays each one to this process as a datagram, and we send it back after the delay.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::RangeInclusive;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use dmq_ids::SeededRng;

use crate::local::Process;

const FRAME_BYTES_MAX: usize = 1 << 16;

/// Poll interval while no frames are queued.
const IDLE: Duration = Duration::from_millis(100);

/// A frame is dropped if `socat` does not accept it within this time.
const WRITE_TIMEOUT: Duration = Duration::from_millis(10);

/// A running delay line. It stops on drop.
#[derive(Debug)]
pub(super) struct DelayLine {
    _relay: Process,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl DelayLine {
    /// Starts delaying all frames sent on `device`, each by a random number of milliseconds.
    pub(super) fn start(
        dir: &Path,
        device: &str,
        millis: RangeInclusive<usize>,
        seed: u64,
    ) -> anyhow::Result<Self> {
        let (ours, theirs) = (dir.join("delay-in"), dir.join("delay-out"));
        // Bind before starting `socat`, so that its first datagram has a receiver.
        let socket = UnixDatagram::bind(&ours)?;
        // The timeout prevents a deadlock when both queues are full.
        socket.set_write_timeout(Some(WRITE_TIMEOUT))?;
        let mut relay = Command::new("socat");
        relay
            .arg(format!("TUN,tun-type=tap,iff-no-pi,tun-name={device}"))
            .arg(format!(
                "UNIX-SENDTO:{},bind={}",
                ours.display(),
                theirs.display()
            ));
        let relay = Process::start(&mut relay, dir.join("socat.log"))?;
        let stop = Arc::new(AtomicBool::new(false));
        let line = Line {
            socket,
            relay: theirs,
            waiting: BinaryHeap::new(),
            millis,
            rng: SeededRng::new(seed),
        };
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || line.run(&stopped));
        Ok(Self {
            _relay: relay,
            stop,
            thread: Some(thread),
        })
    }
}

impl Drop for DelayLine {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

struct Line {
    socket: UnixDatagram,
    relay: std::path::PathBuf,
    waiting: BinaryHeap<Reverse<(Instant, Vec<u8>)>>,
    millis: RangeInclusive<usize>,
    rng: SeededRng,
}

impl Line {
    fn run(mut self, stopped: &AtomicBool) {
        let mut frame = vec![0; FRAME_BYTES_MAX];
        while !stopped.load(Ordering::Relaxed) {
            let pause = self.deliver(Instant::now());
            // A zero timeout would mean no timeout.
            let _ = self
                .socket
                .set_read_timeout(Some(pause.max(Duration::from_micros(100))));
            if let Ok(length) = self.socket.recv(&mut frame) {
                let (min, max) = (*self.millis.start(), *self.millis.end());
                let delay = Duration::from_millis((min + self.rng.below(max - min + 1)) as u64);
                self.waiting
                    .push(Reverse((Instant::now() + delay, frame[..length].to_vec())));
            }
        }
    }

    /// Sends the frames that are due and returns how long to wait before the next call.
    fn deliver(&mut self, now: Instant) -> Duration {
        while let Some(Reverse((due, _))) = self.waiting.peek() {
            if *due > now {
                return (*due - now).min(IDLE);
            }
            if let Some(Reverse((_, frame))) = self.waiting.pop() {
                // A failed send is ordinary packet loss.
                let _ = self.socket.send_to(&frame, &self.relay);
            }
        }
        IDLE
    }
}
