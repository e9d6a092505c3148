//! The command line of `cargo xtask release`.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};

use crate::cross;

pub const HELP: &str = "\
cargo xtask release [OPTIONS]

Builds and verifies static Linux binaries, and writes the release artifacts to target/release-artifacts.
It names the suites of `cargo xtask test --full` that have not passed on this commit.

  --arch ARCH          amd64 or arm64; repeatable or comma-separated [default: both]
  --profile NAME       the Cargo profile [default: dist]
  --binary ARCH=PATH   package this binary instead of building one; repeatable
  --skip-scrape-test   do not run the binaries
";

/// A processor architecture.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Arch {
    /// The name in Debian, OCI and file names.
    pub name: &'static str,
    /// The name in Rust, rpm and QEMU.
    pub machine: &'static str,
    /// The name that `readelf` prints.
    pub elf_machine: &'static str,
    pub target: &'static str,
}

const ARCHITECTURES: [Arch; 2] = [
    Arch { name: "amd64", machine: "x86_64", elf_machine: "X86-64", target: cross::LINUX_AMD64 },
    Arch { name: "arm64", machine: "aarch64", elf_machine: "AArch64", target: cross::LINUX_ARM64 },
];

impl Arch {
    pub fn parse(name: &str) -> Result<Self> {
        let arch = ARCHITECTURES.into_iter().find(|arch| arch.name == name);
        arch.with_context(|| format!("unknown architecture `{name}`; use amd64 or arm64"))
    }

    /// Returns the architecture of this machine, if the collector is released for it.
    pub fn native() -> Option<Self> {
        ARCHITECTURES.into_iter().find(|arch| arch.machine == std::env::consts::ARCH)
    }
}

#[derive(Debug)]
pub struct Options {
    pub architectures: Vec<Arch>,
    pub profile: String,
    pub skip_scrape_test: bool,
    binaries: Vec<(Arch, PathBuf)>,
}

impl Options {
    pub fn parse(arguments: &[String]) -> Result<Self> {
        let (mut selected, mut binaries) = (Vec::new(), Vec::new());
        let (mut profile, mut skip_scrape_test) = ("dist", false);
        let mut arguments = arguments.iter().map(String::as_str);
        while let Some(argument) = arguments.next() {
            let (flag, inline) = argument.split_once('=').map_or((argument, None), |(a, b)| (a, Some(b)));
            let mut value =
                || inline.or_else(|| arguments.next()).with_context(|| format!("{flag} needs a value"));
            match flag {
                "--arch" => {
                    for name in value()?.split(',') {
                        selected.push(Arch::parse(name)?);
                    }
                }
                "--profile" => profile = value()?,
                "--binary" => {
                    let (name, path) = value()?.split_once('=').context("--binary must be ARCH=PATH")?;
                    let arch = Arch::parse(name)?;
                    let file = std::fs::canonicalize(path);
                    binaries.push((arch, file.with_context(|| format!("--binary: cannot open {path}"))?));
                }
                "--skip-scrape-test" if inline.is_none() => skip_scrape_test = true,
                _ => bail!("unknown argument `{argument}`\n\n{HELP}"),
            }
        }
        let architectures: Vec<Arch> =
            ARCHITECTURES.into_iter().filter(|arch| selected.is_empty() || selected.contains(arch)).collect();
        for (arch, _) in &binaries {
            ensure!(architectures.contains(arch), "--binary names {0}; add `--arch {0}`", arch.name);
        }
        Ok(Self { architectures, profile: profile.to_owned(), skip_scrape_test, binaries })
    }

    /// Returns the prebuilt binary of an architecture.
    pub fn binary(&self, arch: Arch) -> Option<&Path> {
        self.binaries.iter().rfind(|(other, _)| *other == arch).map(|(_, path)| path.as_path())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options> {
        Options::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn flags_override_the_defaults() {
        let defaults = parse("").unwrap();
        assert_eq!((&*defaults.architectures, &*defaults.profile), (&ARCHITECTURES[..], "dist"));
        let options = parse("--arch arm64 --profile=dev --binary=arm64=Cargo.toml").unwrap();
        assert_eq!((&*options.architectures, &*options.profile), (&ARCHITECTURES[1..], "dev"));
        assert!(options.binary(ARCHITECTURES[1]).unwrap().is_absolute());
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for (line, message) in [
            ("--arch x86", "unknown architecture `x86`"),
            ("--profile", "--profile needs a value"),
            ("--binary collector", "--binary must be ARCH=PATH"),
            ("--binary amd64=absent", "--binary: cannot open absent"),
            ("--arch amd64 --binary arm64=Cargo.toml", "--binary names arm64"),
            ("--fast", "unknown argument `--fast`"),
        ] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.starts_with(message), "{line}: {error}");
        }
    }
}
