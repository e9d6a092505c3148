//! Measures how long a leaving node needs to transfer its backlog to two others during an outage.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use loadtest::alloy::Pipeline;
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Node, metric_sum};
use loadtest::receiver::{Receiver, Sink};
use loadtest::stats::dir_size;
use loadtest::targets::{TargetOptions, Targets};
use tokio::time::sleep;

use crate::Error;

const TARGETS: usize = 120;
const SERIES: usize = 10_000;
/// The scrape interval while the backlog grows. It only shortens the benchmark.
const FILL_INTERVAL: Duration = Duration::from_millis(400);
/// The scrape interval during the transfer.
const INTERVAL: Duration = Duration::from_secs(15);
/// Long enough that it does not end the transfer.
const GRACE_PERIOD: Duration = Duration::from_secs(600);

/// Builds a backlog of `megabytes`, stops its node and prints the result.
pub async fn measure(binary: &Path, megabytes: u64) -> Result<(), Error> {
    let targets = TargetOptions { targets: TARGETS, series: SERIES, tick: INTERVAL, ..<_>::default() };
    let targets = Targets::start(targets).await?;
    let receiver = Receiver::start(Arc::new(Sink)).await?;
    receiver.suspend().await?;

    let pipeline = Pipeline::new(targets.sd_url(), receiver.url(), FILL_INTERVAL);
    let cluster = LocalCluster::start(ClusterOptions {
        nodes: 1,
        arguments: vec![format!("--shutdown.grace-period={}s", GRACE_PERIOD.as_secs())],
        stop_timeout: GRACE_PERIOD,
        ..ClusterOptions::new(binary.to_owned(), pipeline.to_string())
    })
    .await?;

    let leaving = cluster.node(0)?;
    fill(&leaving, megabytes).await?;

    let config = Pipeline { interval: INTERVAL, ..pipeline }.to_string();
    cluster.set_config(&config);
    leaving.reconfigure(&config).await?;
    let peers = cluster.join_several(2).await?;

    let backlog = stored_megabytes(&leaving);
    let queued = counter(&leaving, "collector_remote_write_spilled_samples_total").await?;
    let seconds = cluster.stop(0).await?.duration.as_secs_f64();

    let mut taken = 0.0;
    for peer in &peers {
        taken += counter(peer, "collector_remote_write_backlog_taken_samples_total").await?;
    }
    if taken < queued {
        return Err(format!("the peers took {taken} of {queued} samples:\n{}", leaving.log_tail()).into());
    }

    println!(
        "{backlog} MB ({:.0} million samples) moved in {seconds:.1} s, from SIGTERM to exit",
        taken / 1e6
    );
    Ok(())
}

async fn fill(node: &Node, megabytes: u64) -> Result<(), Error> {
    let mut stored = 0;
    while stored < megabytes {
        sleep(Duration::from_secs(10)).await;

        let previous = std::mem::replace(&mut stored, stored_megabytes(node));
        if stored <= previous {
            return Err(format!("the backlog stopped growing at {stored} MB:\n{}", node.log_tail()).into());
        }
        eprintln!("the backlog has {stored} MB");
    }
    Ok(())
}

fn stored_megabytes(node: &Node) -> u64 {
    dir_size(node.dir()) / 1_000_000
}

async fn counter(node: &Node, name: &str) -> Result<f64, Error> {
    let metrics = node.metrics().await?;
    Ok(metric_sum(&metrics, name).ok_or_else(|| format!("{} lacks the metric {name}", node.name()))?)
}
