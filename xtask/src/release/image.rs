//! `cargo xtask image`: builds the container image for one architecture, without a container engine
//! (docs/get-started/docker.md).

use std::fs;

use anyhow::{Context as _, Result, bail, ensure};

use super::archives::{self, IMAGE_TOOLS};
use super::{Arch, LICENSES, QUICK_FEATURES, Release, VERSION, crates, licenses, remove_dir, verify};
use crate::tools::{self, Prerequisites};
use crate::{cross, run};

const HELP: &str = "\
cargo xtask image [OPTIONS]

Builds and verifies a static binary, and writes its image to target/collector-image.tar.

  --quick       only the components of `cargo install-quick`, in about half of the time
  --arch ARCH   amd64 or arm64 [default: this machine's]
";

/// The components in the image.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Build {
    /// Those of `cargo install-quick`.
    Quick,
    /// Those of `cargo install`.
    Full,
}

/// # Errors
/// Fails if an argument is invalid, a tool is missing, or a build, verification or packaging step fails.
pub fn run(arguments: &[String]) -> Result<()> {
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        print!("{HELP}");
        return Ok(());
    }

    let (build, arch) = parse(arguments)?;
    provide_prerequisites(arch)?;

    let target_dir = std::path::absolute(run::target_dir())?;
    let work = target_dir.join("image-staging");
    remove_dir(&work)?;
    fs::create_dir_all(&work)?;

    let release = Release {
        output: work.clone(),
        staging: work.join("files"),
        licenses: work.join(LICENSES),
        epoch: super::epoch()?,
    };
    licenses::write(&crates::linked(&[arch])?, &release.licenses)?;

    let binary = match build {
        Build::Quick => super::build(arch, "quick", QUICK_FEATURES, &target_dir)?,
        Build::Full => super::build(arch, "release", &[], &target_dir)?,
    };
    verify::check_static(arch, &binary)?;
    super::check_scraping(arch, &binary, &release.staging)?;

    // The previous image is replaced only by a complete one.
    let archive = target_dir.join("collector-image.tar");
    fs::rename(archives::image(&release, archives::DEFAULT_IMAGE, &[&binary])?, &archive)?;
    remove_dir(&work)?;

    println!("wrote the image localhost/collector:{VERSION} for {} to {}", arch.name, archive.display());
    Ok(())
}

fn parse(arguments: &[String]) -> Result<(Build, Arch)> {
    let (mut build, mut arch) = (Build::Full, None);

    let mut arguments = arguments.iter().map(String::as_str);
    while let Some(argument) = arguments.next() {
        match (argument, argument.strip_prefix("--arch=")) {
            ("--quick", _) => build = Build::Quick,
            ("--arch", _) => arch = Some(Arch::parse(arguments.next().context("--arch needs a value")?)?),
            (_, Some(name)) => arch = Some(Arch::parse(name)?),
            _ => bail!("unknown argument `{argument}`\n\n{HELP}"),
        }
    }

    let arch = arch.or_else(Arch::native).context("this machine is neither amd64 nor arm64; add --arch")?;
    Ok((build, arch))
}

/// Installs the compiler for musl, and names whatever else is missing.
fn provide_prerequisites(arch: Arch) -> Result<()> {
    ensure!(
        cfg!(target_os = "linux"),
        "this command needs Linux; use `docker build` instead (docs/get-started/docker.md)"
    );

    let mut prerequisites = Prerequisites::default();
    for (name, package) in IMAGE_TOOLS {
        prerequisites.system(name, package);
    }
    if let Some(emulator) = verify::emulator(arch) {
        prerequisites.system(&emulator, "qemu-user");
    }

    if let Err(error) = tools::install_zig() {
        prerequisites.add(format!("{error}; run `apt-get install python3-pip`"));
    }
    cross::require(arch.target, &mut prerequisites)?;

    prerequisites.check()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_line(line: &str) -> Result<(Build, Arch)> {
        parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn default_is_the_full_build_for_this_machine() {
        let (build, arch) = parse_line("").unwrap();

        assert_eq!((build, arch.machine), (Build::Full, std::env::consts::ARCH));
    }

    #[test]
    fn flags_select_the_build_and_the_architecture() {
        for line in ["--quick --arch arm64", "--arch=arm64 --quick"] {
            let (build, arch) = parse_line(line).unwrap();

            assert_eq!((build, arch.name), (Build::Quick, "arm64"));
        }
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for (line, message) in [
            ("--arch x86", "unknown architecture `x86`"),
            ("--arch", "--arch needs a value"),
            ("quick", "unknown argument `quick`"),
        ] {
            let error = parse_line(line).unwrap_err().to_string();

            assert!(error.starts_with(message), "{line}: {error}");
        }
    }
}
