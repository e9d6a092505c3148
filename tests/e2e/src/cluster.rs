//! The Kubernetes cluster under test: either one that the suite starts, or an existing one.

use std::io::{BufRead as _, BufReader};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use crate::proxy::Proxy;
use crate::repository;

pub enum ClusterAccess {
    Managed { directory: PathBuf },
    Existing { kubeconfig: PathBuf, load_image: String },
}

pub struct Cluster {
    access: ClusterAccess,
    /// Distinguishes this run's namespaces and cluster-scoped objects from all others.
    pub run: String,
    pub api: Proxy,
    /// Declared last, so that it is dropped after the proxy.
    _guard: CleanupGuard,
}

/// A script that cleans up when its standard input closes, which also happens if this process is killed.
struct CleanupGuard(Child);

/// Checks whether this machine can run the suite's own cluster. The error is the reason why it cannot.
pub fn check_machine(directory: &Path) -> Result<()> {
    let output = script("cluster.sh").arg("check").arg(directory).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout).trim());
    Ok(())
}

impl Cluster {
    pub fn start(access: ClusterAccess) -> Result<Self> {
        let run = format!("{:06x}", crate::records::now() & 0xff_ffff);
        let mut guard;
        match &access {
            ClusterAccess::Managed { directory } => {
                check_machine(directory).context("cannot start a cluster here (see --kubeconfig)")?;
                guard = script("cluster.sh");
                guard.arg("serve").arg(directory).env_remove("NODES");
            }
            ClusterAccess::Existing { kubeconfig, .. } => {
                // Without a context, kubectl would fall back to a default server.
                let mut probe = access.shell("kubectl config current-context; kubectl version; helm version");
                output(&mut probe).with_context(|| format!("cannot use {}", kubeconfig.display()))?;
                guard = script("cleanup.sh");
                isolate(guard.arg(kubeconfig).arg(&run), kubeconfig);
            }
        }
        // A separate process group keeps Ctrl-C from interrupting the cleanup.
        let mut guard = guard.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0).spawn()?;
        let stdout = guard.stdout.take();
        let guard = CleanupGuard(guard);
        let mut line = String::new();
        BufReader::new(stdout.context("the script has no standard output")?).read_line(&mut line)?;
        ensure!(line == "ready\n", "the cluster did not start");
        Ok(Self { api: Proxy::start(&access, &run)?, access, run, _guard: guard })
    }

    /// Imports image archives on every node, and deletes them.
    pub fn load_images(&self, archives: [PathBuf; 2]) -> Result<()> {
        for archive in archives {
            match &self.access {
                ClusterAccess::Managed { directory } => {
                    output(script("cluster.sh").arg("load").arg(directory).arg(&archive))?
                }
                ClusterAccess::Existing { load_image, kubeconfig } => output(
                    Command::new("bash")
                        .args(["-c", &format!("{load_image} \"$0\"")])
                        .arg(&archive)
                        .env("KUBECONFIG", kubeconfig),
                )?,
            };
            std::fs::remove_file(archive)?;
        }
        Ok(())
    }

    /// A Bash command in which `kubectl` and `helm` use this cluster and no other.
    pub fn shell(&self, commands: &str) -> Command {
        self.access.shell(commands)
    }

    pub fn sh(&self, commands: &str) -> Result<String> {
        output(&mut self.shell(commands))
    }

    pub const fn is_managed(&self) -> bool {
        matches!(self.access, ClusterAccess::Managed { .. })
    }

    /// Runs `cluster.sh VERB DIRECTORY ARGUMENTS...` to stop or start a control plane component.
    pub fn control(&self, verb: &str, arguments: &[&str]) -> Result<()> {
        output(script("cluster.sh").arg(verb).arg(self.directory()?).args(arguments)).map(drop)
    }

    /// The API server's audit log, one JSON object per line.
    pub fn audit_log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.directory()?.join("state/log/audit.log"))?)
    }

    fn directory(&self) -> Result<&Path> {
        match &self.access {
            ClusterAccess::Managed { directory } => Ok(directory),
            ClusterAccess::Existing { .. } => anyhow::bail!("the suite does not manage this control plane"),
        }
    }
}

impl Drop for CleanupGuard {
    fn drop(&mut self) {
        // `wait` closes the guard's standard input first.
        if !self.0.wait().is_ok_and(|status| status.success()) {
            eprintln!("the cluster script failed; see its output above");
        }
    }
}

impl ClusterAccess {
    pub fn shell(&self, commands: &str) -> Command {
        let mut command;
        match self {
            Self::Managed { directory } => {
                command = script("cluster.sh");
                command.arg("run").arg(directory).arg("bash");
            }
            Self::Existing { kubeconfig, .. } => {
                command = Command::new("bash");
                isolate(&mut command, kubeconfig);
            }
        }
        command.args(["-euo", "pipefail", "-c", commands]).stdin(Stdio::null());
        command
    }
}

/// Removes variables such as `HELM_KUBEAPISERVER`, which would override the kubeconfig.
fn isolate(command: &mut Command, kubeconfig: &Path) {
    let preserved_vars = std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "HOME");
    command.env_clear().envs(preserved_vars).env("KUBECONFIG", kubeconfig);
}

pub fn script(name: &str) -> Command {
    Command::new(repository("tests/e2e/scripts").join(name))
}

/// Runs a command and returns its standard output. The error contains its standard error.
pub fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("cannot start {program}"))?;
    ensure!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
