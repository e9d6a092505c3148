//! The arguments of `pyroscope.ebpf`.

use std::time::Duration;

use component::Target;
use syntax::Block;

use crate::ProfilesReceiver;

/// Collects CPU profiles of native and Go processes on the local host, without changes to the programs.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "Arguments::problems")]
pub struct Arguments {
    /// Receivers to forward the profiles to.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Processes to profile, each selected by `__process_pid__` or by a container ID.
    pub targets: Vec<Target>,
    /// Interval at which profiles are forwarded.
    #[syntax(default = Duration::from_secs(15))]
    pub collect_interval: Duration,
    /// Number of samples per second of CPU time, from 1 to 1000.
    #[syntax(default = 19)]
    pub sample_rate: u64,
    /// Has no effect: Python functions are not unwound, so profiles show only native frames. Use Pyroscope's
    /// SDK.
    #[syntax(default = true, unsupported = false)]
    pub python_enabled: bool,
    /// Has no effect: Perl functions are not unwound, so profiles show only native frames. Use a Perl
    /// profiler.
    #[syntax(default = true, unsupported = false)]
    pub perl_enabled: bool,
    /// Has no effect: PHP functions are not unwound, so profiles show only native frames. Use a PHP profiler.
    #[syntax(default = true, unsupported = false)]
    pub php_enabled: bool,
    /// Has no effect: Java functions are not unwound, so profiles show only native frames. Use
    /// `pyroscope.java`.
    #[syntax(default = true, unsupported = false)]
    pub hotspot_enabled: bool,
    /// Has no effect: Ruby functions are not unwound, so profiles show only native frames. Use Pyroscope's
    /// SDK.
    #[syntax(default = true, unsupported = false)]
    pub ruby_enabled: bool,
    /// Has no effect: JavaScript functions are not unwound, so profiles show only native frames. Use
    /// Pyroscope's SDK.
    #[syntax(default = true, unsupported = false)]
    pub v8_enabled: bool,
    /// Has no effect: .NET functions are not unwound, so profiles show only native frames. Use Pyroscope's
    /// SDK.
    #[syntax(default = true, unsupported = false)]
    pub dotnet_enabled: bool,
    /// Has no effect: Go programs are always supported.
    #[syntax(default = true, ignored)]
    pub go_enabled: bool,
    /// Format of C++ and Rust function names: `none` (mangled), `simplified` (without parameters and template
    /// arguments), `templates` (without parameters) or `full`.
    #[syntax(default = "none")]
    pub demangle: String,
    /// Has no effect: off-CPU time is not profiled. Use the block and mutex profiles of `pyroscope.scrape`.
    #[syntax(unsupported)]
    pub off_cpu_threshold: f64,
    /// Has no effect: no BPF programs are loaded.
    #[syntax(default = "/sys/fs/bpf/", ignored)]
    pub bpf_fs_root: String,
    /// Has no effect: no context is shared with other eBPF agents.
    #[syntax(default = true, ignored)]
    pub obi_process_context_enabled: bool,
    /// Has no effect: probes are not supported. Use a tracer such as bpftrace.
    #[syntax(unsupported)]
    pub load_probe: bool,
    /// Has no effect: probes are not supported. Use a tracer such as bpftrace.
    #[syntax(unsupported)]
    pub probe_links: Vec<String>,
    /// Has no effect: probes are not supported. Use a tracer such as bpftrace.
    #[syntax(unsupported)]
    pub u_probe_links: Vec<String>,
    /// Has no effect: the `logging` block sets the log level.
    #[syntax(ignored)]
    pub verbose_mode: bool,
    /// Has no effect: sampling always starts with the first target.
    #[syntax(ignored)]
    pub lazy_mode: bool,
    /// Has no effect: the kernel version is not checked.
    #[syntax(ignored)]
    pub no_kernel_version_check: bool,
    /// Profile only the targets. If false, all other processes are profiled as `ebpf/unspecified`.
    #[syntax(default = true)]
    pub targets_only: bool,
    /// Has no effect: symbols are cached in memory, within the memory limit.
    #[syntax(default = "/tmp/symb-cache", ignored)]
    pub symb_cache_path: String,
    /// Has no effect: symbols are cached in memory, within the memory limit.
    #[syntax(default = 2048, ignored)]
    pub symb_cache_size: u64,
    /// Name frames that have no symbol after their file and address.
    pub reporter_unsymbolized_stubs: bool,
    /// Add the process ID to each sample as the label `pid`.
    pub pid_label: bool,
    /// How samples include the thread name: `none`, `label`, `stackframe` or `both`.
    pub comm: String,
    /// Include kernel functions in stack traces.
    #[syntax(default = true)]
    pub kernel_frames: bool,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub pid_cache_size: u64,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub build_id_cache_size: u64,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub same_file_cache_size: u64,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub cache_rounds: u64,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub symbols_map_size: u64,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub pid_map_size: u64,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub container_id_cache_size: u64,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub go_table_fallback: bool,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub collect_user_profile: bool,
    /// Has no effect: deprecated in Alloy.
    #[syntax(ignored)]
    pub collect_kernel_profile: bool,
    /// Controls how code addresses are resolved to function names.
    #[syntax(block)]
    pub debug_info: DebugInfo,
}

impl Arguments {
    /// Returns the arguments that prevent profiling. They are warnings, so that the other components still
    /// load.
    pub(super) fn problems(&self) -> Vec<(&'static str, String)> {
        let mut problems = Vec::new();
        let mut add = |name: &'static str, rule: &str| {
            problems.push((name, format!("profiling is disabled: {name} must be {rule}")));
        };
        if !(1..=1000).contains(&self.sample_rate) {
            add("sample_rate", "between 1 and 1000");
        }
        if self.collect_interval.is_zero() {
            add("collect_interval", "greater than 0");
        }
        if !["", "none", "label", "stackframe", "both"].contains(&self.comm.as_str()) {
            add("comm", "none, label, stackframe or both");
        }
        problems
    }

    /// Returns the CPU time between two samples of a thread.
    pub(super) fn period(&self) -> Duration {
        Duration::from_nanos(1_000_000_000 / self.sample_rate.max(1))
    }
}

/// Controls how code addresses are resolved to function names.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    /// Has no effect: debug information is not uploaded. Keep the symbol tables in the binaries.
    #[syntax(unsupported)]
    pub upload: bool,
    /// Resolve the function names of native code locally. If false, its frames have only addresses.
    #[syntax(default = true)]
    pub on_target_symbolization: bool,
    /// Has no effect: debug information is not uploaded.
    #[syntax(default = 262144, ignored)]
    pub cache_size: u64,
    /// Has no effect: debug information is not uploaded.
    #[syntax(default = 256, ignored)]
    pub queue_size: u64,
    /// Has no effect: debug information is not uploaded.
    #[syntax(default = 16, ignored)]
    pub worker_num: u64,
    /// Has no effect: debug information is not uploaded.
    #[syntax(ignored)]
    pub strip_text_section: bool,
}
