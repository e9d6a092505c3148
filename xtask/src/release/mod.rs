//! `cargo xtask release`: builds, verifies and packages the static Linux binaries
//! (docs/development/releasing.md).

mod archives;
mod crates;
pub mod image;
mod licenses;
mod options;
mod packages;
mod sbom;
mod scrape_test;
mod verify;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::tools::Prerequisites;
use crate::{cross, run, test_suite};
pub use options::Arch;
use options::Options;

/// The workspace's version, which xtask shares with the collector.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The Cargo arguments that select the components of the quick build.
pub const QUICK_FEATURES: &[&str] = &["--no-default-features", "--features=quick"];

/// The name of [`Release::licenses`] in the artifacts.
const LICENSES: &str = "THIRD-PARTY-LICENSES";

/// The locations and the timestamp that all artifacts share.
struct Release {
    /// The directory of the finished artifacts.
    output: PathBuf,
    /// The directory of intermediate files.
    staging: PathBuf,
    /// The license texts of the dependencies, which accompany each binary.
    licenses: PathBuf,
    /// The modification time of every packaged file, in seconds since the Unix epoch.
    epoch: u64,
}

/// # Errors
/// Fails if an argument is invalid, a tool is missing, or a build, verification or packaging step fails.
pub fn run(arguments: &[String]) -> Result<()> {
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        print!("{}", options::HELP);
        return Ok(());
    }
    let options = Options::parse(arguments)?;
    let record = test_suite::describe_record()?;
    println!("{record}");
    check_prerequisites(&options)?;

    let target_dir = std::path::absolute(run::target_dir())?;
    let work = target_dir.join("release-staging");
    let release = Release {
        output: work.join("artifacts"),
        staging: work.join("files"),
        licenses: work.join(LICENSES),
        epoch: epoch()?,
    };
    remove_dir(&work)?;
    fs::create_dir_all(&release.output)?;
    let crates = crates::linked(&options.architectures)?;
    licenses::write(&crates, &release.licenses)?;

    let mut binaries = Vec::new();
    for &arch in &options.architectures {
        let binary = match options.binary(arch) {
            Some(binary) => binary.to_owned(),
            None => build(arch, &options.profile, &[], &target_dir)?,
        };
        eprintln!("verifying {}", binary.display());
        verify::check_static(arch, &binary)?;
        verify::check_symbols(&binary)?;
        if !options.skip_scrape_test {
            check_scraping(arch, &binary, &release.staging.join(arch.name))?;
        }
        binaries.push((arch, binary));
    }
    for (arch, binary) in &binaries {
        eprintln!("packaging {}", arch.name);
        archives::binary(&release, *arch, binary)?;
        packages::deb(&release, *arch, binary)?;
        packages::rpm(&release, *arch, binary)?;
    }
    eprintln!("packaging the image, the chart and the SBOM");
    archives::images(&release, &binaries.iter().map(|(_, binary)| binary.as_path()).collect::<Vec<_>>())?;
    archives::chart(&release)?;
    sbom::write(&crates, &release.output.join(format!("collector-{VERSION}.cdx.json")))?;
    let checksums = write_checksums(&release.output)?;

    // The previous artifacts are replaced only by a complete set.
    let destination = target_dir.join("release-artifacts");
    remove_dir(&destination)?;
    fs::rename(&release.output, &destination)?;
    remove_dir(&work)?;
    println!("{checksums}\nwrote the artifacts to {}\n{record}", destination.display());
    Ok(())
}

/// Checks that a binary scrapes and delivers, under emulation if necessary. It replaces `directory`.
///
/// # Errors
/// Fails if the sample does not arrive.
pub fn check_scraping(arch: Arch, binary: &Path, directory: &Path) -> Result<()> {
    remove_dir(directory)?;
    scrape_test::run(verify::command(arch, binary), directory)
        .with_context(|| format!("{} failed the scrape test", binary.display()))
}

/// Creates a deb package without the licenses of dependencies, and returns its path. It replaces `directory`.
///
/// # Errors
/// Fails if the binary is not static, or packaging fails.
pub fn package_for_test(arch: Arch, binary: &Path, directory: &Path) -> Result<PathBuf> {
    verify::check_static(arch, binary)?;
    remove_dir(directory)?;

    let release = Release {
        output: directory.to_owned(),
        staging: directory.join("files"),
        licenses: run::root().join("LICENSE"),
        epoch: epoch()?,
    };
    packages::deb(&release, arch, binary)
}

fn check_prerequisites(options: &Options) -> Result<()> {
    let mut prerequisites = Prerequisites::default();
    for &arch in &options.architectures {
        if options.binary(arch).is_none() {
            cross::require(arch.target, &mut prerequisites)?;
        }
        if let Some(emulator) = verify::emulator(arch).filter(|_| !options.skip_scrape_test) {
            prerequisites.system(&emulator, "qemu-user");
        }
    }
    prerequisites.tool("helm");
    for (name, package) in
        archives::IMAGE_TOOLS.into_iter().chain([("dpkg-deb", "dpkg"), ("rpmbuild", "rpm")])
    {
        prerequisites.system(name, package);
    }
    prerequisites.check()
}

/// Returns `SOURCE_DATE_EPOCH`, or the time of the commit.
fn epoch() -> Result<u64> {
    let text = match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(text) => text,
        Err(_) => {
            run::output(Command::new("git").current_dir(run::root()).args(["log", "-1", "--format=%ct"]))
                .context("cannot read the commit time; outside a Git checkout, set SOURCE_DATE_EPOCH")?
        }
    };
    text.trim()
        .parse()
        .with_context(|| format!("SOURCE_DATE_EPOCH must be a number of seconds, not `{text}`"))
}

/// Builds a static binary, and returns its path. `features` are the arguments of Cargo that select them.
///
/// # Errors
/// Fails if a tool is missing or the build fails.
pub fn build(arch: Arch, profile: &str, features: &[&str], target_dir: &Path) -> Result<PathBuf> {
    let mut cargo = cross::cargo("build", arch.target)?;
    cargo.args(["--locked", "--package", "collector", "--bin", "collector", "--profile", profile]);
    cargo.args(features);
    // Zig's linker also removes the symbol table when it removes debug information.
    cargo.args(["--config", &format!("profile.{profile}.package.collector.strip=false")]);
    run::succeed(cargo.env("CARGO_TARGET_DIR", target_dir))?;
    let directory = match profile {
        "dev" | "test" => "debug",
        "bench" => "release",
        other => other,
    };
    Ok(target_dir.join(arch.target).join(directory).join("collector"))
}

fn write_checksums(directory: &Path) -> Result<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.push(entry?.file_name());
    }
    names.sort();
    let checksums = run::output(Command::new("sha256sum").current_dir(directory).args(names))?;
    fs::write(directory.join("SHA256SUMS"), &checksums)?;
    Ok(checksums)
}

fn remove_dir(directory: &Path) -> Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory).with_context(|| format!("cannot remove {}", directory.display()))?;
    }
    Ok(())
}

/// Copies a file with the given octal mode, and creates its directories with mode 755 regardless of the
/// umask. A relative source is in the workspace.
fn install(source: impl AsRef<Path>, mode: &str, destination: &Path) -> Result<()> {
    let source = run::root().join(source);
    run::succeed(Command::new("install").args(["-D", "--mode", mode]).arg(source).arg(destination))
}
