//! `cargo bench --bench kafka`: the CPU and memory of consuming log records from Kafka in the collector, Alloy
//! and the OpenTelemetry Collector. Arguments after `--` select the peers and the load (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("kafka")
}
