//! `cargo xtask windows`: builds for Windows and runs the tests that need Wine.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};

use crate::run;

const TARGET: &str = "x86_64-pc-windows-gnu";
const COMPILER: &str = "x86_64-w64-mingw32-gcc";
/// The required programs and their Debian packages.
pub const TOOLS: [(&str, &str); 3] =
    [("wine", "wine wine64"), ("wineserver", "wine wine64"), (COMPILER, "gcc-mingw-w64-x86-64-win32")];

/// Rust's standard library imports `ProcessPrng` from `bcryptprimitives.dll`, which Wine 8.0 lacks.
/// `SystemFunction036` is the exported name of `RtlGenRandom`.
const PRNG_SHIM: &str = "\
#include <windows.h>
BOOLEAN NTAPI SystemFunction036(PVOID, ULONG);
__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T size) { return SystemFunction036(data, size); }
";

/// Runs the tests of the exporter's system calls and the scenarios, or only one of them.
///
/// # Errors
///
/// Fails if a required program is missing, or if the build or a test fails.
pub fn run(arguments: &[String]) -> Result<()> {
    match arguments {
        [] => test_exporter().and_then(|()| test_scenarios(&build()?)),
        [flag] if flag == "--exporter" => test_exporter(),
        [flag, path] if flag == "--binary" => test_scenarios(Path::new(path)),
        _ => bail!("usage: cargo xtask windows [--binary EXE | --exporter]"),
    }
}

/// Runs the tests in `crates/components/exporters/windows_host/tests/system`.
///
/// # Errors
/// Fails if a required program is missing, or if the build or a test fails.
pub fn test_exporter() -> Result<()> {
    const PACKAGE: &str = "--package=windows_host";

    check_tools()?;
    run::succeed(crate::cross::cargo("build", TARGET)?.args([PACKAGE, "--example=print_metrics"]))?;
    let example = run::target_dir().join(TARGET).join("debug/examples/print_metrics.exe").canonicalize()?;

    let wine = Wine::start()?;
    let mut test = run::cargo();
    test.args(["test", PACKAGE, "--test=system", "--", "--ignored", "--test-threads=1", "--show-output"]);
    run::succeed(wine.configure(&mut test).env("COLLECTOR_TEST_PRINT_METRICS", example))
}

/// Runs the scenarios in `tests/system/windows`.
///
/// # Errors
/// Fails if a required program is missing, or if a test fails.
pub fn test_scenarios(binary: &Path) -> Result<()> {
    check_tools()?;
    let binary = binary.canonicalize().with_context(|| format!("cannot find {}", binary.display()))?;

    let wine = Wine::start()?;
    let mut test = run::cargo();
    test.args([
        "test",
        "--package=collector",
        "--test=system",
        "--",
        "--ignored",
        "--test-threads=1",
        "windows::",
    ]);
    // Cargo would count a test that skips itself as passed.
    test.env("CI", "true");
    run::succeed(wine.configure(&mut test).env("COLLECTOR_TEST_WINDOWS_BINARY", binary))
}

fn check_tools() -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    for (program, packages) in TOOLS {
        if !std::env::split_paths(&path).any(|dir| dir.join(program).is_file()) {
            bail!(
                "{program} is missing; install it with `apt-get install --no-install-recommends {packages}`"
            );
        }
    }
    Ok(())
}

/// Builds the Windows executable, and returns its path.
///
/// # Errors
/// Fails if a compiler is missing, or the build fails.
pub fn build() -> Result<PathBuf> {
    run::succeed(&mut crate::cross::cargo("build", TARGET)?)?;
    Ok(run::target_dir().join(TARGET).join("debug/collector.exe"))
}

/// The Wine server of a private prefix. Dropping it stops all programs in that prefix.
struct Wine {
    prefix: PathBuf,
}

impl Wine {
    fn start() -> Result<Self> {
        let prefix = std::path::absolute(run::target_dir().join("wine"))?;
        fs::create_dir_all(&prefix)?;
        let wine = Self { prefix };
        // An interrupted run leaves its server behind.
        wine.stop();
        // By default, the server stops all services when the last program exits.
        run::succeed(wine.command("wineserver").arg("--persistent"))?;
        let log_path = wine.prefix.join("wineboot.log");
        // The first program initializes the prefix, and Wine's background processes inherit its output. An
        // explicit `wineboot --init` would start a second service manager, which makes `sc start` fail.
        let log = fs::File::create(&log_path)?;
        run::succeed(wine.command("wine").args(["cmd", "/c", "exit"]).stdout(log.try_clone()?).stderr(log))
            .with_context(|| format!("failed to initialize Wine; see {}", log_path.display()))?;
        install_prng_shim(&wine.prefix)?;
        Ok(wine)
    }

    fn configure<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        // The overrides prevent Wine from downloading Mono and Gecko, and from creating desktop menu entries.
        let overrides = "mscoree,mshtml,winemenubuilder.exe=";
        command.env("WINEPREFIX", &self.prefix).env("WINEDEBUG", "-all").env("WINEDLLOVERRIDES", overrides)
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        self.configure(&mut command).stdin(Stdio::null());
        command
    }

    fn stop(&self) {
        // These fail if no server is running.
        for flag in ["--kill", "--wait"] {
            drop(self.command("wineserver").arg(flag).status());
        }
    }
}

impl Drop for Wine {
    fn drop(&mut self) {
        self.stop();
    }
}

fn install_prng_shim(prefix: &Path) -> Result<()> {
    let library = prefix.join("drive_c/windows/system32/bcryptprimitives.dll");
    if library.exists() {
        return Ok(());
    }
    let source = prefix.join("bcryptprimitives.c");
    fs::write(&source, PRNG_SHIM)?;
    run::succeed(Command::new(COMPILER).arg("-shared").arg(source).args(["-ladvapi32", "-o"]).arg(library))
}
