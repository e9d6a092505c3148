//! Raises each kind of load to twice what fits into memory. The collector must survive, keep its other
//! pipelines going, report the shortage and recover.
//!
//! These tests saturate the CPU, so `.config/nextest.toml` runs them alone. Most need an optimized build.

mod cloud;
mod cluster;
mod inputs;
mod rig;
mod scrapes;
mod sizing;
mod spikes;
mod stall;

use harness::overload::cgroup::limited_collector;

/// Declares the tests of each dimension.
macro_rules! sweep {
    ($($module:ident::$dimension:ident,)+) => {$(
        mod $dimension {
            #[tokio::test(flavor = "multi_thread")]
            async fn at_128_mib() {
                super::$module::$dimension(128).await;
            }

            #[tokio::test(flavor = "multi_thread")]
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
    scrapes::targets,
    scrapes::series_per_target,
    scrapes::churn,
    scrapes::churn_in_outage,
    scrapes::relabeled_target,
    scrapes::discovered_targets,
    scrapes::aggregation_groups,
    scrapes::backlog,
    inputs::connections,
    inputs::files,
    inputs::tenants,
    inputs::traces,
    cloud::cloud_series,
    scrapes::replaced_targets,
    stall::stalled_targets,
    spikes::spike_of_pods,
    spikes::spike_of_series,
    spikes::spike_of_files,
    spikes::spike_of_tenants,
    spikes::spike_of_spans,
}

#[tokio::test(flavor = "multi_thread")]
async fn small_limit_is_reported_at_startup_with_the_needed_amount() {
    let targets: String = (0..50_000).map(|number| format!("{{a = \"{number}\", b = \"b\"}},\n")).collect();
    let config = format!("discovery.relabel \"large\" {{ targets = [{targets}] }}");
    let collector = limited_collector(&config, None, 64 << 20).spawn();

    testkit::until("the limit is reported", || collector.log_tail().contains("limit=64MiB needed=")).await;
}
