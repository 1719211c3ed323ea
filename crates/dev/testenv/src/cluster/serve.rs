//! The helper process that forwards a host port to the API server. `up` starts it in the cluster's
//! network namespace, and passes a listening socket from the host's namespace as stdin.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::thread;

/// The API server's address in the cluster's network namespace.
const API_SERVER: &str = "198.18.255.1:6443";

/// Runs until the process is killed.
pub(super) fn run() -> anyhow::Result<()> {
    let listener = TcpListener::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    loop {
        let (client, _) = listener.accept()?;
        thread::spawn(move || join(&client));
    }
}

/// Proxies a client connection to the API server until either side closes it.
fn join(client: &TcpStream) {
    let Ok(server) = TcpStream::connect(API_SERVER) else {
        return;
    };
    let _ = client.set_nodelay(true);
    let _ = server.set_nodelay(true);
    thread::scope(|scope| {
        scope.spawn(|| forward(&server, client));
        forward(client, &server);
    });
}

/// Copies until EOF or an error, then propagates the shutdown to `to`.
fn forward(mut from: &TcpStream, mut to: &TcpStream) {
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

    use super::*;

    /// Returns both ends of a new connection.
    fn connection() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (near, listener.accept().unwrap().0)
    }

    #[test]
    fn proxy_forwards_data_and_eof() {
        let ((mut sender, from), (to, mut receiver)) = (connection(), connection());
        let passing = thread::spawn(move || forward(&from, &to));
        sender.write_all(b"get").unwrap();
        sender.shutdown(Shutdown::Write).unwrap();
        let mut text = String::new();
        receiver.read_to_string(&mut text).unwrap();
        assert_eq!(text, "get");
        passing.join().unwrap();
    }
}
