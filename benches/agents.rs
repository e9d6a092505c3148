//! `cargo bench --bench agents`: the collector, Debian's vmagent and Debian's Prometheus agent each scrape
//! the same 500 targets × 1000 series every 10 s and write to the same sink, one after the other.
//!
//! Prints CPU µs per sample, RSS bytes per series and wire bytes per sample. Compare results only within a
//! run. Arguments after `--` are passed to the comparison (see `--help`).

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let collector = env!("CARGO_BIN_EXE_collector");
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    let cargo = || {
        let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        command.current_dir(root);
        command
    };
    let download = cargo()
        .args(["run", "--quiet", "--package", "xtask", "--", "debian", "victoria-metrics", "prometheus"])
        .status();
    if !download.is_ok_and(|status| status.success()) {
        eprintln!("failed to download the Debian packages victoria-metrics and prometheus");
        return ExitCode::FAILURE;
    }
    let debian = target.join("debian/usr/bin");
    let mut compare = cargo();
    compare.args(["run", "--quiet", "--release", "--package", "loadtest", "--bin", "compare", "--"]);
    compare.arg("--collector").arg(collector).arg("--vmagent").arg(debian.join("vmagent"));
    compare.arg("--prometheus").arg(debian.join("prometheus"));
    // `cargo bench` adds `--bench` to the user's arguments.
    compare.args(std::env::args_os().skip(1).filter(|argument| argument != "--bench"));
    match compare.status() {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}
