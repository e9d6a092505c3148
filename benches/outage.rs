//! `cargo bench --bench outage`: the collector's memory and disk usage during a ten-minute receiver outage,
//! and its recovery time. Arguments after `--` are passed to the measurement (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("outage")
}
