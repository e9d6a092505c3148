//! Determines the memory limit of the process.

/// The lowest supported limit in bytes. Below it, the fixed buffers leave little for data.
pub const MIN_LIMIT: u64 = 64 << 20;
/// The limit on a system that reports no memory size.
const FALLBACK_LIMIT: u64 = 8 << 30;

/// The [`Limit::source`] of a cgroup's limit.
pub(super) const CGROUP_SOURCE: &str = "cgroup";

/// A memory limit and its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limit {
    pub bytes: u64,
    pub source: &'static str,
}

impl Limit {
    /// Returns `flag` if it is set, and otherwise the lowest limit apart from the cgroup's, which can change.
    pub fn fixed(flag: Option<u64>) -> Self {
        if let Some(bytes) = flag {
            return Self { bytes, source: "--memory.limit" };
        }

        Self::lowest([
            // Nothing enforces this one, so it can be raised.
            (go_memory_limit().map(|bytes| bytes.max(MIN_LIMIT)), "GOMEMLIMIT"),
            // The program, thread stacks and the allocator's unused ranges also take address space.
            (address_space_limit().map(|bytes| bytes / 2), "RLIMIT_AS"),
            (platform::host::total_memory(), "machine"),
        ])
    }

    /// Returns the lower of this limit and that of the cgroup.
    pub fn within_cgroup(self, cgroup_limit: Option<u64>) -> Self {
        Self::lowest([(cgroup_limit, CGROUP_SOURCE), (Some(self.bytes), self.source)])
    }

    fn lowest(candidates: impl IntoIterator<Item = (Option<u64>, &'static str)>) -> Self {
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
        assert_eq!(Limit::fixed(Some(1 << 50)), Limit { bytes: 1 << 50, source: "--memory.limit" });
        let lowest = Limit::lowest([(Some(2 << 30), "a"), (None, "b"), (Some(1), "c"), (Some(1 << 30), "d")]);
        assert_eq!(lowest, Limit { bytes: 1, source: "c" });
    }
}
