//! Checks that a binary is static, and selects the emulator that runs it.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::options::Arch;
use crate::run;

/// Checks that a binary has the expected architecture, and needs neither a loader nor a shared library.
pub fn check_static(arch: Arch, binary: &Path) -> Result<()> {
    let mut readelf = Command::new("readelf");
    readelf.env("LC_ALL", "C").args(["--wide", "--file-header", "--program-headers", "--dynamic"]);
    let headers = run::output(readelf.arg(binary))?;
    let binary = binary.display();
    let machine = headers.lines().find_map(|line| line.trim().strip_prefix("Machine:")).unwrap_or("").trim();
    ensure!(machine.ends_with(arch.elf_machine), "{binary} is built for {machine}, not for {}", arch.name);
    ensure!(
        !headers.contains(" INTERP ") && !headers.contains("(NEEDED)"),
        "{binary} is linked dynamically; build it for {}",
        arch.target
    );
    Ok(())
}

/// Returns the emulator that this machine needs for an architecture, if any.
pub fn emulator(arch: Arch) -> Option<String> {
    (arch.machine != std::env::consts::ARCH).then(|| format!("qemu-{}", arch.machine))
}

/// Returns a command that runs a binary, under emulation if necessary.
pub fn command(arch: Arch, binary: &Path) -> Command {
    let Some(emulator) = emulator(arch) else { return Command::new(binary) };
    let mut command = Command::new(emulator);
    command.arg(binary);
    command
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;

    #[test]
    fn dynamic_and_foreign_binaries_are_rejected() {
        for arch in ["amd64", "arm64"].map(|name| Arch::parse(name).unwrap()) {
            let error = check_static(arch, &std::env::current_exe().unwrap()).unwrap_err().to_string();
            let expected = if emulator(arch).is_none() { "is linked dynamically" } else { "is built for" };
            assert!(error.contains(expected), "{error}");
        }
    }
}
