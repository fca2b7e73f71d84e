//! Reads environment variables and properties of the machine: memory, processors and host name.

mod cgroup;

use std::fs;

#[expect(
    clippy::disallowed_methods,
    reason = "the one place that reads the environment, for the variables the file names"
)]
pub(super) fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// Returns the memory that this process may use: the machine's total, or the cgroup limit if that is lower.
pub(super) fn memory_bytes() -> Option<u64> {
    let machine = fs::read_to_string("/proc/meminfo")
        .ok()
        .and_then(|text| parse_size_field(&text, "MemTotal:"));
    // The list of mounts can contain paths that are not UTF-8.
    let group = cgroup::memory_limit(|path| {
        let bytes = fs::read(path).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    });
    [machine, group].into_iter().flatten().min()
}

/// Returns the number of processors available to this process.
pub(crate) fn cpu_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

pub(crate) fn host_name() -> Option<String> {
    let system = rustix::system::uname();
    let name = system.nodename().to_str().ok()?;
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Returns the resident memory of this process, or `None` on systems without `/proc`.
pub(crate) fn resident_bytes() -> Option<u64> {
    parse_size_field(&fs::read_to_string("/proc/self/status").ok()?, "VmRSS:")
}

/// Parses a line such as `MemTotal: 1024 kB` into bytes.
fn parse_size_field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_the_machine_is_read_from_meminfo() {
        assert_eq!(
            parse_size_field("MemTotal:       24587436 kB\nMemFree: 1 kB\n", "MemTotal:"),
            Some(24_587_436 * 1024)
        );
        assert_eq!(parse_size_field("MemFree: 1 kB\n", "MemTotal:"), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_resident_memory_is_less_than_that_of_the_machine() {
        let resident = resident_bytes().unwrap();
        assert!(0 < resident && resident < memory_bytes().unwrap());
    }
}
