//! `collector tools`: commands for developers of the collector. Hidden from the help.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail};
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
            Tool::Reference { folder } => reference(&folder, command),
            Tool::WithParent { parent, program } => with_parent(parent, program),
        }
    }
}

fn reference(folder: &Path, command: clap::Command) -> Result<ExitCode> {
    std::fs::create_dir_all(folder)?;
    let storage = std::env::temp_dir().join(format!("collector-reference-{}", std::process::id()));
    for registration in registry::all() {
        let page = folder.join(format!("{}.md", registration.name));
        let example = example(registration.name)?;
        let metrics = registry::metrics::table(registration, &example, &storage)?;
        std::fs::write(&page, registry::reference::page(registration, &example, &metrics))
            .with_context(|| format!("failed to write {}", page.display()))?;
    }
    let _ = std::fs::remove_dir_all(&storage); // it may not exist
    std::fs::write(folder.join("README.md"), registry::reference::index())?;
    std::fs::write(folder.join("flags.md"), super::flag_page::page(command))?;
    Ok(ExitCode::SUCCESS)
}

/// Reads a component's example from its family's directory. The working directory must be the repository
/// root.
fn example(name: &str) -> Result<String> {
    let family = name.split_once('.').map_or(name, |(family, _)| family);
    let path = PathBuf::from(format!("components/{family}/examples/{name}.alloy"));
    std::fs::read_to_string(&path)
        .with_context(|| format!("{name} needs an example: failed to read {}", path.display()))
}

/// Sets the parent-death signal and executes the program. The kernel preserves the setting across `exec`.
fn with_parent(parent: u32, program: Vec<OsString>) -> Result<ExitCode> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    // The parent may have exited before the signal was set.
    if std::os::unix::process::parent_id() != parent {
        bail!("parent process {parent} has exited");
    }
    let mut words = program.into_iter();
    let program = words.next().unwrap_or_default();
    let error = std::process::Command::new(&program).args(words).exec();
    Err(error).with_context(|| format!("failed to start {}", program.display()))
}
