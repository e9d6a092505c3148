//! Starts a real server for a case, with a script from `tests/compat/servers`.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use process_kit::process::Process;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;

/// The exit code of a script whose server cannot be installed on this machine.
const UNAVAILABLE: i32 = 77;
/// The first start includes the installation.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// The error of a server that cannot be installed on this machine, with the script's explanation.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

/// A running script. Dropping it kills its process group.
pub struct Server(Process);

impl Server {
    /// Runs the script until it creates `$DIR/ready`. Fails with [`Unavailable`] if the server
    /// cannot be installed.
    pub async fn start(
        root: &Path,
        command_line: &str,
        directory: &Path,
        variables: &[(&str, String)],
    ) -> Result<Self> {
        let mut words = command_line.split_whitespace();
        let script = words.next().context("server is empty")?;
        let mut command = Command::new("bash");
        command.arg(root.join("servers").join(script)).args(words).envs(variables.iter().cloned());
        command.current_dir(directory);
        let server = Self(Process::spawn(script, command, &directory.join("server.log"))?);
        let deadline = Instant::now() + START_TIMEOUT;
        while !directory.join("ready").exists() {
            let status = server.0.exit_status();
            if status.is_some_and(|status| status.code() == Some(UNAVAILABLE)) {
                let log = server.0.log_tail();
                bail!(Unavailable(format!("{script}: {}", log.lines().last().unwrap_or_default())));
            }
            if status.is_some() || Instant::now() > deadline {
                bail!("{script} did not start the server:\n{}", server.0.log_tail());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(group) = i32::try_from(self.0.pid()).ok().and_then(Pid::from_raw) {
            // This fails only if all processes have exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}
