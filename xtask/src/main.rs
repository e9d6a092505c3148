//! `cargo xtask …`: development tasks. Each subcommand has its own file, and this one dispatches to them.

#[cfg(not(unix))]
compile_error!("the development tasks need Linux or macOS; on Windows, run them in WSL");

mod changed;
mod compat;
mod cross;
mod debian;
mod dependencies;
mod docs;
mod e2e;
mod features;
mod fuzz;
mod hosts;
mod layers;
mod pictures;
#[cfg(feature = "proto")]
mod proto;
mod reference;
mod release;
mod rig;
mod run;
mod scripts;
mod summary;
mod supervisor;
mod test_suite;
mod test_targets;
mod tools;
mod upgrade;
mod windows;
mod workflows;
mod workspace;

use anyhow::{Result, bail};

const HELP: &str = "\
cargo xtask COMMAND

  test [ARGS]   run the first tier of the tests, or all suites with --full; see `cargo xtask test --help`
  changed       lint and test the packages that your changes affect; see `cargo xtask changed --help`
  summary FILE… print one summary of the result files that `test` and .ci/run write
  debian [PKG]  only download the packages for tests, or the named packages
  tools         install the programs that test, check, advisories and docs run under target/tools; requires micromamba and Python
  tools release install the programs that release runs; requires micromamba and pip
  tools prometheus
                build the Prometheus that receives the samples of scenarios; requires Go
  tools helm    install Helm, and print its path; requires micromamba
  check         check crate layering, test targets, dependencies, their features, GitHub workflows and scripts
  advisories    check the dependencies for security advisories; downloads the RustSec database
  docs          build the documentation site in target/book and check its links
  compat [ARGS] replay the differential suite, or record it with --alloy PATH; see `cargo xtask compat --help`
  chaos [ARGS]  combine restarts, kills, outages and reloads at random; see `cargo xtask chaos --help`
  endurance     run a cluster for hours, or through a year of events; see `cargo xtask endurance --help`
  e2e [ARGS]    test the Helm chart on real Kubernetes; see `cargo xtask e2e --help`
  fuzz TARGET   fuzz the parsers of a target; see `cargo xtask fuzz --help`
  hosts [ARGS]  test the package and the images under systemd and Docker, and arm64; see `cargo xtask hosts --help`
  windows       build the Windows executable, or take --binary EXE, and test it under Wine;
                --exporter tests only the system calls of prometheus.exporter.windows
  image         build the container image for one architecture; see `cargo xtask image --help`
  release       build and verify the release artifacts; see `cargo xtask release --help`
  reference     generate docs/reference from the component schemas
  pictures      start a three-node cluster and save UI screenshots in docs/; requires chromium
  proto         generate the Rust types for proto/*.proto
";

/// The steps of `cargo xtask check`.
const CHECKS: &[fn() -> Result<()>] = &[
    layers::check,
    test_targets::check,
    features::check,
    dependencies::check,
    workflows::check,
    scripts::check,
];

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (command, rest) =
        arguments.split_first().map_or(("", &[][..]), |(first, rest)| (first.as_str(), rest));
    match command {
        "test" => test_suite::run(rest),
        "changed" => changed::run(rest),
        "summary" => summary::run(rest),
        supervisor::SUBCOMMAND => supervisor::run(rest),
        "debian" => debian::run(rest),
        "tools" => tools::install(rest),
        "check" => CHECKS.iter().try_for_each(|check| check()),
        "advisories" => dependencies::check_advisories(),
        "docs" => docs::build(),
        "compat" => compat::run(rest),
        "chaos" | "endurance" => rig::run(command, rest),
        "e2e" => e2e::run(rest),
        "fuzz" => fuzz::run(rest),
        "hosts" => hosts::run(rest),
        "windows" => windows::run(rest),
        "image" => release::image::run(rest),
        "release" => release::run(rest),
        "pictures" => pictures::write(),
        "reference" => reference::write(),
        #[cfg(feature = "proto")]
        "proto" => proto::write(),
        #[cfg(not(feature = "proto"))]
        "proto" => run::succeed(run::cargo().args([
            "run",
            "--quiet",
            "--package",
            "xtask",
            "--features",
            "proto",
            "--",
            "proto",
        ])),
        "" | "help" | "-h" | "--help" => {
            print!("{HELP}");
            Ok(())
        }
        unknown => bail!("unknown command `{unknown}`\n\n{HELP}"),
    }
}
