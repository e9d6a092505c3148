//! `cargo bench --bench otlp`: the CPU and memory of forwarding OTLP in the collector, Alloy and the
//! OpenTelemetry Collector. Arguments after `--` select the peers and the load (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("otlp")
}
