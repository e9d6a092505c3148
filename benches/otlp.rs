//! `cargo bench --bench otlp`: spans and log records forwarded per second and core, and the cost of 100,000
//! per second. Arguments after `--` are passed to the measurement (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("otlp")
}
