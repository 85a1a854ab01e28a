//! Process metrics from Linux's `/proc`, and resource limits. Metrics that cannot be read are
//! omitted.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::process::{Resource, Rlimit, getrlimit};

use super::exposition::Exposition;
use super::series::Type;

/// USER_HZ, which is 100 on all common Linux platforms.
const TICKS: f64 = 100.0;

/// The process start time. Recorded at startup, because `/proc` gives it relative to boot.
#[derive(Clone, Copy, Debug)]
pub struct Started(SystemTime);

impl Started {
    /// Records the current time.
    #[must_use]
    pub fn now() -> Self {
        Self(SystemTime::now())
    }

    /// The time since 1970.
    #[must_use]
    pub fn since_1970(self) -> Duration {
        self.0.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO)
    }
}

/// Adds the `process_*` and `os_fd_*` metrics.
pub fn expose(out: &mut Exposition, started: Started) {
    let since = started.since_1970();
    out.single(
        "process_start_time_seconds",
        Type::Gauge,
        "Start time of the process since unix epoch in seconds.",
        since.as_secs_f64(),
    );
    if let Some(seconds) = cpu_seconds() {
        let help = "Total user and system CPU time spent in seconds.";
        out.single("process_cpu_seconds_total", Type::Counter, help, seconds);
    }
    if let Some((virtual_bytes, resident_bytes)) = memory() {
        let help = "Resident memory size in bytes.";
        out.single("process_resident_memory_bytes", Type::Gauge, help, resident_bytes);
        let help = "Virtual memory size in bytes.";
        out.single("process_virtual_memory_bytes", Type::Gauge, help, virtual_bytes);
    }
    let help = "Maximum amount of virtual memory available in bytes.";
    let max = getrlimit(Resource::As).current.unwrap_or(u64::MAX);
    out.single("process_virtual_memory_max_bytes", Type::Gauge, help, max);
    if let Some((received, sent)) = network() {
        let help = "Number of bytes received by the process over the network.";
        out.single("process_network_receive_bytes_total", Type::Counter, help, received);
        let help = "Number of bytes sent by the process over the network.";
        out.single("process_network_transmit_bytes_total", Type::Counter, help, sent);
    }
    if let Some(open) = open_descriptors() {
        let help = "Number of open file descriptors.";
        out.single("process_open_fds", Type::Gauge, help, open);
        out.single("os_fd_used", Type::Gauge, "The number of used file descriptors.", open);
    }
    if let Some(limit) = descriptor_limit() {
        let help = "Maximum number of open file descriptors.";
        out.single("process_max_fds", Type::Gauge, help, limit);
        out.single("os_fd_limit", Type::Gauge, "The file descriptor limit.", limit);
    }
}

/// The soft limit on open file descriptors.
#[must_use]
pub fn descriptor_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Bytes received and sent by all processes in this network namespace.
fn network() -> Option<(u64, u64)> {
    let counts = fs::read_to_string("/proc/self/net/netstat").ok()?;
    let mut lines = counts.lines().filter_map(|line| line.strip_prefix("IpExt:"));
    let names = lines.next()?;
    let values = lines.next()?;
    let value = |wanted: &str| {
        let index = names.split_whitespace().position(|name| name == wanted)?;
        values.split_whitespace().nth(index)?.parse().ok()
    };
    Some((value("InOctets")?, value("OutOctets")?))
}

/// Raises the soft descriptor limit to the hard limit, as Go programs do. The usual 1,024 exists
/// only for programs that use `select`.
///
/// # Errors
/// If `setrlimit` fails; the limit is then unchanged.
pub fn raise_descriptor_limit() -> std::io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    Ok(rustix::process::setrlimit(Resource::Nofile, raised)?)
}

/// Locks current and future pages into memory as they are touched.
///
/// # Errors
/// If `mlockall` fails, or if RLIMIT_MEMLOCK is finite and CAP_IPC_LOCK is missing: the store would
/// eventually reach the limit and abort the process.
pub fn lock_memory() -> std::io::Result<()> {
    use rustix::mm::MlockAllFlags as Flags;
    let limit = getrlimit(Resource::Memlock).current;
    if let Some(limit) = limit
        && !may_lock()
    {
        let what = format!("only {limit} bytes may be locked, which the store could outgrow");
        return Err(std::io::Error::new(std::io::ErrorKind::PermissionDenied, what));
    }
    Ok(rustix::mm::mlockall(Flags::CURRENT | Flags::FUTURE | Flags::ONFAULT)?)
}

/// Returns true if the process has CAP_IPC_LOCK.
fn may_lock() -> bool {
    const CAP_IPC_LOCK: u64 = 1 << 14;
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let capabilities = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let capabilities =
        capabilities.and_then(|capabilities| u64::from_str_radix(capabilities.trim(), 16).ok());
    capabilities.is_some_and(|capabilities| capabilities & CAP_IPC_LOCK != 0)
}

/// The number of open file descriptors. Counting them takes one more.
#[must_use]
pub fn open_descriptors() -> Option<usize> {
    Some(fs::read_dir("/proc/self/fd").ok()?.count())
}

/// Returns virtual and resident bytes. `statm` would give pages, whose size varies on ARM.
pub fn memory() -> Option<(u64, u64)> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    Some((size_in(&status, "VmSize:")?, size_in(&status, "VmRSS:")?))
}

/// The resident bytes that no file backs, which the kernel cannot reclaim without swap.
#[must_use]
pub fn anonymous_memory() -> Option<u64> {
    size_in(&fs::read_to_string("/proc/self/status").ok()?, "RssAnon:")
}

/// The memory of the whole machine, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct MachineMemory {
    /// All that the kernel can use.
    pub total: u64,
    /// What it could give to programs without swapping.
    pub available: u64,
}

/// `None` without `/proc`.
#[must_use]
pub fn machine_memory() -> Option<MachineMemory> {
    let info = fs::read_to_string("/proc/meminfo").ok()?;
    let available = size_in(&info, "MemAvailable:")?;
    Some(MachineMemory { total: size_in(&info, "MemTotal:")?, available })
}

/// The bytes that a field of a file in `/proc` gives.
fn size_in(status: &str, field: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(value.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

/// The CPU time that this process has used, in user mode and in the kernel.
pub fn cpu_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The command name can contain any character and ends at the last parenthesis.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11).map(|field| field.parse::<f64>().ok());
    Some((fields.next()?? + fields.next()??) / TICKS)
}
