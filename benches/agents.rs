//! `cargo bench --bench agents`: the CPU, memory and wire bytes of scraping in the collector, vmagent,
//! Prometheus in agent mode and Alloy. Arguments after `--` select the peers and workloads (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("agents")
}
