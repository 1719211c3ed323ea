//! A TCP proxy that can stop listening without closing its connections.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Dropping it closes its port and its connections, as the exit of a process does.
pub(super) struct Proxy {
    listener: JoinSet<()>,
    _is_running: watch::Sender<()>,
}

impl Proxy {
    /// Forwards the connections to `address` to a local port.
    pub(super) async fn start(address: SocketAddr, port: u16) -> anyhow::Result<Self> {
        let socket = TcpListener::bind(address).await?;
        let (is_running, exit) = watch::channel(());
        let mut listener = JoinSet::new();
        listener.spawn(async move {
            while let Ok((stream, _)) = socket.accept().await {
                tokio::spawn(carry(stream, port, exit.clone()));
            }
        });
        Ok(Self {
            listener,
            _is_running: is_running,
        })
    }

    /// Refuses new connections, but goes on carrying the established ones.
    pub(super) async fn drain(&mut self) {
        self.listener.shutdown().await;
    }
}

async fn carry(
    mut near: TcpStream,
    port: u16,
    mut exit: watch::Receiver<()>,
) -> anyhow::Result<()> {
    let mut far = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    tokio::select! {
        _ = copy_bidirectional(&mut near, &mut far) => {}
        _ = exit.changed() => {}
    }
    Ok(())
}
