//! `collector completion` and `collector man`: shell completions and manual pages from the clap definitions.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::{Args, Command};
use clap_complete::Shell;

const NAME: &str = "collector";

#[derive(Args)]
pub struct Completion {
    /// The shell, as in: source <(collector completion bash)
    shell: Shell,
}

#[derive(Args)]
pub struct Man {
    /// Command to document, such as `run` [default: the whole program]
    command: Option<String>,
    /// Write one page per command to this directory, instead of one page to standard output
    #[arg(long, value_name = "DIR", conflicts_with = "command")]
    folder: Option<PathBuf>,
}

impl Completion {
    pub fn execute(self, mut command: Command) -> Result<ExitCode> {
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut command, NAME, &mut script);
        print!("{}", String::from_utf8(script)?);
        Ok(ExitCode::SUCCESS)
    }
}

impl Man {
    pub fn execute(self, mut command: Command) -> Result<ExitCode> {
        if let Some(dir) = self.folder {
            std::fs::create_dir_all(&dir)
                .and_then(|()| clap_mangen::generate_to(command, &dir))
                .with_context(|| format!("failed to write to {}", dir.display()))?;
            return Ok(ExitCode::SUCCESS);
        }
        command.build();
        if let Some(name) = self.command {
            let subcommand = command.find_subcommand(&name).cloned();
            command =
                subcommand.with_context(|| format!("unknown command {name:?}; see `collector --help`"))?;
        }
        let mut page = Vec::new();
        clap_mangen::Man::new(command).render(&mut page)?;
        print!("{}", String::from_utf8(page)?);
        Ok(ExitCode::SUCCESS)
    }
}
