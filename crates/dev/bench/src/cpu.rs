//! Reads the CPU time of the servers and the load generator from `/proc`.

use std::fs::read_to_string;
use std::ops::Sub;
use std::time::{Duration, Instant};

/// Linux reports CPU time to user space in hundredths of a second.
const TICK: Duration = Duration::from_millis(10);

/// User plus system time, for the servers and for the clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CpuTime {
    pub(crate) servers: Duration,
    /// CPU time of this process, which runs all the clients.
    pub(crate) clients: Duration,
}

impl Sub for CpuTime {
    type Output = Self;

    fn sub(self, before: Self) -> Self {
        Self {
            servers: self.servers.saturating_sub(before.servers),
            clients: self.clients.saturating_sub(before.clients),
        }
    }
}

/// Measures the CPU time that `servers` and this process use between `begin` and `end`. Blocks
/// until `end`.
pub(crate) fn between(begin: Instant, end: Instant, servers: &[u32]) -> anyhow::Result<CpuTime> {
    std::thread::sleep(begin.saturating_duration_since(Instant::now()));
    let before = used(servers)?;
    std::thread::sleep(end.saturating_duration_since(Instant::now()));
    Ok(used(servers)? - before)
}

/// Returns the CPU time used so far by `servers` and by this process. The servers' child processes
/// are included, because PostgreSQL does its work in them.
pub(crate) fn used(servers: &[u32]) -> anyhow::Result<CpuTime> {
    let mut time = CpuTime::default();
    for entry in std::fs::read_dir("/proc")? {
        let entry = entry?;
        let name = entry.file_name();
        let Some(id) = name.to_str().and_then(|name| name.parse::<u32>().ok()) else {
            continue;
        };
        // The process may have exited since the directory was listed.
        let text = read_to_string(entry.path().join("stat")).unwrap_or_default();
        let Some(stat) = Stat::parse(&text) else {
            continue;
        };
        if id == std::process::id() {
            time.clients = TICK * stat.own;
        } else if servers.contains(&id) || servers.contains(&stat.parent) {
            time.servers += TICK * (stat.own + stat.exited_children);
        }
    }
    Ok(time)
}

/// The fields of `/proc/PID/stat` that we read.
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    parent: u32,
    /// Clock ticks spent in user and system mode.
    own: u32,
    /// Clock ticks spent by child processes that have exited.
    exited_children: u32,
}

impl Stat {
    fn parse(text: &str) -> Option<Self> {
        // The command name comes first, in parentheses, and may contain any character.
        let (_, fields) = text.rsplit_once(')')?;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let number = |at: usize| fields.get(at)?.parse::<u32>().ok();
        Some(Self {
            parent: number(1)?,
            own: number(11)? + number(12)?,
            exited_children: number(13)? + number(14)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_parses_command_name_with_parentheses() {
        let text = "42 (a) b (c) S 7 42 42 0 -1 4194560 1 2 3 4 250 50 30 6 20 0 9 0 123 456 789";
        let stat = Stat {
            parent: 7,
            own: 300,
            exited_children: 36,
        };
        assert_eq!(Stat::parse(text), Some(stat));
        assert_eq!(Stat::parse(""), None);
        assert_eq!(Stat::parse("42 (a) S 7"), None);
    }

    #[test]
    fn cpu_time_is_attributed_to_servers_and_clients() {
        let begin = Instant::now();
        let mut child = std::process::Command::new("sh")
            .args(["-c", "while :; do :; done"])
            .spawn()
            .unwrap();
        let used = loop {
            let used = used(&[child.id()]).unwrap();
            let both_ran = used.servers >= 3 * TICK && used.clients >= TICK;
            if both_ran || begin.elapsed() > Duration::from_mins(1) {
                break used;
            }
        };
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(used.servers >= 3 * TICK);
        assert!(used.clients > Duration::ZERO);
    }
}
