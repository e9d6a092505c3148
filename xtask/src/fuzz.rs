//! `cargo xtask fuzz`: builds and runs the fuzz targets, which are a separate workspace.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};

use crate::run;
use crate::tools::Prerequisites;

const HELP: &str = "\
cargo xtask fuzz TARGET [PARSER] [FLAG]…

Builds the fuzz targets, and runs one of them for ten minutes. PARSER limits the run to one of its parsers.
Flags such as -max_total_time=60 are passed to libFuzzer.
";

/// The coverage feedback that libFuzzer needs. These flags work with a stable toolchain.
const INSTRUMENTATION: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";

/// Runs a target.
///
/// # Errors
/// Fails if the target is unknown, the build fails, or an input makes a parser panic or hang.
pub fn run(arguments: &[String]) -> Result<()> {
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        print!("{HELP}");
        return Ok(());
    }

    let (target, parser, flags) = match arguments {
        [target, parser, flags @ ..] if !parser.starts_with('-') => (target, Some(parser), flags),
        [target, flags @ ..] => (target, None, flags),
        [] => bail!("a target is required\n\n{HELP}"),
    };
    let root = run::root().join("fuzz");
    ensure!(
        root.join(format!("fuzz_targets/{target}.rs")).exists(),
        "there is no target `{target}`; use the name of a file in fuzz/fuzz_targets"
    );

    let mut fuzzer = Command::new(build()?.join(target));
    let corpus = format!("corpus/{target}");
    for directory in ["artifacts", &corpus] {
        fs::create_dir_all(root.join(directory))?;
    }

    // Parsers of files get each input in a temporary file, and would mostly wait for a disk.
    fuzzer.env("TMPDIR", "/dev/shm");

    fuzzer.current_dir(root).envs(parser.map(|parser| ("FUZZ_PARSER", parser)));
    fuzzer.args([&corpus, "-max_total_time=600", "-timeout=10", "-artifact_prefix=artifacts/"]);
    run::succeed(fuzzer.args(flags))
}

/// Builds every target, and returns the directory of the programs.
///
/// # Errors
/// Fails if the machine cannot run libFuzzer, or the build fails.
pub fn build() -> Result<PathBuf> {
    ensure!(cfg!(target_os = "linux"), "the fuzz targets need Linux");
    let mut prerequisites = Prerequisites::default();
    prerequisites.system("c++", "g++");
    prerequisites.check()?;

    // The targets use the same dependency versions as the program.
    let root = run::root();
    fs::copy(root.join("Cargo.lock"), root.join("fuzz/Cargo.lock"))
        .context("cannot copy Cargo.lock to fuzz/")?;

    // With an explicit target, Cargo does not instrument build scripts and macros, which would fail to link.
    let host = run::output(Command::new("rustc").current_dir(&root).arg("--print=host-tuple"))?;
    let host = host.trim();
    let target_dir = std::path::absolute(run::target_dir().join("fuzz"))?;

    // That workspace's release profile is unoptimized and has no debug information.
    let mut cargo = run::cargo();
    cargo.args(["build", "--release", "--manifest-path=fuzz/Cargo.toml", "--target", host, "--target-dir"]);
    run::succeed(cargo.arg(&target_dir).env("RUSTFLAGS", INSTRUMENTATION))?;

    Ok(target_dir.join(host).join("release"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn unknown_target_is_rejected_before_the_build() {
        let error = super::run(&["parsers".to_owned()]).unwrap_err().to_string();

        assert!(error.starts_with("there is no target `parsers`"), "{error}");
    }
}
