//! `collector tools`: commands for developers of the collector. Hidden from the help.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};

use crate::registry;

#[derive(Args)]
pub struct Tools {
    #[command(subcommand)]
    tool: Tool,
}

#[derive(Subcommand)]
enum Tool {
    /// Write a reference page for each component, and one of all flags
    Reference {
        /// Output directory
        folder: PathBuf,
    },
    /// Print the arguments of every component as JSON
    Schema,
    /// Execute a program that is killed when its parent exits for any reason
    WithParent {
        /// The parent's process id
        parent: u32,
        /// The program and its arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        program: Vec<OsString>,
    },
}

impl Tools {
    pub fn execute(self, command: clap::Command) -> Result<ExitCode> {
        match self.tool {
            Tool::Reference { folder: dir } => write_reference(&dir, command),
            Tool::Schema => {
                println!("{}", registry::schema::to_json());
                Ok(ExitCode::SUCCESS)
            }
            Tool::WithParent { parent, program } => with_parent(parent, program),
        }
    }
}

fn write_reference(dir: &Path, command: clap::Command) -> Result<ExitCode> {
    // Examples and notes are read from the working directory, which must be the repository root.
    registry::reference::write(Path::new("."), dir)?;
    std::fs::write(dir.join("flags.md"), super::flag_page::page(command))?;
    Ok(ExitCode::SUCCESS)
}

/// Sets the parent-death signal and executes the program. The kernel preserves the setting across `exec`.
#[cfg(unix)]
fn with_parent(parent: u32, program: Vec<OsString>) -> Result<ExitCode> {
    use std::os::unix::process::CommandExt as _;

    use anyhow::Context as _;

    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    // The parent may have exited before the signal was set.
    if std::os::unix::process::parent_id() != parent {
        bail!("parent process {parent} has exited");
    }
    let mut arguments = program.into_iter();
    let program = arguments.next().unwrap_or_default();
    let error = std::process::Command::new(&program).args(arguments).exec();
    Err(error).with_context(|| format!("failed to start {}", program.display()))
}

/// Local clusters need `exec` and signals to stop and pause their nodes.
#[cfg(windows)]
fn with_parent(_parent: u32, _program: Vec<OsString>) -> Result<ExitCode> {
    bail!("local clusters are not available on Windows; run `demo` and `loadtest` on Linux")
}
