//! `pyroscope.java`: a placeholder that is not implemented. An implementation would have to copy a native
//! library into each process's file system and attach it.

use std::time::Duration;

use component::{Target, Unsupported, UnsupportedReason};
use syntax::Block;

use crate::ProfilesReceiver;

/// Not implemented: the component loads but collects no profiles. Start Java programs with Pyroscope's Java
/// agent, and point it at `pyroscope.receive_http`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Has no effect: no processes are profiled.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Has no effect: no profiles are produced.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Has no effect.
    #[syntax(default = "/tmp")]
    pub tmp_dir: String,
    /// Has no effect.
    pub dist: String,
    /// Has no effect.
    #[syntax(block)]
    pub profiling_config: ProfilingConfig,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ProfilingConfig {
    /// Has no effect.
    #[syntax(default = Duration::from_secs(60))]
    pub interval: Duration,
    /// Has no effect.
    #[syntax(default = 100)]
    pub sample_rate: u64,
    /// Has no effect.
    #[syntax(default = "512k")]
    pub alloc: String,
    /// Has no effect.
    #[syntax(default = "10ms")]
    pub lock: String,
    /// Has no effect.
    #[syntax(default = true)]
    pub cpu: bool,
    /// Has no effect.
    #[syntax(default = "itimer")]
    pub event: String,
    /// Has no effect.
    pub per_thread: bool,
    /// Has no effect.
    #[syntax(default = "INFO")]
    pub log_level: String,
    /// Has no effect.
    pub quiet: bool,
    /// Has no effect.
    pub custom_arguments: Vec<String>,
    /// Has no effect.
    pub tlab: bool,
}

/// The `pyroscope.java` component.
pub struct Java;

impl Unsupported for Java {
    const NAME: &'static str = "pyroscope.java";
    const REASON: UnsupportedReason = UnsupportedReason::NotImplemented(
        "Java profiling is not implemented: start the programs with Pyroscope's Java agent and point it \
         at pyroscope.receive_http",
    );
    type Arguments = Arguments;
}
