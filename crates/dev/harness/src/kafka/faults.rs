//! Faults that leave a broker running, but unable to do its work.
//!
//! All brokers share the loopback address, so each runs with its port as its group ID, and
//! nftables marks the connections that it opens with that number.

use std::fs;
use std::os::unix::process::{CommandExt as _, parent_id};
use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use super::{DiskFault, FaultyDisk};
use crate::chaos::shell;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerFault {
    /// Packets to and from other brokers are dropped. Clients and controllers are not affected.
    CutOff,
    /// All of the broker's packets are dropped, so no connection is closed or refused.
    Vanished,
    Disk(DiskFault),
}

/// The disk and the firewall rules of one broker.
#[derive(Debug)]
pub(super) struct Injector {
    port: u16,
    disk: FaultyDisk,
}

impl Injector {
    pub(super) fn new(port: u16, dir: &Path, log_dir_prefix: &Path) -> anyhow::Result<Self> {
        let namespace = |pid: u32| fs::read_link(format!("/proc/{pid}/ns/net"));
        ensure!(
            namespace(std::process::id())? != namespace(parent_id())?,
            "broker faults change the firewall, so the test must run under `unshare --net`"
        );
        nft(&format!(
            "table inet brokers {{\n\
             set ports {{ type inet_service; }}\n\
             chain mark-{port} {{\n\
             type filter hook output priority 0;\n\
             tcp flags syn / syn,ack meta skgid {port} ct mark set {port}\n\
             }}\n\
             chain fault-{port} {{ type filter hook input priority 0; }}\n\
             }}\n\
             add element inet brokers ports {{ {port} }}\n"
        ))?;
        let disk = FaultyDisk::new(dir, log_dir_prefix)?;
        let injector = Self { port, disk };
        // An earlier broker may have had this port.
        injector.heal()?;
        Ok(injector)
    }

    pub(super) fn attach(&self, command: &mut Command) {
        self.disk.attach(command.gid(self.port.into()));
    }

    pub(super) fn inject(&self, fault: BrokerFault) -> anyhow::Result<()> {
        let port = self.port;
        let selectors = match fault {
            BrokerFault::Disk(fault) => return self.disk.set(Some(fault)),
            BrokerFault::CutOff => ["sport", "dport"]
                .map(|end| {
                    [
                        format!("ct mark {port} tcp {end} @ports tcp {end} != {port}"),
                        format!("ct mark != {{ 0, {port} }} tcp {end} {port}"),
                    ]
                })
                .concat(),
            BrokerFault::Vanished => vec![
                format!("ct mark {port}"),
                format!("tcp sport {port}"),
                format!("tcp dport {port}"),
            ],
        };
        let rule = |selector| format!("add rule inet brokers fault-{port} {selector} drop\n");
        nft(&selectors.into_iter().map(rule).collect::<Vec<_>>().concat())
    }

    pub(super) fn heal(&self) -> anyhow::Result<()> {
        nft(&format!("flush chain inet brokers fault-{}\n", self.port))?;
        self.disk.set(None)
    }
}

fn nft(script: &str) -> anyhow::Result<()> {
    shell::feed("nft", &["-f", "-"], script).map(drop)
}
