//! Profile types.

/// The type and unit of a sample value that is cumulative since the process started.
pub(super) type CumulativeType = (&'static str, &'static str);

/// An enabled profile type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProfileType {
    /// The name of the type.
    pub name: String,
    /// The URL path.
    pub path: String,
    /// Whether the target profiles for a number of seconds before it responds.
    pub has_duration: bool,
    /// The cumulative sample values.
    pub cumulative_types: &'static [CumulativeType],
}

/// The defaults of a standard profile type.
pub(super) struct StandardType {
    pub name: &'static str,
    pub path: &'static str,
    pub enabled: bool,
    pub has_duration: bool,
    pub cumulative_types: &'static [CumulativeType],
}

const CONTENTION_TYPES: &[CumulativeType] = &[("contentions", "count"), ("delay", "nanoseconds")];

const fn standard(name: &'static str, path: &'static str) -> StandardType {
    StandardType { name, path, enabled: true, has_duration: false, cumulative_types: &[] }
}

/// Alloy's standard types (`DefaultProfilingConfig` and `deltaProfiles` in its `pyroscope/scrape`), in the
/// order of the blocks.
pub(super) static STANDARD: [StandardType; 9] = [
    StandardType {
        cumulative_types: &[("alloc_objects", "count"), ("alloc_space", "bytes")],
        ..standard("memory", "/debug/pprof/allocs")
    },
    StandardType { cumulative_types: CONTENTION_TYPES, ..standard("block", "/debug/pprof/block") },
    standard("goroutine", "/debug/pprof/goroutine"),
    StandardType { cumulative_types: CONTENTION_TYPES, ..standard("mutex", "/debug/pprof/mutex") },
    StandardType { has_duration: true, ..standard("process_cpu", "/debug/pprof/profile") },
    StandardType { has_duration: true, enabled: false, ..standard("fgprof", "/debug/fgprof") },
    StandardType { enabled: false, ..standard("godeltaprof_memory", "/debug/pprof/delta_heap") },
    StandardType { enabled: false, ..standard("godeltaprof_mutex", "/debug/pprof/delta_mutex") },
    StandardType { enabled: false, ..standard("godeltaprof_block", "/debug/pprof/delta_block") },
];

/// Returns the name under which a profile is sent, which is the same whether the target or the collector
/// computed the deltas.
pub(super) fn sent_name(name: &str) -> &str {
    name.strip_prefix("godeltaprof_").unwrap_or(name)
}
