//! The test network. Each node has its own network namespace, attached to a bridge that can drop or
//! delay packets between nodes. Clients and databases live in the bridge's namespace and are only
//! affected if a node vanishes.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use super::delay::DelayLine;
use super::rules::{DELAY_DEVICE, Rules, address, link};
use super::shell;

/// Address of the bridge, which is also the clients' source address.
const HUB: &str = "198.18.240.254/24";

/// Which packets between a node and its peers are dropped.
#[derive(Debug, Clone, Copy)]
pub enum Cut {
    All,
    /// Those of connections to this port of the node.
    Inbound(u16),
    /// Those of connections to this port of a peer.
    Outbound(u16),
    /// A random share in each direction.
    Percent(u8),
}

/// The network namespaces, the bridge and the active rules.
#[derive(Debug)]
pub struct Network {
    dir: PathBuf,
    nodes: u32,
    rules: Rules,
    _delay: DelayLine,
}

impl Network {
    /// Builds the network. Must run inside the [namespaces](super::namespaces), which clean it up on
    /// exit. `delay_ms` applies only to the packets that are delayed later.
    pub fn build(
        dir: &Path,
        nodes: u32,
        delay_ms: RangeInclusive<usize>,
        seed: u64,
    ) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir)?;
        shell::feed("sh", &["-e"], &hub_script())?;
        for id in 1..=nodes {
            shell::feed("sh", &["-e"], &node_script(id, &namespace(dir, id)))?;
        }
        let network = Self {
            dir: dir.to_owned(),
            nodes,
            rules: Rules::default(),
            _delay: DelayLine::start(dir, DELAY_DEVICE, delay_ms, seed)?,
        };
        network.load()?;
        Ok(network)
    }

    /// Returns the command prefix that runs a process in the node's network namespace.
    pub fn entry(&self, id: u32) -> Vec<String> {
        let namespace = namespace(&self.dir, id);
        ["nsenter", &format!("--net={}", namespace.display()), "--"]
            .map(str::to_owned)
            .to_vec()
    }

    /// Returns the IP address of a node.
    pub fn address(id: u32) -> String {
        address(id)
    }

    /// Delays all packets between nodes.
    pub fn delay_all(&mut self) -> anyhow::Result<()> {
        self.set(Rules::delayed(self.nodes))
    }

    /// Drops packets between a node and those of `peers` that are not the node itself.
    pub fn cut_off(&self, id: u32, peers: &[u32], cut: Cut) -> anyhow::Result<()> {
        let peers = peers.iter().copied().filter(|peer| *peer != id);
        let peers = peers.map(address).collect::<Vec<_>>().join(", ");
        // The arguments are `s` for the source of a packet, and `d` for its destination.
        let rule = |peer: char, node: char| {
            let selector = match cut {
                Cut::All => String::new(),
                Cut::Inbound(port) => format!("tcp {node}port {port}"),
                Cut::Outbound(port) => format!("tcp {peer}port {port}"),
                Cut::Percent(share) => format!("numgen random mod 100 < {share}"),
            };
            format!("ip {peer}addr {{ {peers} }} {selector} counter drop")
        };
        self.set_firewall(id, &rule('s', 'd'), &rule('d', 's'))
    }

    /// Drops all packets from and to a node, including those of clients.
    pub fn vanish(&self, id: u32) -> anyhow::Result<()> {
        self.set_firewall(id, "counter drop", "counter drop")
    }

    /// Whether the current [`Self::cut_off`] or [`Self::vanish`] of a node has dropped a packet.
    pub fn has_dropped(&self, id: u32) -> anyhow::Result<bool> {
        Ok(counted(&self.nft(id, "list table inet host\n")?) > 0)
    }

    /// Undoes [`Self::cut_off`] and [`Self::vanish`].
    pub fn reconnect(&self, id: u32) -> anyhow::Result<()> {
        self.set_firewall(id, "", "")
    }

    /// Replaces the rules in a node's own namespace, which apply in addition to the bridge's.
    fn set_firewall(&self, id: u32, input: &str, output: &str) -> anyhow::Result<()> {
        let script = format!(
            "table inet host\ndelete table inet host\ntable inet host {{\n\
             chain input {{\ntype filter hook input priority 0;\n{input}\n}}\n\
             chain output {{\ntype filter hook output priority 0;\n{output}\n}}\n}}\n"
        );
        self.nft(id, &script).map(drop)
    }

    fn nft(&self, id: u32, script: &str) -> anyhow::Result<String> {
        let net = format!("--net={}", namespace(&self.dir, id).display());
        shell::feed("nsenter", &[&net, "--", "nft", "-f", "-"], script)
    }

    /// Returns the IDs of all nodes.
    pub(super) fn nodes(&self) -> impl Iterator<Item = u32> + use<> {
        1..=self.nodes
    }

    /// Replaces the active rules atomically.
    pub(super) fn set(&mut self, rules: Rules) -> anyhow::Result<()> {
        self.rules = rules;
        self.load()
    }

    /// Whether the active rules have matched a packet. Returns `true` if there are no rules.
    pub(super) fn has_matched(&self) -> anyhow::Result<bool> {
        if self.rules.is_empty() {
            return Ok(true);
        }
        let table = shell::run("nft", &["list", "table", "netdev", "chaos"])?;
        Ok(counted(&table) > 0)
    }

    fn load(&self) -> anyhow::Result<()> {
        shell::feed("nft", &["-f", "-"], &self.rules.script(self.nodes)).map(drop)
    }
}

/// Sums the packet counters (`counter packets 3 bytes 180`) in an nftables listing.
fn counted(listing: &str) -> u64 {
    let words: Vec<&str> = listing.split_whitespace().collect();
    let counts = words
        .windows(3)
        .filter(|words| words[..2] == ["counter", "packets"]);
    counts
        .filter_map(|words| words[2].parse::<u64>().ok())
        .sum()
}

/// Returns the path of the bind mount that keeps the node's namespace alive.
fn namespace(dir: &Path, id: u32) -> PathBuf {
    dir.join(format!("net-{id}"))
}

/// Returns the script that creates the bridge. The delay port has learning and flooding disabled,
/// so it only receives packets that the rules forward to it.
fn hub_script() -> String {
    format!(
        "ip link set lo up\n\
         ip link add hub type bridge\n\
         ip addr add {HUB} dev hub\n\
         ip link set hub up\n\
         ip tuntap add dev {DELAY_DEVICE} mode tap\n\
         ip link set {DELAY_DEVICE} master hub up\n\
         bridge link set dev {DELAY_DEVICE} learning off flood off mcast_flood off bcast_flood off\n"
    )
}

fn node_script(id: u32, namespace: &Path) -> String {
    let (address, link, namespace) = (address(id), link(id), namespace.display());
    format!(
        "touch '{namespace}'\n\
         unshare --net='{namespace}' true\n\
         ip link add {link} type veth peer name eth0 netns '{namespace}'\n\
         ip link set {link} master hub up\n\
         nsenter --net='{namespace}' sh -ec \
         'ip link set lo up; ip addr add {address}/24 dev eth0; ip link set eth0 up'\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_counters_are_summed_across_rules() {
        let listing = "ip daddr 198.18.240.2 counter packets 3 bytes 180 drop\n\
                       ip daddr 198.18.240.3 counter packets 40 bytes 1 fwd to \"detour\"";
        assert_eq!(counted(listing), 43);
        assert_eq!(counted("chain from-1 { }"), 0);
    }
}
