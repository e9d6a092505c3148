//! Profile types.

/// The type and unit of a sample value that is cumulative since the process started.
pub(super) type Count = (&'static str, &'static str);

/// An enabled profile type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Kind {
    /// The name of the type.
    pub name: String,
    /// The URL path.
    pub path: String,
    /// Whether the target profiles for a number of seconds before it responds.
    pub measures: bool,
    /// The cumulative sample values.
    pub counts: &'static [Count],
}

/// The defaults of a standard profile type.
pub(super) struct Standard {
    pub name: &'static str,
    pub path: &'static str,
    pub enabled: bool,
    pub measures: bool,
    pub counts: &'static [Count],
}

const WAITS: &[Count] = &[("contentions", "count"), ("delay", "nanoseconds")];

const fn standard(name: &'static str, path: &'static str) -> Standard {
    Standard { name, path, enabled: true, measures: false, counts: &[] }
}

/// Alloy's standard types (`DefaultProfilingConfig` and `deltaProfiles` in its `pyroscope/scrape`), in the
/// order of the blocks.
pub(super) static STANDARD: [Standard; 9] = [
    Standard {
        counts: &[("alloc_objects", "count"), ("alloc_space", "bytes")],
        ..standard("memory", "/debug/pprof/allocs")
    },
    Standard { counts: WAITS, ..standard("block", "/debug/pprof/block") },
    standard("goroutine", "/debug/pprof/goroutine"),
    Standard { counts: WAITS, ..standard("mutex", "/debug/pprof/mutex") },
    Standard { measures: true, ..standard("process_cpu", "/debug/pprof/profile") },
    Standard { measures: true, enabled: false, ..standard("fgprof", "/debug/fgprof") },
    Standard { enabled: false, ..standard("godeltaprof_memory", "/debug/pprof/delta_heap") },
    Standard { enabled: false, ..standard("godeltaprof_mutex", "/debug/pprof/delta_mutex") },
    Standard { enabled: false, ..standard("godeltaprof_block", "/debug/pprof/delta_block") },
];

/// Returns the name under which a profile is sent, which is the same whether the target or the collector
/// computed the deltas.
pub(super) fn sent_name(name: &str) -> &str {
    name.strip_prefix("godeltaprof_").unwrap_or(name)
}
