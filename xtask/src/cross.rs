//! Sets up Cargo for other targets, and lints the collector for them.
//!
//! Zig compiles the C dependencies and links, except for Windows, which uses MinGW. If rustup has not
//! installed a target's standard library, Cargo builds it from source.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};

use crate::run;
use crate::tools::{self, Prerequisites};

/// Static Linux on amd64.
pub const LINUX_AMD64: &str = "x86_64-unknown-linux-musl";
/// Static Linux on arm64.
pub const LINUX_ARM64: &str = "aarch64-unknown-linux-musl";
/// Windows with MinGW.
pub const WINDOWS: &str = "x86_64-pc-windows-gnu";
/// macOS, which can only be checked, because linking requires Apple's SDK.
const MACOS: &str = "aarch64-apple-darwin";
/// All supported targets.
pub const TARGETS: [&str; 4] = [LINUX_AMD64, LINUX_ARM64, WINDOWS, MACOS];

/// The compilers for Windows, each with its Debian package.
pub const MINGW: [(&str, &str); 2] = [
    ("x86_64-w64-mingw32-gcc", "gcc-mingw-w64-x86-64-win32"),
    ("x86_64-w64-mingw32-g++", "g++-mingw-w64-x86-64-win32"),
];
/// The programs that build librdkafka and OpenSSL for another target, each with its Debian package.
pub const BUILD_TOOLS: [(&str, &str); 3] = [("cmake", "cmake"), ("make", "make"), ("perl", "perl")];

/// The location of the standard library's source in a sysroot.
const SOURCE: &str = "lib/rustlib/src";

/// Runs Clippy on the collector for a target. For macOS, it also type-checks xtask and the tests.
///
/// # Errors
/// Fails if the target is unknown, a tool is missing, Clippy reports a warning or the code does not compile.
pub fn check(target: &str) -> Result<()> {
    let mut clippy = cargo("clippy", target)?;
    clippy.args(["--locked", "--package", "collector", "--", "-Dwarnings"]);
    if target == WINDOWS {
        // MinGW has no native thread-local storage, and Clippy then reports even `const` initializers.
        clippy.arg("-Aclippy::missing_const_for_thread_local");
    }
    run::succeed(&mut clippy)?;

    // `cargo xtask test` builds these on macOS. Warnings are allowed, because the tests that need Linux leave
    // their shared code unused.
    if target == MACOS {
        let arguments = ["--locked", "--workspace", "--bins", "--tests", "--keep-going"];
        run::succeed(cargo("check", target)?.args(arguments))?;
    }
    Ok(())
}

/// Adds the tools that a target needs.
///
/// # Errors
/// Fails if the target is unknown or rustc cannot run.
pub fn require(target: &str, prerequisites: &mut Prerequisites) -> Result<()> {
    ensure!(TARGETS.contains(&target), "unknown target `{target}`; the targets are {}", TARGETS.join(", "));
    if target == WINDOWS {
        for (program, package) in MINGW {
            prerequisites.system(program, package);
        }
    } else {
        prerequisites.tool("cargo-zigbuild");
        prerequisites.tool("zig");
    }
    if target != MACOS {
        for (program, package) in BUILD_TOOLS {
            prerequisites.system(program, package);
        }
    }

    let toolchain = Toolchain::current()?;
    let has_source = toolchain.sysroot.join(SOURCE).exists() || toolchain.copy_dir().exists();
    if !toolchain.has_std(target) && !has_source && tools::find_in_path("micromamba").is_none() {
        prerequisites.add(format!(
            "the standard library for {target} is not installed; run `rustup target add {target}`"
        ));
    }
    Ok(())
}

/// Returns `cargo SUBCOMMAND --target TARGET` in the workspace's root, with the toolchain set up. Binaries
/// are written to Cargo's usual directory for the target.
///
/// # Errors
/// Fails if the target is unknown or a tool is missing.
pub fn cargo(subcommand: &str, target: &str) -> Result<Command> {
    let mut prerequisites = Prerequisites::default();
    require(target, &mut prerequisites)?;
    prerequisites.check()?;
    let is_check = matches!(subcommand, "check" | "clippy");
    if target == MACOS && !is_check {
        bail!("{MACOS} supports only `check` and `clippy`, because linking requires Apple's SDK");
    }
    let toolchain = Toolchain::current()?;
    let builds_std = !toolchain.has_std(target);
    let sysroot = if builds_std {
        toolchain.sysroot_with_source().with_context(|| {
            format!("the standard library for {target} is not installed; run `rustup target add {target}`")
        })?
    } else {
        toolchain.sysroot.clone()
    };
    let is_copy = sysroot != toolchain.sysroot;

    let mut command;
    if target == WINDOWS {
        command = if is_copy { run::cargo_like(sysroot.join("bin/cargo")) } else { run::cargo() };
        command.arg(subcommand);
    } else {
        command = run::cargo_like(tools::locate("cargo-zigbuild")?);
        command.arg(if subcommand == "build" { "zigbuild" } else { subcommand });
        command.env("CARGO_ZIGBUILD_ZIG_PATH", tools::locate("zig")?);
    }
    command.args(["--target", target]);
    if is_check {
        // These libraries take minutes to build, and a check does not link them. An override skips a build
        // script.
        for library in ["openssl", "rdkafka"] {
            command.args(["--config", &format!("target.{target}.{library}.rustc-link-lib=[]")]);
        }
    }

    let variable = target.replace('-', "_");
    if let Some(flags) = c_flags(target) {
        command.env(format!("CFLAGS_{variable}"), flags);
    }
    if builds_std {
        command.arg("-Zbuild-std=std,panic_unwind").env("RUSTC_BOOTSTRAP", "1");
        // Build scripts rerun when RUSTC_BOOTSTRAP changes, which would invalidate the normal build.
        command.env("CARGO_BUILD_BUILD_DIR", std::path::absolute(run::target_dir().join("cross/build"))?);
        if target.ends_with("-musl") {
            // The C runtime objects are part of the missing component. Zig provides its own.
            let name = format!("CARGO_TARGET_{}_RUSTFLAGS", variable.to_uppercase());
            command.env(name, "-Clink-self-contained=no");
        }
    }
    if is_copy {
        let (bin, path) = (sysroot.join("bin"), std::env::var_os("PATH").unwrap_or_default());
        command.env("CARGO", bin.join("cargo")).env("RUSTC", bin.join("rustc"));
        command.env("PATH", std::env::join_paths([bin].into_iter().chain(std::env::split_paths(&path)))?);
        // rustc derives the sysroot from the path of its shared library, and `cargo run` adds the original.
        command.env_remove("LD_LIBRARY_PATH");
    }
    Ok(command)
}

fn c_flags(target: &str) -> Option<&'static str> {
    // For later versions, mimalloc includes CommonCrypto headers that only Apple's SDK has.
    (target == MACOS).then_some("-DMAC_OS_X_VERSION_MIN_REQUIRED=1070")
}

/// The active Rust toolchain.
struct Toolchain {
    sysroot: PathBuf,
    version: String,
}

impl Toolchain {
    fn current() -> Result<Self> {
        let rustc =
            |argument: &str| run::output(Command::new("rustc").current_dir(run::root()).arg(argument));
        let version = rustc("--version")?.split(' ').nth(1).context("rustc printed no version")?.to_owned();
        Ok(Self { sysroot: rustc("--print=sysroot")?.trim().into(), version })
    }

    fn has_std(&self, target: &str) -> bool {
        self.sysroot.join("lib/rustlib").join(target).join("lib").is_dir()
    }

    fn copy_dir(&self) -> PathBuf {
        run::target_dir().join(format!("cross/rust-{}", self.version))
    }

    /// Returns a sysroot that contains the standard library's source. Without rustup's `rust-src`, that is a
    /// copy with the source from conda-forge, so that the installed toolchain stays unmodified.
    fn sysroot_with_source(&self) -> Result<PathBuf> {
        if self.sysroot.join(SOURCE).exists() {
            return Ok(self.sysroot.clone());
        }
        let copy = std::path::absolute(self.copy_dir())?;
        if copy.exists() {
            return Ok(copy);
        }
        // The final rename keeps an interrupted installation from being used.
        let partial = copy.with_file_name("partial");
        if partial.exists() {
            fs::remove_dir_all(&partial)?;
        }
        let (package, sysroot) = (partial.join("package"), partial.join("sysroot"));
        fs::create_dir_all(&sysroot)?;
        run::succeed(tools::conda_create(&package, "rust-src", &self.version).arg("--no-deps"))?;
        for directory in ["bin", "lib"] {
            link_or_copy(&self.sysroot.join(directory), &sysroot)?;
        }
        fs::rename(package.join(SOURCE), sysroot.join(SOURCE))?;
        fs::rename(&sysroot, &copy)?;
        fs::remove_dir_all(&partial)?;
        Ok(copy)
    }
}

/// Copies a directory into another, with hard links if both are on the same file system.
fn link_or_copy(directory: &Path, parent: &Path) -> Result<()> {
    let copy = |flag: &str| run::output(Command::new("cp").args(["-a", flag]).arg(directory).arg(parent));
    copy("--link").or_else(|_| copy("--remove-destination")).map(drop)
}

#[cfg(test)]
mod tests {
    #[test]
    fn unknown_target_error_lists_the_targets() {
        let error = super::cargo("build", "arm64").unwrap_err().to_string();
        assert!(error.starts_with("unknown target `arm64`") && error.contains(super::LINUX_ARM64), "{error}");
    }
}
