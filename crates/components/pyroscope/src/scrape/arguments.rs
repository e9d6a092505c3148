//! The arguments of `pyroscope.scrape`, with Alloy's defaults, and the profile types that they enable.

use std::collections::BTreeMap;
use std::time::Duration;

use component::{Clustering, Target};
use net::HttpClientConfig;
use syntax::Block;

use super::kinds::{ProfileType, STANDARD};
use crate::ProfilesReceiver;

/// Scrapes profiles from programs that expose pprof endpoints, such as Go's `net/http/pprof`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Targets to scrape. Each needs an `__address__` label.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receivers to forward the profiles to.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Value of the `job` label for targets that have none. If empty, no label is added.
    pub job_name: String,
    /// Query parameters added to every request. They take precedence over a target's `__param_*` labels.
    pub params: BTreeMap<String, Vec<String>>,
    /// Interval between scrapes. Must be at least `1s`, or `2s` if a profile with `delta` is enabled.
    #[syntax(default = Duration::from_secs(15))]
    pub scrape_interval: Duration,
    /// Timeout of a scrape. For profiles with `delta`, the profiling duration is added to it.
    #[syntax(default = Duration::from_secs(10))]
    pub scrape_timeout: Duration,
    /// URL scheme: `http` or `https`. A target's `__scheme__` label overrides it.
    #[syntax(default = "http")]
    pub scheme: String,
    /// Profiling duration for profiles with `delta`. The default value means one second less than
    /// `scrape_interval`. Any other value must exceed `1s` and be at least `1s` less than `scrape_interval`.
    #[syntax(default = DEFAULT_DURATION)]
    pub delta_profiling_duration: Duration,
    /// HTTP client settings for the targets.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// The profile types to scrape.
    #[syntax(block)]
    pub profiling_config: ProfilingConfig,
    /// Overrides which nodes of a cluster share the targets.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

/// The default of `delta_profiling_duration`.
const DEFAULT_DURATION: Duration = Duration::from_secs(14);

/// The profile types to scrape.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ProfilingConfig {
    /// Memory allocations and memory in use, from `/debug/pprof/allocs`. Enabled by default.
    #[syntax(block, name = "profile.memory")]
    pub memory: Option<Profile>,
    /// Time spent blocked on synchronisation, from `/debug/pprof/block`. Enabled by default.
    #[syntax(block, name = "profile.block")]
    pub block: Option<Profile>,
    /// Goroutine stacks, from `/debug/pprof/goroutine`. Enabled by default.
    #[syntax(block, name = "profile.goroutine")]
    pub goroutine: Option<Profile>,
    /// Mutex contention, from `/debug/pprof/mutex`. Enabled by default.
    #[syntax(block, name = "profile.mutex")]
    pub mutex: Option<Profile>,
    /// CPU time, from `/debug/pprof/profile`. Enabled by default.
    #[syntax(block, name = "profile.process_cpu")]
    pub process_cpu: Option<Profile>,
    /// On-CPU and off-CPU time from github.com/felixge/fgprof, at `/debug/fgprof`. Disabled by default.
    #[syntax(block, name = "profile.fgprof")]
    pub fgprof: Option<Profile>,
    /// Like `profile.memory`, but the program computes the deltas with
    /// github.com/grafana/pyroscope-go/godeltaprof, at `/debug/pprof/delta_heap`. Disabled by default.
    #[syntax(block, name = "profile.godeltaprof_memory")]
    pub godeltaprof_memory: Option<Profile>,
    /// Like `profile.mutex`, but from godeltaprof, at `/debug/pprof/delta_mutex`. Disabled by default.
    #[syntax(block, name = "profile.godeltaprof_mutex")]
    pub godeltaprof_mutex: Option<Profile>,
    /// Like `profile.block`, but from godeltaprof, at `/debug/pprof/delta_block`. Disabled by default.
    #[syntax(block, name = "profile.godeltaprof_block")]
    pub godeltaprof_block: Option<Profile>,
    /// An additional profile type, named by the block's label. Repeat the block for more types.
    #[syntax(block, name = "profile.custom")]
    pub custom: Vec<CustomProfile>,
    /// Prefix added to the path of every profile. A target's `__profile_path_prefix__` label overrides it.
    pub path_prefix: String,
}

/// The settings of a standard profile type.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Profile {
    /// Scrape this profile type. The block's description gives the default.
    pub enabled: Option<bool>,
    /// URL path of the profile. The block's description gives the default.
    pub path: String,
    /// Send a `seconds` parameter, so that the target profiles for `delta_profiling_duration` before it
    /// responds. Defaults to `true` for `process_cpu` and `fgprof`, and to `false` otherwise.
    pub delta: Option<bool>,
}

/// The settings of a custom profile type.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CustomProfile {
    /// Name of the profile type.
    #[syntax(label)]
    pub name: String,
    /// Scrape this profile type.
    #[syntax(required)]
    pub enabled: bool,
    /// URL path of the profile.
    #[syntax(required)]
    pub path: String,
    /// Send a `seconds` parameter, so that the target profiles for `delta_profiling_duration` before it
    /// responds.
    pub delta: bool,
}

impl ProfilingConfig {
    /// Returns the enabled profile types.
    pub(super) fn kinds(&self) -> Vec<ProfileType> {
        let blocks = [
            &self.memory,
            &self.block,
            &self.goroutine,
            &self.mutex,
            &self.process_cpu,
            &self.fgprof,
            &self.godeltaprof_memory,
            &self.godeltaprof_mutex,
            &self.godeltaprof_block,
        ];
        let standard = STANDARD.iter().zip(blocks).filter_map(|(standard, block)| {
            let Profile { enabled, path, delta } = block.clone().unwrap_or_default();
            enabled.unwrap_or(standard.enabled).then(|| ProfileType {
                name: standard.name.to_owned(),
                path: if path.is_empty() { standard.path.to_owned() } else { path },
                has_duration: delta.unwrap_or(standard.has_duration),
                cumulative_types: standard.cumulative_types,
            })
        });
        let custom = self.custom.iter().filter(|custom| custom.enabled).map(|custom| ProfileType {
            name: custom.name.clone(),
            path: custom.path.clone(),
            has_duration: custom.delta,
            cumulative_types: &[],
        });
        standard.chain(custom).collect()
    }
}

impl Arguments {
    /// Returns the value of the `seconds` parameter.
    pub(super) fn profiling_seconds(&self) -> u64 {
        if self.delta_profiling_duration == DEFAULT_DURATION {
            self.scrape_interval.as_secs().saturating_sub(1)
        } else {
            self.delta_profiling_duration.as_secs()
        }
    }

    /// Validates the arguments, with the same checks and messages as Alloy.
    fn validate(&self) -> Result<(), String> {
        if self.scrape_timeout.is_zero() {
            return Err("scrape_timeout must be greater than 0".to_owned());
        }
        if self.scrape_interval < Duration::from_secs(1) {
            return Err("scrape_interval must be at least 1 second".to_owned());
        }
        if !matches!(self.scheme.as_str(), "http" | "https") {
            return Err(format!("scheme must be http or https, not {:?}", self.scheme));
        }
        if !self.profiling_config.kinds().iter().any(|kind| kind.has_duration) {
            return Ok(());
        }
        let (interval, duration) = (self.scrape_interval, self.delta_profiling_duration);
        let error = if interval < Duration::from_secs(2) {
            "scrape_interval must be at least 2 seconds when using delta profiling"
        } else if duration <= Duration::from_secs(1) {
            "delta_profiling_duration must be larger than 1 second when using delta profiling"
        } else if duration != DEFAULT_DURATION && duration > interval - Duration::from_secs(1) {
            "delta_profiling_duration must be at least 1 second smaller than scrape_interval when using delta profiling"
        } else {
            return Ok(());
        };
        Err(error.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use syntax::Scope;

    use super::*;

    fn decode(extra: &str) -> Result<Arguments, String> {
        syntax::decode_str(&format!("targets = []\nforward_to = []\n{extra}"), &Scope::new())
            .map_err(|error| error.to_string())
    }

    fn kinds(extra: &str) -> Vec<String> {
        let kinds = decode(&format!("profiling_config {{\n{extra}\n}}")).unwrap().profiling_config.kinds();
        kinds.into_iter().map(|kind| format!("{} {} {}", kind.name, kind.path, kind.has_duration)).collect()
    }

    #[test]
    fn default_profile_types_match_alloy() {
        let defaults = [
            "memory /debug/pprof/allocs false",
            "block /debug/pprof/block false",
            "goroutine /debug/pprof/goroutine false",
            "mutex /debug/pprof/mutex false",
            "process_cpu /debug/pprof/profile true",
        ];
        assert_eq!(kinds(""), defaults);
        let changed = kinds(
            "profile.memory {\nenabled = false\n}\nprofile.block {\npath = \"/b\"\n}\nprofile.mutex {\nenabled = false\n}
             profile.goroutine {\nenabled = false\n}\nprofile.process_cpu {\nenabled = false\n}
             profile.custom \"heap\" {\nenabled = true\npath = \"/h\"\n}",
        );
        assert_eq!(changed, ["block /b false", "heap /h false"]);
    }

    #[test]
    fn scrape_interval_must_exceed_profiling_duration() {
        assert_eq!(decode("scrape_interval = \"1m\"").unwrap().profiling_seconds(), 59);
        assert_eq!(decode("delta_profiling_duration = \"5s\"").unwrap().profiling_seconds(), 5);
        assert!(decode("scrape_interval = \"1s\"").unwrap_err().contains("at least 2 seconds"));
        assert!(
            decode("delta_profiling_duration = \"15s\"")
                .unwrap_err()
                .contains("smaller than scrape_interval")
        );
        let cpu_disabled = "profiling_config {\nprofile.process_cpu {\nenabled = false\n}\n}";
        assert!(decode(&format!("scrape_interval = \"1s\"\n{cpu_disabled}")).is_ok());
    }
}
