//! `cargo bench --bench aggregation`: the CPU time and memory of aggregating a million series, compared with
//! sending them and with vmagent. Arguments after `--` are passed to the measurement (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("aggregation")
}
