//! A child process with its output redirected to a file. It is signaled by PID, reaped on exit and killed on
//! drop. Clusters and agent comparisons both use it.

use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::http::Client;

/// The number of log bytes quoted in an error.
const TAIL_BYTES: u64 = 4096;
/// The readiness poll interval, which is short compared with any startup time.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An error from a process operation.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// It could not be started.
    #[error("{name}: failed to start {program}: {source}; pass the path of an executable file")]
    Start {
        /// The process.
        name: String,
        /// The executable.
        program: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The log file could not be created.
    #[error("{name}: failed to open the log file {path}: {source}")]
    Log {
        /// The process.
        name: String,
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The process exited before it was ready.
    #[error("{name}: exited before it was ready ({status}); log tail:\n{log}")]
    Exited {
        /// The process.
        name: String,
        /// The exit status.
        status: String,
        /// The end of its output.
        log: String,
    },
    /// It was not ready in time.
    #[error("{name}: not ready within {timeout:?} at {url}: {last_response}; log tail:\n{log}")]
    NotReady {
        /// The process.
        name: String,
        /// The request URL.
        url: String,
        /// The timeout that elapsed.
        timeout: Duration,
        /// The last response or error.
        last_response: String,
        /// The end of its output.
        log: String,
    },
    /// The process did not exit after SIGTERM.
    #[error("{name}: still running {timeout:?} after SIGTERM, so it was killed; log tail:\n{log}")]
    StopTimeout {
        /// The process.
        name: String,
        /// The timeout that elapsed.
        timeout: Duration,
        /// The end of its output.
        log: String,
    },
}

/// A signal to send to a process. On Windows, `Terminate` kills it, and `Pause` and `Resume` have no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// SIGTERM: shut down gracefully.
    Terminate,
    /// SIGKILL: exit immediately.
    Kill,
    /// SIGSTOP: suspend.
    Pause,
    /// SIGCONT: resume.
    Resume,
}

/// The result of a graceful stop.
#[derive(Clone, Copy, Debug)]
pub struct Stopped {
    /// The time from the signal to the exit.
    pub duration: Duration,
    /// Its exit status.
    pub status: ExitStatus,
}

/// A running or exited process.
#[derive(Debug)]
pub struct Process {
    name: String,
    pid: u32,
    log: PathBuf,
    exited: watch::Receiver<Option<ExitStatus>>,
    reaper: JoinHandle<()>,
}

impl Process {
    /// Spawns a command and appends its output to the file `log`. The child gets its own process group, so
    /// that Ctrl-C in a terminal reaches only the supervising process.
    ///
    /// # Errors
    ///
    /// Fails if the log cannot be opened or the program cannot be executed.
    pub fn spawn(name: &str, mut command: Command, log: &Path) -> Result<Self, ProcessError> {
        let log_error = |source| ProcessError::Log { name: name.to_owned(), path: log.to_owned(), source };
        let out = std::fs::File::options().create(true).append(true).open(log).map_err(log_error)?;
        let err = out.try_clone().map_err(log_error)?;
        command.stdin(Stdio::null()).stdout(out).stderr(err).kill_on_drop(true);
        os::set_own_process_group(&mut command);
        let program = command.as_std().get_program().to_string_lossy().into_owned();
        let start_error = |source| ProcessError::Start { name: name.to_owned(), program, source };
        let child = command.spawn().map_err(start_error)?;
        let pid = child.id().unwrap_or_default();
        let (status_sender, exited) = watch::channel(None);
        let reaper = tokio::spawn(reap(child, status_sender));
        Ok(Self { name: name.to_owned(), pid, log: log.to_owned(), exited, reaper })
    }

    /// Returns the name used in messages.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the PID, which may be reused after the process exits.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the path of the log file.
    #[must_use]
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Returns the exit status, or `None` while the process runs.
    #[must_use]
    pub fn exit_status(&self) -> Option<ExitStatus> {
        *self.exited.borrow()
    }

    /// Sends a signal, unless it has ended.
    pub fn signal(&self, signal: Signal) {
        if self.exit_status().is_none() {
            os::send(self.pid, signal);
        }
    }

    /// Waits for the process to exit.
    pub async fn exited(&self) -> ExitStatus {
        let mut exited = self.exited.clone();
        let status = exited.wait_for(Option::is_some).await.ok().and_then(|s| *s);
        status.unwrap_or_default()
    }

    /// Sends SIGTERM, then SIGKILL if the process is still running after `timeout`.
    ///
    /// # Errors
    ///
    /// Fails if the process had to be killed.
    pub async fn stop(&self, timeout: Duration) -> Result<Stopped, ProcessError> {
        let started = Instant::now();
        self.signal(Signal::Terminate);
        match tokio::time::timeout(timeout, self.exited()).await {
            Ok(status) => Ok(Stopped { duration: started.elapsed(), status }),
            Err(_) => {
                self.signal(Signal::Kill);
                self.exited().await;
                Err(ProcessError::StopTimeout { name: self.name.clone(), timeout, log: self.log_tail() })
            }
        }
    }

    /// Waits until `url` returns 200.
    ///
    /// # Errors
    ///
    /// Fails if the process exits first or `timeout` elapses.
    pub async fn wait_until_ready(&self, url: &str, timeout: Duration) -> Result<(), ProcessError> {
        let client = Client::new(Duration::from_secs(2));
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(status) = self.exit_status() {
                return Err(ProcessError::Exited {
                    name: self.name.clone(),
                    status: status.to_string(),
                    log: self.log_tail(),
                });
            }
            let last_response = match client.get(url).await {
                Ok((http::StatusCode::OK, _)) => return Ok(()),
                Ok((status, body)) => {
                    format!("{status} {}", String::from_utf8_lossy(&body[..body.len().min(200)]).trim())
                }
                Err(error) => error.to_string(),
            };
            if Instant::now() >= deadline {
                return Err(ProcessError::NotReady {
                    name: self.name.clone(),
                    url: url.to_owned(),
                    timeout,
                    last_response,
                    log: self.log_tail(),
                });
            }
            tokio::select! {
                _ = self.exited() => {}
                () = tokio::time::sleep(READY_POLL_INTERVAL) => {}
            }
        }
    }

    /// Returns the JSON document that the process serves at `url`.
    ///
    /// # Errors
    ///
    /// Fails if the request fails or times out, or if the response is not the expected JSON.
    pub async fn get_json<T: serde::de::DeserializeOwned>(&self, url: &str) -> Result<T, String> {
        let client = Client::new(Duration::from_secs(10));
        client.get_json(url).await.map_err(|error| format!("{}: {error}", self.name))
    }

    /// The end of its output, up to 4 KiB.
    #[must_use]
    pub fn log_tail(&self) -> String {
        tail(&self.log).unwrap_or_else(|e| format!("({}: {e})", self.log.display()))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal(Signal::Kill);
        // Drops the child, which tokio kills (again) and reaps.
        self.reaper.abort();
    }
}

/// Owns the child, waits for it to exit and publishes the status.
async fn reap(mut child: Child, status_sender: watch::Sender<Option<ExitStatus>>) {
    let status = child.wait().await.unwrap_or_default();
    status_sender.send_replace(Some(status));
}

fn tail(path: &Path) -> std::io::Result<String> {
    let mut file = std::fs::File::open(path)?;
    let len = file.metadata()?.len();
    file.seek(SeekFrom::Start(len.saturating_sub(TAIL_BYTES)))?;
    let mut end = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut end)?;
    Ok(String::from_utf8_lossy(&end).into_owned())
}

/// Waits for Ctrl-C or SIGTERM. Code that spawns processes must wait for this and then drop them, because
/// they do not receive the terminal's signals.
pub async fn interrupted() {
    let terminate = async {
        match os::listen_for_termination() {
            Ok(mut terminate) => terminate.recv().await,
            Err(_) => std::future::pending().await,
        }
    };
    let interrupt = async {
        if tokio::signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        _ = terminate => {}
        () = interrupt => {}
    }
}

#[cfg(unix)]
mod os {
    use rustix::process::{Pid, Signal as UnixSignal, kill_process};
    use tokio::signal::unix::SignalKind;

    use super::{Command, Signal};

    pub fn set_own_process_group(command: &mut Command) {
        command.process_group(0);
    }

    pub fn send(pid: u32, signal: Signal) {
        let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) else { return };
        let signal = match signal {
            Signal::Terminate => UnixSignal::TERM,
            Signal::Kill => UnixSignal::KILL,
            Signal::Pause => UnixSignal::STOP,
            Signal::Resume => UnixSignal::CONT,
        };
        // This fails only if the process has just exited.
        let _ = kill_process(pid, signal);
    }

    pub fn listen_for_termination() -> std::io::Result<tokio::signal::unix::Signal> {
        tokio::signal::unix::signal(SignalKind::terminate())
    }
}

#[cfg(windows)]
mod os {
    pub use tokio::signal::windows::ctrl_break as listen_for_termination;

    use super::{Command, Signal};

    const CREATE_NEW_PROCESS_GROUP: u32 = 0x200;

    pub fn set_own_process_group(command: &mut Command) {
        command.creation_flags(CREATE_NEW_PROCESS_GROUP);
    }

    pub fn send(pid: u32, signal: Signal) {
        if matches!(signal, Signal::Terminate | Signal::Kill) {
            // This fails only if the process has just exited.
            drop(std::process::Command::new("taskkill").args(["/F", "/PID", &pid.to_string()]).output());
        }
    }
}

#[cfg(test)]
mod scenarios;
