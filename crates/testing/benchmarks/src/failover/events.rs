//! The events, and the cluster that goes through one of them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use loadtest::alloy::Pipeline;
use loadtest::clock::{millis, now_ms};
use loadtest::local_cluster::{ClusterOptions, Launch, LocalCluster};
use loadtest::receiver::Receiver;
use loadtest::targets::{TargetOptions, Targets};
use rig::chaos::Backend;
use tokio::time::{Instant, sleep, sleep_until};

use super::impact::Impact;
use crate::Error;

const TARGETS: usize = 60;
const INTERVAL: Duration = Duration::from_secs(2);
const WARMUP: Duration = Duration::from_secs(30);
/// How long the measurement continues after the last step of an event.
const RECOVERY: Duration = Duration::from_secs(60);
/// The time between the steps of an event.
const STEP: Duration = Duration::from_secs(10);
/// The timeout for a node to start or stop.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A change or a failure of a cluster.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Event {
    RollingRestart,
    Scale,
    Kill,
    LostMachine,
    LostZone,
    TwoCrashes,
    CrashLoop,
    FiveLosses,
    Stalls,
}

impl Event {
    pub fn title(self) -> &'static str {
        match self {
            Self::RollingRestart => "Rolling restart of 3 nodes",
            Self::Scale => "Scale from 1 to 3 to 1",
            Self::Kill => "SIGKILL, 1 of 3",
            Self::LostMachine => "Machine vanishes, 1 of 3",
            Self::LostZone => "Zone vanishes, 2 of 5",
            Self::TwoCrashes => "Two crashes 10 s apart, of 5",
            Self::CrashLoop => "Crash loop of 4 kills, 1 of 3",
            Self::FiveLosses => "5 machines vanish 20 s apart, each replaced",
            Self::Stalls => "1 of 3 stalls 3.5 s of every 4 s, for a minute",
        }
    }

    fn nodes(self) -> usize {
        match self {
            Self::Scale => 1,
            Self::RollingRestart | Self::Kill | Self::LostMachine | Self::CrashLoop | Self::Stalls => 3,
            Self::LostZone | Self::TwoCrashes | Self::FiveLosses => 5,
        }
    }

    /// Runs a new cluster of `binary`, with default queue settings, through the event.
    pub async fn measure(self, binary: &Path) -> Result<Impact, Error> {
        let targets = Targets::start(TargetOptions { targets: TARGETS, series: 3, ..<_>::default() }).await?;
        let backend = Arc::new(Backend::default());
        let receiver = Receiver::start(backend.clone()).await?;

        let config = Pipeline::new(targets.sd_url(), receiver.url(), INTERVAL).to_string();
        let cluster = LocalCluster::start(ClusterOptions {
            nodes: self.nodes(),
            launch: Launch::Run,
            cluster_name: format!("failover-{}", receiver.address().port()),
            arguments: vec!["--disable-reporting".to_owned()],
            ready_timeout: TIMEOUT,
            stop_timeout: TIMEOUT,
            ..ClusterOptions::new(binary.to_owned(), config)
        })
        .await?;

        sleep(WARMUP).await;
        if (0..TARGETS).any(|target| backend.stored_scrapes(target).is_empty()) {
            return Err(
                format!("{} did not deliver every target during the warm-up", binary.display()).into()
            );
        }

        let start_ms = now_ms();
        self.perform(&cluster).await?;
        sleep(RECOVERY).await;

        let period = start_ms..now_ms();
        let mut impact = Impact::default();
        for target in 0..TARGETS {
            impact.add_target(&backend.stored_scrapes(target), millis(INTERVAL), &period);
        }
        Ok(impact)
    }

    /// A vanished machine is a process that stays suspended: it neither responds nor closes its connections.
    async fn perform(self, cluster: &LocalCluster) -> Result<(), Error> {
        let nodes = cluster.nodes();
        match self {
            Self::RollingRestart => {
                for index in (0..nodes.len()).rev() {
                    cluster.stop(index).await?;
                    cluster.restart(index).await?;
                    sleep(STEP).await;
                }
            }
            Self::Scale => {
                cluster.join_several(2).await?;
                for index in [2, 1] {
                    sleep(2 * STEP).await;
                    cluster.stop(index).await?;
                }
            }
            Self::Kill => nodes[2].kill(),
            Self::LostMachine => nodes[2].pause(),
            Self::LostZone => nodes[3..].iter().for_each(|node| node.pause()),
            Self::TwoCrashes => {
                nodes[4].kill();
                sleep(STEP).await;
                nodes[3].kill();
            }
            Self::CrashLoop => {
                for _ in 0..4 {
                    nodes[2].kill();
                    sleep(STEP / 2).await;
                    cluster.restart(2).await?;
                    sleep(STEP).await;
                }
            }
            Self::FiveLosses => {
                for node in &nodes {
                    let next_loss = Instant::now() + 2 * STEP;
                    node.pause();
                    sleep(STEP).await;
                    cluster.join().await?;
                    sleep_until(next_loss).await;
                }
            }
            Self::Stalls => nodes[2].stall_repeatedly(15).await,
        }
        Ok(())
    }
}
