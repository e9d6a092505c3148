//! `collector fmt`: formats configuration files.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail};
use clap::{ArgAction, Args};
use platform::atomic_file::{Durability, Replacement};
use syntax::{Diagnostics, Sources};

use super::diff::unified;
use super::flags::go_bool;

/// Name of standard input, as Alloy shows it.
const STDIN: &str = "<stdin>";

#[derive(Args)]
pub struct Fmt {
    /// Write the result back into the files
    #[arg(short, long, conflicts_with = "test", num_args = 0..=1, require_equals = true, default_value = "false", default_missing_value = "true", value_parser = go_bool, action = ArgAction::Set, hide_default_value = true, value_name = "BOOL")]
    write: bool,
    /// Only report unformatted files, and exit with 1 if there are any
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_value = "false", default_missing_value = "true", value_parser = go_bool, action = ArgAction::Set, hide_default_value = true, value_name = "BOOL")]
    test: bool,
    /// Print a diff instead of the formatted text
    #[arg(short, long)]
    diff: bool,
    /// Files, or directories of *.alloy files; `-` or none for standard input
    #[arg(value_name = "FILE|DIR")]
    files: Vec<PathBuf>,
}

/// A text to format.
struct Input {
    /// None for standard input.
    file: Option<PathBuf>,
    name: String,
    text: String,
}

impl Fmt {
    pub fn execute(self) -> Result<ExitCode> {
        let files = if self.files.is_empty() { vec![PathBuf::from("-")] } else { self.files.clone() };
        let mut all_ok = true;
        for input in files.iter().flat_map(|file| read_inputs(file).unwrap_or_else(|error| vec![Err(error)]))
        {
            // One bad file does not keep the others from being formatted.
            all_ok &= input.and_then(|input| self.format_input(&input)).unwrap_or_else(|error| {
                eprintln!("Error: {error:#}");
                false
            });
        }
        Ok(if all_ok { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// Formats one input, and returns whether it succeeded.
    fn format_input(&self, input: &Input) -> Result<bool> {
        if self.write && input.file.is_none() {
            bail!("-w requires a file; it cannot be used with standard input");
        }
        let formatted = match syntax::format(&input.name, &input.text) {
            Ok(formatted) => formatted,
            Err(diagnostics) => {
                print_diagnostics(&diagnostics, input);
                return Ok(false);
            }
        };
        let differs = formatted != input.text;
        if self.diff && differs {
            print!(
                "{}",
                unified([&input.name, &format!("{} (formatted)", input.name)], &input.text, &formatted)
            );
        }
        if self.test {
            if differs {
                eprintln!("{} is not formatted; run `collector fmt -w`", input.name);
            }
            return Ok(!differs);
        }
        match &input.file {
            Some(file) if self.write && differs => replace_file(file, &formatted)?,
            _ if self.write || self.diff => {}
            _ => print!("{formatted}"),
        }
        Ok(true)
    }
}

/// Resolves an argument to standard input, a file, or the files of a directory that `run` would read.
fn read_inputs(path: &Path) -> Result<Vec<Result<Input>>> {
    if path.as_os_str() == "-" {
        let mut bytes = Vec::new();
        std::io::stdin().read_to_end(&mut bytes).context("failed to read standard input")?;
        return Ok(vec![input(None, STDIN.to_owned(), &bytes)]);
    }
    let files = if path.is_dir() { config_files(path)? } else { vec![path.to_owned()] };
    let read = |file: PathBuf| {
        let bytes = std::fs::read(&file).with_context(|| format!("failed to read {}", file.display()))?;
        let name = file.display().to_string();
        input(Some(file), name, &bytes)
    };
    Ok(files.into_iter().map(read).collect())
}

fn input(file: Option<PathBuf>, name: String, bytes: &[u8]) -> Result<Input> {
    let text =
        syntax::source_from_bytes(&name, bytes).map_err(|diagnostics| anyhow::anyhow!("{diagnostics}"))?;
    Ok(Input { file, text: text.into_owned(), name })
}

/// The files that `run` would read.
fn config_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let runtime::DirectoryListing { files, skipped } = runtime::list_files(dir)?;
    for file in skipped {
        eprintln!(
            "Warning: skipping {}: only files with the lowercase extension .alloy are read",
            file.display()
        );
    }
    Ok(files)
}

/// Replaces a file atomically, so that a full disk leaves the old content. Symbolic links are preserved.
fn replace_file(file: &Path, text: &str) -> Result<()> {
    let write_atomically = || -> std::io::Result<()> {
        let file = file.canonicalize()?;
        let permissions = std::fs::metadata(&file)?.permissions();

        let replacement = Replacement::write(&file, text.as_bytes(), Durability::ProcessCrash)?;
        replacement.file().set_permissions(permissions)?;
        replacement.commit()
    };
    write_atomically().with_context(|| format!("failed to write {}", file.display()))
}

fn print_diagnostics(diagnostics: &Diagnostics, input: &Input) {
    let mut sources = Sources::new();
    sources.insert(input.name.as_str(), input.text.as_str());
    eprintln!("{}", diagnostics.render(&sources, super::run::use_color()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diff_is_in_unified_format() {
        let difference = unified(["a.alloy", "a.alloy (formatted)"], "logging{\n}\n", "logging { }\n");
        assert_eq!(
            difference,
            "--- a.alloy\n+++ a.alloy (formatted)\n@@ -1,2 +1 @@\n-logging{\n-}\n+logging { }\n"
        );
    }

    #[test]
    fn replace_preserves_symlinks_and_permissions() {
        use std::os::unix::fs::{PermissionsExt as _, symlink};
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("real.alloy"), dir.path().join("link.alloy"));
        std::fs::write(&file, "a").unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o640)).unwrap();
        symlink("real.alloy", &link).unwrap();
        replace_file(&link, "b").unwrap();
        assert!(link.is_symlink());
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "b");
        assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
