//! The arguments of `pyroscope.java`, and their translation to options of async-profiler's agent.

use std::time::Duration;

use component::Target;
use syntax::Block;

use crate::ProfilesReceiver;

/// Flags of `asprof` that take a value, and their agent options.
const VALUE_FLAGS: &[(&str, &str)] =
    &[("-e", "event"), ("-i", "interval"), ("-j", "jstackdepth"), ("-L", "loglevel"), ("-F", "features")];
/// Agent options with a value whose flag is `--` and the same name.
const VALUE_OPTIONS: &[&str] = &[
    "alloc",
    "begin",
    "chunksize",
    "chunktime",
    "clock",
    "cstack",
    "end",
    "event",
    "filter",
    "interval",
    "jfropts",
    "jfrsync",
    "jstackdepth",
    "lock",
    "loglevel",
    "memlimit",
    "nativemem",
    "signal",
    "target-cpu",
    "wall",
];
/// Agent options without a value whose flag is `--` and the same name.
const SWITCH_OPTIONS: &[&str] = &["all", "live", "nobatch", "nofree", "nostop", "sched", "threads", "tlab"];

/// Collects CPU, allocation and lock profiles of Java processes on the local host with async-profiler.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "Arguments::warnings")]
pub struct Arguments {
    /// Processes to profile, each selected by `__process_pid__`.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receivers to forward the profiles to.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Directory in each target's file system to which the library is copied. It must allow execution.
    #[syntax(default = "/tmp")]
    pub tmp_dir: String,
    /// Directory of an async-profiler release, which contains `lib/libasyncProfiler.so`. By default,
    /// `$ASYNC_PROFILER_HOME`, `/opt/async-profiler`, `/usr/local` and `/usr` are searched.
    pub dist: String,
    /// Events to record.
    #[syntax(block)]
    pub profiling_config: ProfilingConfig,
}

/// Converts the result of a check to a warning at an argument, or at the block if `name` is not set.
fn disabled_by(name: &'static str, check: Result<(), String>) -> Vec<(&'static str, String)> {
    check.err().map(|error| (name, format!("profiling is disabled: {error}"))).into_iter().collect()
}

impl Arguments {
    /// Returns the reason why the arguments prevent profiling. It is not an error at load time, so that
    /// the other components still load.
    pub(super) fn problem(&self) -> Option<String> {
        let warning = self.warnings().pop().or_else(|| self.profiling_config.warnings().pop());
        warning.map(|(_, message)| message)
    }

    fn warnings(&self) -> Vec<(&'static str, String)> {
        disabled_by("tmp_dir", self.check())
    }

    fn check(&self) -> Result<(), String> {
        if !self.tmp_dir.starts_with('/') || self.tmp_dir.split('/').any(|name| name == "..") {
            return Err("tmp_dir must be an absolute path without \"..\"".to_owned());
        }
        Ok(())
    }
}

/// Events to record.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "ProfilingConfig::warnings")]
pub struct ProfilingConfig {
    /// Interval at which profiles are forwarded, at least 1 s.
    #[syntax(default = Duration::from_secs(60))]
    pub interval: Duration,
    /// Number of CPU samples per second.
    #[syntax(default = 100)]
    pub sample_rate: u64,
    /// Allocated bytes between two allocation samples. An empty string disables allocation profiling.
    #[syntax(default = "512k")]
    pub alloc: String,
    /// Waiting time between two lock samples. An empty string disables lock profiling.
    #[syntax(default = "10ms")]
    pub lock: String,
    /// Enable CPU profiling.
    #[syntax(default = true)]
    pub cpu: bool,
    /// Event that triggers CPU samples, such as `itimer`, `cpu` or `wall`.
    #[syntax(default = "itimer")]
    pub event: String,
    /// Enable async-profiler's `threads` option.
    pub per_thread: bool,
    /// Log level of async-profiler: `TRACE`, `DEBUG`, `INFO`, `WARN`, `ERROR` or `NONE`.
    #[syntax(default = "INFO")]
    pub log_level: String,
    /// Suppress async-profiler's messages when profiling starts and stops.
    pub quiet: bool,
    /// Flags of `asprof start`, which replace `cpu`, `event`, `per_thread`, `alloc`, `lock`, `tlab` and
    /// `log_level`.
    pub custom_arguments: Vec<String>,
    /// Sample allocations when a thread-local allocation buffer is refilled.
    pub tlab: bool,
}

impl ProfilingConfig {
    fn warnings(&self) -> Vec<(&'static str, String)> {
        disabled_by("", self.check())
    }

    fn check(&self) -> Result<(), String> {
        if self.interval < Duration::from_secs(1) {
            return Err("interval must be at least 1s".to_owned());
        }
        if self.sample_rate == 0 {
            return Err("sample_rate must be at least 1".to_owned());
        }
        self.agent_options().map(drop)
    }

    /// Returns the time between two CPU samples, in nanoseconds.
    pub(super) fn period(&self) -> i64 {
        (1_000_000_000 / self.sample_rate.max(1)) as i64
    }

    /// Returns the agent options that select the events.
    pub(super) fn agent_options(&self) -> Result<Vec<String>, String> {
        let mut options = translate(&self.custom_arguments)?;
        if self.custom_arguments.is_empty() {
            if self.cpu {
                options.push(format!("event={}", self.event));
                options.push(format!("interval={}", self.period()));
                options.extend(self.per_thread.then(|| "threads".to_owned()));
            }
            for (name, value) in [("alloc", &self.alloc), ("lock", &self.lock), ("loglevel", &self.log_level)]
            {
                if !value.is_empty() {
                    options.push(format!("{name}={value}"));
                }
            }
            options.extend(self.tlab.then(|| "tlab".to_owned()));
        }
        options.extend(self.quiet.then(|| "quiet".to_owned()));
        match options.iter().find(|option| option.contains([',', '\0'])) {
            Some(option) => Err(format!("the async-profiler option {option:?} must have a single value")),
            None => Ok(options),
        }
    }
}

/// Translates flags of `asprof`.
fn translate(flags: &[String]) -> Result<Vec<String>, String> {
    let mut options = Vec::new();
    let mut flags = flags.iter();
    while let Some(flag) = flags.next() {
        let find = |names: &[&'static str]| {
            names.iter().copied().find(|name| flag.strip_prefix("--") == Some(*name))
        };
        let short = VALUE_FLAGS.iter().find(|(short, _)| *short == flag.as_str()).map(|(_, name)| *name);
        if let Some(name) = short.or_else(|| find(VALUE_OPTIONS)) {
            let value = flags.next().ok_or_else(|| format!("custom_arguments: {flag} needs a value"))?;
            if name == "event" {
                options.extend(value.split(',').map(|event| format!("event={event}")));
            } else {
                options.push(format!("{name}={}", value.replace(',', "+")));
            }
            continue;
        }
        let switch = match flag.as_str() {
            "-t" => Some("threads"),
            "--all-user" => Some("alluser"),
            _ => find(SWITCH_OPTIONS),
        };
        let Some(switch) = switch else {
            return Err(format!(
                "custom_arguments: {flag:?} is not supported; use -e, -i, -j, -t, -F, -L, --all-user, or -- \
                 followed by one of: {}",
                [VALUE_OPTIONS, SWITCH_OPTIONS].concat().join(" ")
            ));
        };
        options.push(switch.to_owned());
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_translated_to_agent_options() {
        let decode = |source: &str| syntax::decode_str::<ProfilingConfig>(source, &syntax::Scope::new()).ok();
        for (source, expected) in [
            ("", "event=itimer,interval=10000000,alloc=512k,lock=10ms,loglevel=INFO"),
            ("cpu = false\nlock = \"\"\nquiet = true", "alloc=512k,loglevel=INFO,quiet"),
            (
                r#"custom_arguments = ["-e", "cpu,lock", "--alloc", "2m", "-t"]"#,
                "event=cpu,event=lock,alloc=2m,threads",
            ),
        ] {
            assert_eq!(decode(source).unwrap().agent_options().unwrap().join(","), expected);
        }
        for source in
            [r#"custom_arguments = ["-f", "x"]"#, r#"custom_arguments = ["-e"]"#, r#"lock = "1,file=x""#]
        {
            assert_eq!(decode(source).unwrap().warnings().len(), 1, "{source}");
        }
    }
}
