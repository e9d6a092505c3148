//! `cargo bench --bench logs`: the CPU and memory of tailing log files in the collector, vlagent and Alloy.
//! Arguments after `--` select the peers and the load (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("logs")
}
