//! One recording of async-profiler in one JVM. All functions block.

use std::io::{self, Read as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use component::ClassifiedError;
use model::Labels;
use model::profiles::Profile;

use super::attach::Jvm;
use super::{Arguments, convert};
use crate::names::NAME;
use crate::process_target::profile_labels;

const LIBRARY: &str = "lib/libasyncProfiler.so";
const HOME_VARIABLE: &str = "ASYNC_PROFILER_HOME";
const STANDARD_DIRECTORIES: [&str; 3] = ["/opt/async-profiler", "/usr/local", "/usr"];
/// The agent stops by itself this many seconds after the interval, in case the collector has crashed.
const TIMEOUT_MARGIN_SECONDS: u64 = 30;
/// The age from which a file of an earlier recording is considered abandoned.
const ABANDONED_AGE: Duration = Duration::from_secs(60);
const MAX_RECORDING_BYTES: u64 = 32 << 20;
/// The memory to reserve for the conversion, as a multiple of the recording's size.
const CONVERSION_FACTOR: usize = 16;
const MAX_LOG_BYTES: u64 = 64 << 10;

/// Returns the path of async-profiler's library.
pub(super) fn find_library(dist: &str) -> Result<PathBuf, String> {
    let directories: Vec<PathBuf> = if dist.is_empty() {
        let home = std::env::var_os(HOME_VARIABLE).map(PathBuf::from);
        home.into_iter().chain(STANDARD_DIRECTORIES.map(PathBuf::from)).collect()
    } else {
        vec![PathBuf::from(dist)]
    };
    directories.iter().map(|directory| directory.join(LIBRARY)).find(|path| path.is_file()).ok_or_else(|| {
        format!(
            "{LIBRARY} is not in {directories:?}; extract a release of async-profiler and set dist or \
             {HOME_VARIABLE} to its directory"
        )
    })
}

/// A running recording.
pub(super) struct Session {
    pid: u32,
    jvm: Jvm,
    /// The path of the library in the JVM's file system.
    library: String,
    /// The name of the recording and the log in the JVM's `/tmp`, without an extension.
    stem: String,
    period: i64,
    started: (i64, Instant),
}

impl Session {
    /// Starts a recording. Returns `None` if the process has exited.
    pub fn start(pid: u32, arguments: &Arguments) -> Result<Option<Self>, ClassifiedError> {
        let path = find_library(&arguments.dist)?;
        let Some(jvm) = Jvm::open(pid).map_err(|error| describe(pid, &error))? else { return Ok(None) };
        let library = std::fs::read(&path).map_err(|error| {
            net::classified(error).context(format_args!("cannot read {}", path.display()))
        })?;
        let library = jvm.install(&arguments.tmp_dir, &library).map_err(|error| describe(pid, &error))?;
        let config = &arguments.profiling_config;
        let started = (crate::now(), Instant::now());
        let stem = format!("asprof-{pid}-{}", started.0);
        let timeout = config.interval.as_secs() + TIMEOUT_MARGIN_SECONDS;
        let options = config.agent_options()?.join(",");
        let command = format!("start,jfr,file=/tmp/{stem}.jfr,timeout={timeout},{options}");
        let mut session = Self { pid, jvm, library, stem, period: config.period(), started };
        session.check_other_profilers()?;
        if let Err(error) = session.call(&command) {
            drop(session.jvm.take_file(&format!("{}.jfr", session.stem)));
            return Err(error);
        }
        // The first call also loads the library, which can take seconds.
        session.started = (crate::now(), Instant::now());
        // A collector that crashed has left its recording behind.
        session.jvm.remove_old_files(&format!("asprof-{pid}-"), ABANDONED_AGE);
        Ok(Some(session))
    }

    /// Fails if another copy of async-profiler is recording. The copies do not detect each other, so a second
    /// recording would take over the signal handler and the timer of the first.
    fn check_other_profilers(&self) -> Result<(), ClassifiedError> {
        let name = format!("{}.txt", self.stem);
        for library in self.jvm.profilers.iter().filter(|library| **library != self.library) {
            // A copy that does not report its status is assumed to be idle.
            drop(self.jvm.load_agent(library, &format!("status,file=/tmp/{name}")));
            let status =
                self.jvm.take_file(&name).and_then(|file| io::read_to_string(file.take(MAX_LOG_BYTES)));
            if status.is_ok_and(|status| status.contains("is running")) {
                return Err(format!(
                    "process {} is already being profiled by {library:.200}; stop that profiler, or remove \
                     the process from the targets",
                    self.pid
                )
                .into());
            }
        }
        Ok(())
    }

    fn call(&self, command: &str) -> Result<(), ClassifiedError> {
        let result = self.jvm.load_agent(&self.library, &format!("{command},log=/tmp/{}.log", self.stem));
        let log = self.jvm.take_file(&format!("{}.log", self.stem));
        result.map_err(|error| {
            let log = log.and_then(|file| io::read_to_string(file.take(MAX_LOG_BYTES))).unwrap_or_default();
            match log.lines().rev().find_map(|line| line.strip_prefix("[ERROR] ")) {
                Some(cause) => format!(
                    "async-profiler failed in process {}: {cause:.200}; check profiling_config, and that no \
                     other profiler is attached",
                    self.pid
                )
                .into(),
                None => describe(self.pid, &error),
            }
        })
    }

    /// Stops the recording and converts it to one profile per event type.
    pub fn finish(self, target: &Labels) -> Result<Vec<Profile>, ClassifiedError> {
        let stopped = self.call("stop,jfr,quiet");
        let file = self.jvm.take_file(&format!("{}.jfr", self.stem));
        // A JVM that exits normally completes its recording.
        let has_exited = stopped.is_err() && matches!(Jvm::open(self.pid), Ok(None));
        let profiles = file.map_err(ClassifiedError::from).and_then(|file| Ok(self.read(file, target)?));
        match profiles {
            Ok(profiles) if !profiles.is_empty() => Ok(profiles),
            _ if has_exited => Ok(Vec::new()),
            Ok(profiles) => stopped.map(|()| profiles),
            Err(error) => stopped
                .and(Err(error.context(format_args!("cannot read the recording of process {}", self.pid)))),
        }
    }

    fn read(&self, file: std::fs::File, target: &Labels) -> Result<Vec<Profile>, String> {
        let size = file.metadata().map_err(|error| error.to_string())?.len();
        if size > MAX_RECORDING_BYTES {
            return Err(format!(
                "it exceeds {} MiB; shorten interval or sample less often",
                MAX_RECORDING_BYTES >> 20
            ));
        }
        let _reservation =
            memory::budget().reserve(size as usize * CONVERSION_FACTOR).map_err(|error| error.to_string())?;
        let mut recording = Vec::with_capacity(size as usize);
        file.take(size).read_to_end(&mut recording).map_err(|error| error.to_string())?;
        let converted = convert::convert(&recording, self.period).ok_or("it is not a complete JFR file")?;
        let mut labels = profile_labels(target, "java");
        labels
            .set("pyroscope_spy", "alloy.java")
            .set("__delta__", "false")
            .set("jfr_event", &converted.event);
        labels.set("__session_id__", target.get("__session_id__").unwrap_or_default());
        let (labels, time, duration) = (labels.build(), crate::now(), self.started.1.elapsed());
        let mut profiles = Vec::new();
        for (kind, builder) in converted.profiles {
            let mut labels = labels.to_builder();
            labels.set(NAME, kind.name());
            let body = builder.finish(self.started.0, duration);
            profiles.push(Profile { time, labels: labels.build(), body, ..Profile::default() });
        }
        Ok(profiles)
    }
}

fn describe(pid: u32, error: &io::Error) -> ClassifiedError {
    let remedy = match error.kind() {
        io::ErrorKind::PermissionDenied => "; run the collector as root or as the user of the JVM",
        _ => "",
    };
    let message = format!("cannot attach to process {pid}: {error}{remedy}");
    net::classify(error).error(message)
}
