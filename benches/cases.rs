//! `cargo bench --bench cases`: the collector's CPU time per sample with changing layouts, long labels,
//! relabeling, distinct values, shuffled lines, series turnover and several endpoints. Results are ratios to
//! the plain case of the same run. Arguments after `--` are passed to the measurement (see `--help`).

mod loadtest;

fn main() -> std::process::ExitCode {
    loadtest::run("cases")
}
