//! `cargo bench --bench discovery`: the CPU time per change and the memory of discovering and relabeling
//! many targets. Arguments after `--` are passed to the measurement (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("discovery")
}
