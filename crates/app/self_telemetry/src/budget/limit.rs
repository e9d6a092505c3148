//! Determines the memory limit of the process.

use std::path::Path;

/// The lowest supported limit in bytes. Below it, the fixed buffers leave little for data.
pub const MIN_LIMIT: u64 = 64 << 20;
/// The limit on a system that reports no memory size.
const FALLBACK_LIMIT: u64 = 8 << 30;

/// A memory limit and its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limit {
    pub bytes: u64,
    pub source: &'static str,
}

impl Limit {
    /// Returns `flag` if it is set, and otherwise the lowest limit that applies to the process.
    pub fn detect(flag: Option<u64>) -> Self {
        if let Some(bytes) = flag {
            return Self { bytes, source: "--memory.limit" };
        }
        let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
        Self::lowest([
            // Nothing enforces this one, so it can be raised.
            (go_memory_limit().map(|bytes| bytes.max(MIN_LIMIT)), "GOMEMLIMIT"),
            (cgroup_limit(Path::new("/sys/fs/cgroup"), &read("/proc/self/cgroup")), "cgroup"),
            // The program, thread stacks and the allocator's unused ranges also take address space.
            (address_space_limit().map(|bytes| bytes / 2), "RLIMIT_AS"),
            (platform::host::total_memory(), "machine"),
        ])
    }

    fn lowest(candidates: [(Option<u64>, &'static str); 4]) -> Self {
        candidates
            .into_iter()
            .filter_map(|(bytes, source)| Some(Self { bytes: bytes?, source }))
            .min_by_key(|limit| limit.bytes)
            .unwrap_or(Self { bytes: FALLBACK_LIMIT, source: "default" })
    }
}

fn go_memory_limit() -> Option<u64> {
    let text = std::env::var("GOMEMLIMIT").ok().filter(|text| !text.is_empty() && text != "off")?;
    let bytes = parse_go_size(&text);
    if bytes.is_none() {
        tracing::warn!(
            value = text.as_str(),
            "ignoring invalid GOMEMLIMIT; use an integer with the unit B, KiB, MiB, GiB or TiB"
        );
    }
    bytes
}

/// Parses a size in the syntax of `GOMEMLIMIT` (<https://pkg.go.dev/runtime#hdr-Environment_Variables>).
fn parse_go_size(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match &text[digits.len()..] {
        "" | "B" => 0,
        "KiB" => 10,
        "MiB" => 20,
        "GiB" => 30,
        "TiB" => 40,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(1_u64 << shift)
}

/// Returns the lowest limit of the process's cgroup and its ancestors. `membership` is the content of
/// `/proc/self/cgroup`. In a container the listed path may not exist, and the root is the container's cgroup.
fn cgroup_limit(root: &Path, membership: &str) -> Option<u64> {
    // The cgroup v2 entry has an empty controller list, and its files are directly under the root.
    let hierarchies = [("", "memory.max"), ("", "memory.high"), ("memory", "memory.limit_in_bytes")];
    let mut limits = Vec::new();
    for (controller, file) in hierarchies {
        let path = membership.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers.split(',').any(|name| name == controller).then_some(path)
        });
        for group in Path::new(path.unwrap_or_default().trim_start_matches('/')).ancestors() {
            let text = std::fs::read_to_string(root.join(controller).join(group).join(file));
            limits.extend(text.ok().and_then(|text| text.trim().parse::<u64>().ok()));
        }
    }
    limits.into_iter().min()
}

#[cfg(unix)]
fn address_space_limit() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::As).current
}

#[cfg(windows)]
fn address_space_limit() -> Option<u64> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_of(membership: &str, files: &[(&str, &str)]) -> Option<u64> {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = dir.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        cgroup_limit(dir.path(), membership)
    }

    #[test]
    fn cgroup_limit_is_the_lowest_of_all_ancestors() {
        let v2 = [("a/b/memory.max", "max\n"), ("a/memory.max", "500\n"), ("other/memory.max", "1\n")];
        assert_eq!(limit_of("0::/a/b\n", &v2), Some(500));
        let v1 = [("memory/a/memory.limit_in_bytes", "300\n"), ("memory/memory.limit_in_bytes", "900\n")];
        assert_eq!(limit_of("5:cpu:/b\n4:memory:/a\n0::/\n", &v1), Some(300));
        assert_eq!(limit_of("4:memory:/docker/id\n", &v1), Some(900));
        assert_eq!(limit_of("", &[("memory.max", "700\n")]), Some(700));
        assert_eq!(limit_of("", &[("memory.max", "700\n"), ("memory.high", "600\n")]), Some(600));
        assert_eq!(limit_of("0::/\n", &[("memory.max", "max\n")]), None);
    }

    #[test]
    fn go_sizes_use_binary_units() {
        assert_eq!(parse_go_size("384MiB"), Some(384 << 20));
        assert_eq!(parse_go_size("1TiB"), Some(1 << 40));
        assert_eq!(parse_go_size("536870912"), Some(512 << 20));
        for invalid in ["1GB", "1.5GiB", "MiB", "-1", "99999999999TiB"] {
            assert_eq!(parse_go_size(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn flag_overrides_the_lowest_detected_limit() {
        assert_eq!(Limit::detect(Some(1 << 50)), Limit { bytes: 1 << 50, source: "--memory.limit" });
        let lowest = Limit::lowest([(Some(2 << 30), "a"), (None, "b"), (Some(1), "c"), (Some(1 << 30), "d")]);
        assert_eq!(lowest, Limit { bytes: 1, source: "c" });
    }
}
