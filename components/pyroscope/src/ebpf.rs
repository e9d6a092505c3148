//! `pyroscope.ebpf`: a placeholder that is not implemented.

use std::time::Duration;

use component::{Target, Unsupported, UnsupportedReason};
use syntax::Block;

use crate::ProfilesReceiver;

/// Not implemented: the component loads but collects no profiles. For eBPF profiling, run Alloy's
/// `pyroscope.ebpf` next to the collector, or use `pyroscope.scrape` for programs that expose pprof
/// endpoints.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Has no effect: no profiles are produced.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Has no effect: no processes are profiled.
    pub targets: Vec<Target>,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(15))]
    pub collect_interval: Duration,
    /// Has no effect.
    #[syntax(default = 19)]
    pub sample_rate: u64,
    /// Has no effect.
    #[syntax(default = true)]
    pub python_enabled: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub perl_enabled: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub php_enabled: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub hotspot_enabled: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub ruby_enabled: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub v8_enabled: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub dotnet_enabled: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub go_enabled: bool,
    /// Has no effect.
    #[syntax(default = "none")]
    pub demangle: String,
    /// Has no effect.
    pub off_cpu_threshold: f64,
    /// Has no effect.
    #[syntax(default = "/sys/fs/bpf/")]
    pub bpf_fs_root: String,
    /// Has no effect.
    #[syntax(default = true)]
    pub obi_process_context_enabled: bool,
    /// Has no effect.
    pub load_probe: bool,
    /// Has no effect.
    pub probe_links: Vec<String>,
    /// Has no effect.
    pub u_probe_links: Vec<String>,
    /// Has no effect.
    pub verbose_mode: bool,
    /// Has no effect.
    pub lazy_mode: bool,
    /// Has no effect.
    pub no_kernel_version_check: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub targets_only: bool,
    /// Has no effect.
    #[syntax(default = "/tmp/symb-cache")]
    pub symb_cache_path: String,
    /// Has no effect.
    #[syntax(default = 2048)]
    pub symb_cache_size: u64,
    /// Has no effect.
    pub reporter_unsymbolized_stubs: bool,
    /// Has no effect.
    pub pid_label: bool,
    /// Has no effect.
    pub comm: String,
    /// Has no effect.
    #[syntax(default = true)]
    pub kernel_frames: bool,
    /// Has no effect.
    pub pid_cache_size: u64,
    /// Has no effect.
    pub build_id_cache_size: u64,
    /// Has no effect.
    pub same_file_cache_size: u64,
    /// Has no effect.
    pub cache_rounds: u64,
    /// Has no effect.
    pub symbols_map_size: u64,
    /// Has no effect.
    pub pid_map_size: u64,
    /// Has no effect.
    pub container_id_cache_size: u64,
    /// Has no effect.
    pub go_table_fallback: bool,
    /// Has no effect.
    pub collect_user_profile: bool,
    /// Has no effect.
    pub collect_kernel_profile: bool,
    /// Has no effect.
    #[syntax(block)]
    pub debug_info: DebugInfo,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    /// Has no effect.
    pub upload: bool,
    /// Has no effect.
    #[syntax(default = true)]
    pub on_target_symbolization: bool,
    /// Has no effect.
    #[syntax(default = 262144)]
    pub cache_size: u64,
    /// Has no effect.
    #[syntax(default = 256)]
    pub queue_size: u64,
    /// Has no effect.
    #[syntax(default = 16)]
    pub worker_num: u64,
    /// Has no effect.
    pub strip_text_section: bool,
}

/// The `pyroscope.ebpf` component.
pub struct Ebpf;

impl Unsupported for Ebpf {
    const NAME: &'static str = "pyroscope.ebpf";
    const REASON: UnsupportedReason = UnsupportedReason::NotImplemented(
        "eBPF profiling is not implemented: run Alloy's pyroscope.ebpf next to this collector, or use \
         pyroscope.scrape for programs that expose pprof endpoints",
    );
    type Arguments = Arguments;
}
