//! Creates the tar archives: a binary with its documentation, the container image and the Helm chart.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use super::options::Arch;
use super::{LICENSES, Release, VERSION, install};
use crate::{run, tools};

/// The programs that `deploy/image.sh` runs and the directories that it copies, each with its Debian package.
pub const IMAGE_TOOLS: [(&str, &str); 7] = [
    ("bash", "bash"),
    ("gzip", "gzip"),
    ("readelf", "binutils"),
    ("sha256sum", "coreutils"),
    ("tar", "tar"),
    ("/usr/share/ca-certificates/mozilla", "ca-certificates"),
    ("/usr/share/zoneinfo", "tzdata"),
];

/// The user and the paths of an image.
#[derive(Clone, Copy)]
pub struct ImageVariant {
    /// The end of its tag and of its file name.
    suffix: &'static str,
    /// The flag of `deploy/image.sh` that selects it.
    flag: Option<&'static str>,
}

/// The image that the chart expects.
pub const DEFAULT_IMAGE: ImageVariant = ImageVariant { suffix: "", flag: None };

/// Compose files for Alloy rely on root, while Kubernetes' `runAsNonRoot` rejects such an image.
const IMAGE_VARIANTS: [ImageVariant; 3] = [
    DEFAULT_IMAGE,
    ImageVariant { suffix: "-root", flag: Some("--root") },
    ImageVariant { suffix: "-alloy", flag: Some("--alloy") },
];

pub fn binary(release: &Release, arch: Arch, binary: &Path) -> Result<()> {
    let name = format!("collector-{VERSION}-linux-{}", arch.name);
    let directory = release.staging.join(&name);
    install(binary, "755", &directory.join("collector"))?;
    for file in ["LICENSE", "README.md"] {
        install(file, "644", &directory.join(file))?;
    }
    install(&release.licenses, "644", &directory.join(LICENSES))?;
    compress(release, &[name.as_str()], &format!("{name}.tar.gz"))
}

/// Writes every variant of the image.
pub fn images(release: &Release, binaries: &[&Path]) -> Result<()> {
    IMAGE_VARIANTS.into_iter().try_for_each(|variant| image(release, variant, binaries).map(drop))
}

/// Writes an image with one binary for each architecture, and returns the path of its archive.
pub fn image(release: &Release, variant: ImageVariant, binaries: &[&Path]) -> Result<PathBuf> {
    let ImageVariant { suffix, flag } = variant;
    let archive = release.output.join(format!("collector-{VERSION}-image{suffix}.tar"));

    let mut script = Command::new(run::root().join("deploy/image.sh"));
    script.env("SOURCE_DATE_EPOCH", release.epoch.to_string());
    script.arg("--license").arg(run::root().join("LICENSE")).arg("--license").arg(&release.licenses);
    script.args(flag).arg(format!("localhost/collector:{VERSION}{suffix}"));
    run::succeed(script.arg(&archive).args(binaries))?;

    Ok(archive)
}

pub fn chart(release: &Release) -> Result<()> {
    let mut helm = tools::command("helm")?;
    helm.args(["package", "deploy/helm/collector", "--version", VERSION, "--app-version", VERSION]);
    run::output(helm.arg("--destination").arg(&release.staging))?;
    // Helm records modification times, so its files are archived again. Like Helm, this omits directories.
    let name = format!("collector-{VERSION}.tgz");
    let mut extract = Command::new("tar");
    let listing = run::output(extract.current_dir(&release.staging).args(["-xvzf", &name]))?;
    let mut files: Vec<&str> = listing.lines().collect();
    ensure!(files.contains(&"collector/Chart.yaml"), "{name} does not contain collector/Chart.yaml");
    files.sort_unstable();
    fs::remove_file(release.staging.join(&name))?;
    compress(release, &files, &name)
}

/// Writes a reproducible `.tar.gz` artifact from paths in the staging directory.
fn compress(release: &Release, paths: &[&str], name: &str) -> Result<()> {
    let mut tar = Command::new("tar");
    tar.current_dir(&release.staging).args(["--create", "--format=gnu", "--sort=name", "--mode=u=rwX,go=rX"]);
    tar.args(["--owner=0", "--group=0", "--numeric-owner", "--use-compress-program=gzip --no-name"]);
    tar.arg(format!("--mtime=@{}", release.epoch)).arg("--file").arg(release.output.join(name));
    run::succeed(tar.args(paths))
}
