//! Ports of the loopback interface that stay free while a node is down.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Mutex, PoisonError};

use anyhow::Context as _;
use tokio::net::TcpSocket;

/// Below the range from which the system takes the ports of outgoing connections: a port of a killed node that became
/// somebody's outgoing port would keep the node from coming back.
const FIRST: u16 = 15_000;
const COUNT: u16 = 15_000;

/// Tests of one program draw from one sequence; programs start at different points of it.
static DRAWN: AtomicU16 = AtomicU16::new(0);

/// The UDP ports with the numbers that were given out last. They keep other programs from taking these numbers.
static RESERVED: Mutex<VecDeque<UdpSocket>> = Mutex::new(VecDeque::new());
/// More than the tests that run together use, and far less than a process may open.
const RESERVED_MAX: usize = 256;

/// A port without a listener that no other test was given.
pub fn free_port() -> anyhow::Result<u16> {
    let begin = std::process::id().wrapping_mul(61) % u32::from(COUNT);
    let begin = u16::try_from(begin)?;
    (0..COUNT)
        .map(|_| {
            let drawn = DRAWN.fetch_add(1, Ordering::Relaxed) % COUNT;
            FIRST + (begin + drawn) % COUNT
        })
        .find(|port| reserve(*port))
        .context("no free port")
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

/// Fails if the port has a listener. The probe does not listen itself: a process that another test starts has a copy of the socket for a
/// moment, and that copy must not block the port.
fn probe(port: u16) -> std::io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    Ok(socket)
}

/// The first of so many free ports in a row.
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
    fn a_probe_finds_a_listener_and_blocks_none() {
        let port = free_port().unwrap();
        let _copy = probe(port).unwrap();
        let _listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        assert!(probe(port).is_err());
    }

    #[test]
    fn a_port_is_given_out_once_although_no_node_listens_yet() {
        let port = free_port().unwrap();
        assert!(!reserve(port));
        TcpListener::bind(("127.0.0.1", port)).unwrap();
    }
}
