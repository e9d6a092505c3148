//! `cargo xtask upgrade`: builds the previous release from the Git history and tests an upgrade from it.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};

use crate::run;

const HELP: &str = "\
cargo xtask upgrade [COMMIT] [--binary PATH]

  COMMIT         the previous release, which is the default
  --binary PATH  use this binary of the release instead of building it
";

/// The previous release, 2.0.0. It is the only one that can share a cluster with this version.
pub const PREVIOUS_RELEASE: &str = "65211491";

/// Runs the upgrade tests.
///
/// # Errors
///
/// Fails if the arguments are invalid, if the commit is not in this clone or does not build, or if the
/// upgrade loses data.
pub fn run(arguments: &[String]) -> Result<()> {
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        print!("{HELP}");
        return Ok(());
    }
    let binary = match parse(arguments)? {
        Some(path) => path.canonicalize().with_context(|| format!("--binary {}", path.display()))?,
        None => build()?,
    };
    let mut test = run::cargo();
    test.args(["test", "--workspace", "--test", "scenarios", "--", "--ignored", "--nocapture"]);
    // Concurrent clusters would compete for CPU time and miss scrapes.
    test.args(["--test-threads=1", "upgrade::"]).env("RELEASED", binary);
    run::succeed(&mut test)
}

/// Returns the value of `--binary`.
fn parse(arguments: &[String]) -> Result<Option<PathBuf>> {
    let (mut commit, mut binary) = (None, None);
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        if argument == "--binary" {
            binary = Some(PathBuf::from(arguments.next().context("--binary requires a path")?));
        } else if let Some(path) = argument.strip_prefix("--binary=") {
            binary = Some(PathBuf::from(path));
        } else if commit.is_none() && !argument.starts_with('-') {
            commit = Some(argument.as_str());
        } else {
            bail!("unexpected argument `{argument}`\n\n{HELP}");
        }
    }

    let commit = commit.unwrap_or(PREVIOUS_RELEASE);
    ensure!(
        commit.starts_with(PREVIOUS_RELEASE),
        "`{commit}` is not the previous release; only {PREVIOUS_RELEASE} can share a cluster with this version"
    );
    Ok(binary)
}

/// Builds the previous release in its own target directory, and returns the path of its binary.
///
/// # Errors
/// Fails if the commit is not in this clone or does not build.
pub fn build() -> Result<PathBuf> {
    let commit = PREVIOUS_RELEASE;
    eprintln!("building the release {commit}; to use an existing binary, pass --binary or set RELEASED");

    let dir = run::root().join("target").join(commit);
    let archive = dir.join("source.tar");
    std::fs::create_dir_all(&dir)?;
    run::succeed(Command::new("git").current_dir(run::root()).args(["archive", commit, "-o"]).arg(&archive))?;
    run::succeed(Command::new("tar").current_dir(&dir).arg("-xf").arg(&archive))?;
    run::succeed(run::cargo().current_dir(&dir).args(["build", "--locked", "--target-dir=target"]))?;
    Ok(dir.join("target/debug/collector"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_line(line: &str) -> Result<Option<PathBuf>> {
        parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn arguments_select_the_binary() {
        assert_eq!(parse_line("").unwrap(), None);
        assert_eq!(parse_line("65211491").unwrap(), None);

        for line in ["65211491 --binary old", "--binary=old 652114916f12"] {
            assert_eq!(parse_line(line).unwrap(), Some(PathBuf::from("old")));
        }
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for (line, message) in [
            ("dc99141f", "`dc99141f` is not the previous release"),
            ("--binary", "--binary requires a path"),
            ("65211491 main", "unexpected argument `main`"),
        ] {
            let error = parse_line(line).unwrap_err().to_string();
            assert!(error.starts_with(message), "{error}");
        }
    }
}
