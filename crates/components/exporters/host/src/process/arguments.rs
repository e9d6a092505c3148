//! The arguments of `prometheus.exporter.process`.

use syntax::Block;

/// Exposes the resource usage of groups of processes as a scrape target. Reading other users' processes
/// requires root, or the capabilities `SYS_PTRACE` and `DAC_READ_SEARCH`.
#[derive(Block, Clone, Debug, PartialEq)]
#[cfg_attr(target_os = "linux", syntax(validate = "Arguments::check"))]
pub struct Arguments {
    /// Mount point of procfs. In a container, set this to where the host's `/proc` is mounted.
    #[syntax(default = "/proc")]
    pub procfs_path: String,
    /// Count a process that matches no `matcher` in the group of its nearest tracked ancestor.
    #[syntax(default = true)]
    pub track_children: bool,
    /// Expose metrics per thread name.
    #[syntax(default = true)]
    pub track_threads: bool,
    /// Collect proportional memory, which divides shared pages among their processes. This costs more kernel
    /// time.
    #[syntax(default = true)]
    pub gather_smaps: bool,
    /// Match ungrouped processes again on every scrape, for processes that change their name.
    pub recheck_on_scrape: bool,
    /// Remove a group's metrics when its last process exits.
    pub remove_empty_groups: bool,
    /// A rule that assigns processes to a group. It needs at least one of `comm`, `exe` and `cmdline`, and
    /// all that are set must match. The first matching rule applies.
    #[syntax(block)]
    pub matcher: Vec<MatcherArguments>,
}

/// A rule that assigns processes to a group. It needs at least one of `comm`, `exe` and `cmdline`, and all
/// that are set must match. The first matching rule applies.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MatcherArguments {
    /// Go template for the group name. It can use `.Comm`, `.ExeBase`, `.ExeFull`, `.Username`, `.PID`,
    /// `.StartTime`, `.Cgroups` and `.Matches`, which holds the named capture groups of `cmdline`.
    #[syntax(default = "{{.ExeBase}}")]
    pub name: String,
    /// Process names as the kernel reports them, truncated to 15 characters. One must match.
    pub comm: Vec<String>,
    /// Executables, as a full path or a base name, compared with the first command-line argument. One must
    /// match.
    pub exe: Vec<String>,
    /// Regular expressions that must all match the command line.
    pub cmdline: Vec<String>,
}
