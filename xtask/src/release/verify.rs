//! Checks that a binary is static and has symbols, and selects the emulator that runs it.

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

/// Checks that a binary has the symbol table, from which profiles take their function names.
pub fn check_symbols(binary: &Path) -> Result<()> {
    let sections = run::output(Command::new("readelf").args(["--wide", "--section-headers"]).arg(binary))?;
    ensure!(
        sections.contains(" .symtab "),
        "{} has no symbol table, which /debug/pprof needs; build it with `strip = false`",
        binary.display()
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
    fn stripped_binary_is_rejected() {
        let binary = std::env::current_exe().unwrap();
        check_symbols(&binary).unwrap();
        let stripped = std::env::temp_dir().join(format!("xtask-stripped-{}", std::process::id()));
        run::succeed(Command::new("strip").arg("-o").arg(&stripped).arg(&binary)).unwrap();
        let result = check_symbols(&stripped);
        std::fs::remove_file(stripped).unwrap();
        assert!(result.unwrap_err().to_string().contains("has no symbol table"));
    }

    #[test]
    fn dynamic_and_foreign_binaries_are_rejected() {
        for arch in ["amd64", "arm64"].map(|name| Arch::parse(name).unwrap()) {
            let error = check_static(arch, &std::env::current_exe().unwrap()).unwrap_err().to_string();
            let expected = if emulator(arch).is_none() { "is linked dynamically" } else { "is built for" };
            assert!(error.contains(expected), "{error}");
        }
    }
}
