//! Raises each kind of load to twice what fits into memory. The collector must survive, keep its other
//! pipelines going, report the shortage and recover.
//!
//! These tests saturate the CPU, so `.config/nextest.toml` runs them alone. Most need an optimized build, and
//! run only in the full tier (docs/development/testing.md).

mod cgroup;
mod cloud;
mod cluster;
mod inputs;
mod mixed;
mod rig;
mod scrapes;
mod sizing;
mod spikes;
mod stall;
mod traffic;

/// Declares the tests of each dimension. An attribute applies to the one with the smaller limit.
macro_rules! sweep {
    ($($(#[$attribute:meta])? $module:ident::$dimension:ident,)+) => {$(
        mod $dimension {
            #[tokio::test(flavor = "multi_thread")]
            $(#[$attribute])?
            async fn at_128_mib() {
                super::$module::$dimension(128).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "cargo xtask test --full overload"]
            async fn at_512_mib() {
                super::$module::$dimension(512).await;
            }
        }
    )+};
}

sweep! {
    scrapes::wide_targets,
    inputs::backlog_in_memory,
    inputs::request_size,
    #[ignore = "cargo xtask test --full overload"] scrapes::targets,
    #[ignore = "cargo xtask test --full overload"] scrapes::series_per_target,
    #[ignore = "cargo xtask test --full overload"] scrapes::churn,
    #[ignore = "cargo xtask test --full overload"] scrapes::churn_in_outage,
    #[ignore = "cargo xtask test --full overload"] scrapes::relabeled_target,
    #[ignore = "cargo xtask test --full overload"] scrapes::discovered_targets,
    #[ignore = "cargo xtask test --full overload"] scrapes::aggregation_groups,
    #[ignore = "cargo xtask test --full overload"] scrapes::backlog,
    #[ignore = "cargo xtask test --full overload"] inputs::connections,
    #[ignore = "cargo xtask test --full overload"] inputs::files,
    #[ignore = "cargo xtask test --full overload"] inputs::tenants,
    #[ignore = "cargo xtask test --full overload"] inputs::traces,
    #[ignore = "cargo xtask test --full overload"] cloud::cloud_series,
    #[ignore = "cargo xtask test --full overload"] scrapes::replaced_targets,
    #[ignore = "cargo xtask test --full overload"] stall::stalled_targets,
    #[ignore = "cargo xtask test --full overload"] spikes::spike_of_pods,
    #[ignore = "cargo xtask test --full overload"] spikes::spike_of_series,
    #[ignore = "cargo xtask test --full overload"] spikes::spike_of_files,
    #[ignore = "cargo xtask test --full overload"] spikes::spike_of_tenants,
    #[ignore = "cargo xtask test --full overload"] spikes::spike_of_spans,
}

#[tokio::test(flavor = "multi_thread")]
async fn small_limit_is_reported_at_startup_with_the_needed_amount() {
    let dir = tempfile::tempdir().unwrap();
    let targets: String = (0..50_000).map(|number| format!("{{a = \"{number}\", b = \"b\"}},\n")).collect();
    std::fs::write(
        dir.path().join("config.alloy"),
        format!("discovery.relabel \"large\" {{ targets = [{targets}] }}"),
    )
    .unwrap();

    let mut command = cgroup::limited_collector(None, 64 << 20);
    command.args(["--server.http.listen-addr=127.0.0.1:0", "config.alloy"]).current_dir(dir.path());
    let process =
        process_kit::process::Process::spawn("collector", command, &dir.path().join("log")).unwrap();

    testkit::until("the limit is reported", || process.log_tail().contains("limit=64MiB needed=")).await;
}
