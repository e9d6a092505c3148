//! `cargo bench --bench logs`: log lines read and sent per second and core, the cost of 10,000 lines per
//! second, and the memory per idle file. Arguments after `--` are passed to the measurement (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("logs")
}
