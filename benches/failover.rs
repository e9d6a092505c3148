//! `cargo bench --bench failover`: what restarts, crashes and stalls of a cluster cost, beside Alloy.
//! Arguments after `--` are passed to the measurement (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("failover")
}
