//! A memory limit like that of a container. It needs Linux and root.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use uuid::Uuid;

const MOUNT: &str = "/sys/fs/cgroup";

/// A new cgroup without swap, in which the kernel kills a process that exceeds the limit. It is
/// removed on drop, so its processes must have exited by then.
#[derive(Debug)]
pub struct MemoryCgroup(PathBuf);

impl MemoryCgroup {
    pub fn create(mib: u64) -> anyhow::Result<Self> {
        let own = fs::read_to_string("/proc/self/cgroup").context("cgroups require Linux")?;
        let (parent, limit, swap) = match own.lines().find_map(|line| line.split_once(":memory:/"))
        {
            Some((_, path)) => (
                Path::new(MOUNT).join("memory").join(path),
                "memory.limit_in_bytes",
                "memory.swappiness",
            ),
            // In cgroup v2, only the root may have both processes and children with limits.
            None => (PathBuf::from(MOUNT), "memory.max", "memory.swap.max"),
        };
        let path = parent.join(format!("dmq-test-{}", Uuid::new_v4()));
        fs::create_dir(&path)
            .with_context(|| format!("failed to create {}, which requires root", path.display()))?;
        let group = Self(path);
        fs::write(group.0.join(limit), (mib << 20).to_string())
            .with_context(|| format!("failed to set {limit}; enable the memory controller"))?;
        // A kernel without swap lacks the file.
        if group.0.join(swap).exists() {
            fs::write(group.0.join(swap), "0")?;
        }
        Ok(group)
    }

    /// Returns the command prefix that runs a process in this cgroup.
    pub(super) fn entry(&self) -> [String; 4] {
        let processes = self.0.join("cgroup.procs").display().to_string();
        ["sh", "-c", r#"echo $$ >"$0" && exec "$@""#, &processes].map(str::to_owned)
    }
}

impl Drop for MemoryCgroup {
    fn drop(&mut self) {
        // An empty cgroup that remains does no harm.
        let _ = fs::remove_dir(&self.0);
    }
}
