//! `cargo xtask hosts`: tests the package, the images and the memory budget in a guest with systemd, cgroup
//! v2 and Docker, and the arm64 build under emulation
//! (docs/development/system-tests.md#hosts-and-other-platforms).

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::release::{self, Arch};
use crate::tools::{self, Prerequisites};
use crate::{run, upgrade};

const HELP: &str = "\
cargo xtask hosts [CHECK]…

Runs all checks, or these: arm64, package, image, compose, sources, memory. The guest requires root.

To use existing binaries, set these variables:
  COLLECTOR_TEST_QUICK  the quick build for x86_64-unknown-linux-musl
  COLLECTOR_TEST_ARM64  a build for aarch64-unknown-linux-musl
  COLLECTOR_TEST_FULL   a build with all components
  RELEASED              the newest release
  PROMETHEUS            Prometheus 3
";

/// The programs that the guest requires, each with its Debian package.
pub const GUEST_TOOLS: [(&str, &str); 3] =
    [("mke2fs", "e2fsprogs"), ("mmdebstrap", "mmdebstrap"), ("qemu-system-x86_64", "qemu-system-x86")];
/// The program that runs the arm64 build, with its Debian package.
pub const ARM64_TOOLS: [(&str, &str); 1] = [("qemu-aarch64", "qemu-user")];

/// The only check that runs without the guest.
const ARM64: &str = "arm64";

/// Runs the checks that `arguments` name, or all.
///
/// # Errors
/// Fails if a tool is missing, or a build or a check fails.
pub fn run(arguments: &[String]) -> Result<()> {
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        print!("{HELP}");
        return Ok(());
    }

    let mut prerequisites = Prerequisites::default();
    for (program, package) in GUEST_TOOLS.into_iter().chain(ARM64_TOOLS) {
        prerequisites.system(program, package);
    }
    prerequisites.check()?;

    let guest_checks: Vec<_> = arguments.iter().filter(|check| *check != ARM64).collect();
    if arguments.is_empty() || arguments.iter().any(|check| check == ARM64) {
        check_arm64()?;
    }
    if arguments.is_empty() || !guest_checks.is_empty() {
        check_in_guest(&guest_checks)?;
    }
    Ok(())
}

/// Checks that the arm64 build scrapes and delivers.
///
/// # Errors
/// Fails if the build or the check fails.
pub fn check_arm64() -> Result<()> {
    let arch = Arch::parse(ARM64)?;
    let binary = binary_from("COLLECTOR_TEST_ARM64", || build_quick(arch, "dev"))?;

    release::check_scraping(arch, &binary, &run::target_dir().join("hosts/arm64"))?;
    println!("the arm64 build scrapes and delivers");
    Ok(())
}

/// Runs the named checks in the guest, or all.
///
/// # Errors
/// Fails if a build or a check fails.
pub fn check_in_guest(checks: &[&String]) -> Result<()> {
    let arch = Arch::parse("amd64")?;
    let directory = run::target_dir().join("hosts");
    let quick = binary_from("COLLECTOR_TEST_QUICK", || build_quick(arch, "quick"))?;

    let mut script = Command::new(run::root().join("tests/hosts/run"));
    script.env("PACKAGE", release::package_for_test(arch, &quick, &directory.join("package"))?);
    script.env("QUICK", quick);
    script.env("FULL", binary_from("COLLECTOR_TEST_FULL", build_full)?);
    script.env("RELEASED", binary_from("RELEASED", upgrade::build)?);
    script.env("RELEASED_COMMIT", upgrade::PREVIOUS_RELEASE);
    script.env("PROMETHEUS", binary_from("PROMETHEUS", || tools::PROMETHEUS.provide())?);

    run::succeed(script.arg(directory.join("guest")).args(checks))
}

/// Returns the binary that an environment variable names, or else builds it.
fn binary_from(variable: &str, build: impl FnOnce() -> Result<PathBuf>) -> Result<PathBuf> {
    let Some(path) = std::env::var_os(variable) else { return build() };
    std::fs::canonicalize(&path).with_context(|| format!("{variable}: cannot open {}", path.display()))
}

fn build_quick(arch: Arch, profile: &str) -> Result<PathBuf> {
    tools::install_zig()?;
    release::build(arch, profile, release::QUICK_FEATURES, &run::target_dir())
}

fn build_full() -> Result<PathBuf> {
    run::succeed(&mut run::cargo_for_collector("build"))?;
    Ok(run::target_dir().join("debug/collector"))
}
