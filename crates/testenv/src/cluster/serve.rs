//! The process that joins a cluster with this machine: it forwards the port of the API server, and lets pods write into their
//! volumes. `up` starts it in the cluster's network, with a listener of this machine's network as its standard input.

use std::ffi::OsStr;
use std::fs;
use std::mem::MaybeUninit;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::thread;

use anyhow::Context as _;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

/// Where the API server listens in the cluster's network.
const API_SERVER: &str = "198.18.255.1:6443";

/// Does the work until the process is ended.
pub(super) fn run() -> anyhow::Result<()> {
    let folder = std::env::var_os("HOME").context("`cluster up` starts this, and sets HOME")?;
    let volumes = PathBuf::from(folder).join("volumes");
    thread::spawn(move || {
        if let Err(error) = open_volumes(&volumes) {
            eprintln!("{}: {error:#}", volumes.display());
            std::process::exit(1);
        }
    });
    let listener = TcpListener::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    loop {
        let (client, _) = listener.accept()?;
        thread::spawn(move || join(&client));
    }
}

/// Kubernetes makes the folders of volumes for root alone, while pods run as users of their own.
fn open_volumes(volumes: &Path) -> anyhow::Result<()> {
    let watch = inotify::init(CreateFlags::CLOEXEC)?;
    inotify::add_watch(&watch, volumes, WatchFlags::CREATE)?;
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut events = inotify::Reader::new(watch, &mut buffer);
    loop {
        if let Some(name) = events.next()?.file_name() {
            let folder = volumes.join(OsStr::from_bytes(name.to_bytes()));
            // It may be gone already.
            let _ = fs::set_permissions(folder, fs::Permissions::from_mode(0o777));
        }
    }
}

/// Joins a client with the API server until one of the two ends the connection.
fn join(client: &TcpStream) {
    let Ok(server) = TcpStream::connect(API_SERVER) else {
        return;
    };
    let _ = client.set_nodelay(true);
    let _ = server.set_nodelay(true);
    thread::scope(|scope| {
        scope.spawn(|| pass_on(&server, client));
        pass_on(client, &server);
    });
}

/// Copies until one side ends the connection, and tells the other side.
fn pass_on(mut from: &TcpStream, mut to: &TcpStream) {
    let whole = std::io::copy(&mut from, &mut to).is_ok();
    let _ = to.shutdown(if whole {
        Shutdown::Write
    } else {
        Shutdown::Both
    });
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::time::{Duration, Instant};

    use super::*;

    /// Both ends of a connection.
    fn connection() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (near, listener.accept().unwrap().0)
    }

    #[test]
    fn sent_bytes_arrive_and_so_does_their_end() {
        let ((mut sender, from), (to, mut receiver)) = (connection(), connection());
        let passing = thread::spawn(move || pass_on(&from, &to));
        sender.write_all(b"get").unwrap();
        sender.shutdown(Shutdown::Write).unwrap();
        let mut text = String::new();
        receiver.read_to_string(&mut text).unwrap();
        assert_eq!(text, "get");
        passing.join().unwrap();
    }

    #[test]
    fn every_user_may_write_into_a_new_volume() {
        let folder = tempfile::tempdir().unwrap();
        let volumes = folder.path().to_path_buf();
        thread::spawn(move || open_volumes(&volumes));
        let started = Instant::now();
        for number in 0.. {
            // The first ones may come before the watch.
            let volume = folder.path().join(number.to_string());
            fs::create_dir(&volume).unwrap();
            thread::sleep(Duration::from_millis(20));
            if volume.metadata().unwrap().permissions().mode() & 0o777 == 0o777 {
                return;
            }
            assert!(started.elapsed() < Duration::from_mins(1), "{number}");
        }
    }
}
