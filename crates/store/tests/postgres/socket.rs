//! Tests that Nagle's algorithm is disabled. Otherwise every `COPY` would end with a 40 ms wait for
//! a delayed ACK.

use std::net::TcpStream;

use dmq_store::conformance::{bring_to, controller_history};
use dmq_store::{Credentials, PostgresStore};
use rustix::io::Errno;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};

use crate::server::{dedicated_server, report_skipped};

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn store_connection_sets_tcp_nodelay() {
    let Some(server) = dedicated_server().await else {
        return;
    };
    let mut store = PostgresStore::new(&server.tcp_url("dmq"), Credentials::default()).unwrap();
    bring_to(&mut store, &controller_history(), 0)
        .await
        .unwrap();
    let sockets = match own_sockets_to(server.port()) {
        Ok(sockets) => sockets,
        Err(error) => {
            return report_skipped(&format!("the TCP_NODELAY test (pidfd_getfd: {error})"));
        }
    };
    assert!(!sockets.is_empty());
    assert!(sockets.iter().all(|socket| socket.nodelay().unwrap()));
}

/// Duplicates this process's sockets that are connected to `port`. Containers may not permit this.
fn own_sockets_to(port: u16) -> Result<Vec<TcpStream>, Errno> {
    let process = pidfd_open(getpid(), PidfdFlags::empty())?;
    let mut sockets = Vec::new();
    for entry in std::fs::read_dir("/proc/self/fd").unwrap() {
        let name = entry.unwrap().file_name();
        let number = name.to_str().unwrap().parse().unwrap();
        match pidfd_getfd(&process, number, PidfdGetfdFlags::empty()) {
            Ok(copy) => sockets.push(TcpStream::from(copy)),
            // Another test closed the descriptor in the meantime.
            Err(Errno::BADF) => {}
            Err(error) => return Err(error),
        }
    }
    sockets.retain(|socket| socket.peer_addr().is_ok_and(|peer| peer.port() == port));
    Ok(sockets)
}
