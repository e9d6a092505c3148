//! A node that has the memory of the sizing guide's formula holds the series that it was sized for.

use std::time::Duration;

use harness::overload::traffic::{page, text_response, text_target};
use harness::{TIMEOUT, wait_until};
use testkit::server::Server;

use super::rig::Rig;
use super::scrapes::{CONFIG, discover};

const GUIDE: &str = include_str!("../../../docs/operate/sizing.md");

/// The formula as users read it.
struct Formula {
    base_bytes: usize,
    bytes_per_series: usize,
}

impl Formula {
    fn of_guide() -> Self {
        let row = GUIDE.lines().find_map(|line| line.strip_prefix("| Memory | ")).unwrap();
        let (base_mib, rest) = row.split_once(" MiB plus ").unwrap();
        let (per_series, _) = rest.split_once(" bytes per series").unwrap();

        Self {
            base_bytes: base_mib.parse::<usize>().unwrap() << 20,
            bytes_per_series: per_series.parse().unwrap(),
        }
    }
}

/// How the pages of the targets relate.
#[derive(Clone, Copy, Debug)]
enum Pages {
    /// All targets have the same series.
    Equal,
    /// Each target has its own label values.
    Distinct,
}

impl Pages {
    /// Serves the targets of [`discover`].
    async fn serve(self, series: usize, label_bytes: usize) -> Server {
        match self {
            Self::Equal => text_target(page(series, label_bytes, 0)).await,
            Self::Distinct => {
                Server::start(move |request| {
                    let number = request.uri().path()[1..].parse().unwrap();
                    text_response(page(series, label_bytes, number))
                })
                .await
            }
        }
    }
}

/// `label_bytes` are those that differ between the series of a target.
async fn assert_fits(pages: Pages, targets: usize, series_per_target: usize, label_bytes: usize) {
    let Formula { base_bytes, bytes_per_series } = Formula::of_guide();
    let series = targets * series_per_target;
    let rig = Rig::start((base_bytes + series * bytes_per_series).div_ceil(1 << 20), CONFIG).await;
    let target = pages.serve(series_per_target, label_bytes).await;

    rig.run(async {
        let idle = rig.metric("collector_memory_used_bytes").await;

        discover(rig.dir.path(), target.address(), targets);
        wait_until("each series is sent three times", 3 * TIMEOUT, async || {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert_eq!(rig.metric("collector_memory_yielding_targets").await, 0.0);
            assert_eq!(rig.metric("collector_memory_pressure_level").await, 0.0);

            rig.metric("prometheus_remote_storage_samples_total|load").await
                >= (3 * (series + 5 * targets)) as f64
        })
        .await;

        // In a small node, the base alone would hide an underestimate of the series.
        let per_series = (rig.metric("collector_memory_used_bytes").await - idle) / series as f64;
        println!("{targets} targets of {series_per_target} series: {per_series:.0} bytes per series");
        assert!(per_series <= bytes_per_series as f64);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sized_node_holds_its_series() {
    assert_fits(Pages::Distinct, 200, 1000, 50).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sized_node_holds_equal_pages_of_other_shapes() {
    assert_fits(Pages::Equal, 1500, 1000, 20).await;
    assert_fits(Pages::Equal, 10_000, 20, 20).await;
    assert_fits(Pages::Equal, 10, 50_000, 150).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sized_node_holds_distinct_pages_of_other_shapes() {
    // The guide's example of a node with 512 MiB.
    assert_fits(Pages::Distinct, 1350, 1000, 50).await;
    assert_fits(Pages::Distinct, 10_000, 20, 20).await;
    assert_fits(Pages::Distinct, 10, 50_000, 150).await;
}
