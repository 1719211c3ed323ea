//! Allocates loopback ports that stay free while a node is down.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Mutex, PoisonError};

use anyhow::Context as _;
use tokio::net::TcpSocket;

/// Stay below the ephemeral port range. Otherwise an outgoing connection could take a killed node's
/// port and prevent it from restarting.
const FIRST: u16 = 15_000;
const COUNT: u16 = 15_000;

/// Tests in a process share one sequence of ports. Each process starts at a different offset.
static NEXT_OFFSET: AtomicU16 = AtomicU16::new(0);

/// UDP sockets on the most recently allocated port numbers. They stop other test processes from
/// allocating the same numbers.
static RESERVED: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());
/// More than concurrent tests need, and well below the file descriptor limit.
const RESERVED_MAX: usize = 256;

/// Returns a port that has no listener and has not been allocated to another test.
pub fn free_port() -> anyhow::Result<u16> {
    let begin = std::process::id().wrapping_mul(61) % u32::from(COUNT);
    let begin = u16::try_from(begin)?;
    (0..COUNT)
        .map(|_| {
            let offset = NEXT_OFFSET.fetch_add(1, Ordering::Relaxed) % COUNT;
            FIRST + (begin + offset) % COUNT
        })
        .find(|port| reserve(*port))
        .context("no free port")
}

/// Returns `N` ports from [`free_port`].
pub fn free_ports<const N: usize>() -> anyhow::Result<[u16; N]> {
    let mut ports = [0; N];
    for port in &mut ports {
        *port = free_port()?;
    }
    Ok(ports)
}

fn reserve(port: u16) -> bool {
    let address = ("127.0.0.1", port);
    let Ok(socket) = UdpSocket::bind(address) else {
        return false;
    };
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    reserved.push_front(socket);
    reserved.truncate(RESERVED_MAX);
    probe(port).is_ok()
}

/// Fails if the port has a listener. The probe binds without listening, because a process spawned
/// by another test briefly inherits the socket, and that copy must not block the port.
fn probe(port: u16) -> std::io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    Ok(socket)
}

/// Allocates `count` consecutive ports and returns the first.
pub fn free_ports_in_a_row(count: u16) -> anyhow::Result<u16> {
    loop {
        let first = free_port()?;
        let rest = (1..count)
            .map(|_| free_port())
            .collect::<anyhow::Result<Vec<_>>>()?;
        if rest
            .iter()
            .zip(1..)
            .all(|(port, step)| *port == first + step)
        {
            return Ok(first);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn probe_detects_listener_without_blocking_port() {
        let port = free_port().unwrap();
        let _copy = probe(port).unwrap();
        let _listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        assert!(probe(port).is_err());
    }

    #[test]
    fn allocated_port_is_reserved_before_node_listens() {
        let port = free_port().unwrap();
        assert!(!reserve(port));
        TcpListener::bind(("127.0.0.1", port)).unwrap();
    }
}
