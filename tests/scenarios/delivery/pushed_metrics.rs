//! What happens to samples that `prometheus.receive_http` has acknowledged when the process or its receiver
//! fails.

use std::sync::Arc;

use harness::telemetry::{series, write_request};
use harness::{Collector, TIMEOUT, free_port, wait_until};
use loadtest::receiver::{FaultDuration, InjectedFailure, Receiver, Recorder};
use proto::prometheus::{Exemplar, TimeSeries};

/// `prometheus.receive_http` in front of `prometheus.remote_write` and a mock receiver.
struct Pipeline {
    collector: Collector,
    port: u16,
    recorder: Arc<Recorder>,
    receiver: Receiver,
}

impl Pipeline {
    async fn start(receiver_is_up: bool, batch_send_deadline: &str) -> Self {
        let recorder = Arc::new(Recorder::default());
        let receiver = Receiver::start(recorder.clone()).await.unwrap();
        if !receiver_is_up {
            receiver
                .faults()
                .fail(InjectedFailure { status: 503, retry_after: None }, FaultDuration::UntilHealed);
        }

        let (port, url) = (free_port(), receiver.url());
        let config = format!(
            r#"
prometheus.receive_http "in" {{
  http {{
    listen_address = "127.0.0.1"
    listen_port    = {port}
  }}
  forward_to = [prometheus.remote_write.out.receiver]
}}
prometheus.remote_write "out" {{
  endpoint {{
    url = "{url}"
    queue_config {{ batch_send_deadline = "{batch_send_deadline}" }}
  }}
}}
"#
        );
        Self { collector: Collector::with(&config).experimental().start().await, port, recorder, receiver }
    }

    async fn push(&self, timeseries: Vec<TimeSeries>) {
        self.collector.push(self.port, "/api/v1/metrics/write", &[], write_request(timeseries)).await;
    }

    /// The numbers of samples and exemplars that the receiver has stored.
    fn stored(&self) -> (usize, usize) {
        let stored = self.recorder.series();
        let count =
            |field: fn(&TimeSeries) -> usize| stored.iter().map(|recorded| field(&recorded.series)).sum();
        (count(|series| series.samples.len()), count(|series| series.exemplars.len()))
    }

    async fn items_on_disk(&self) -> u64 {
        let mut command = Collector::command();
        command.args(["queue", "list", "--output=json"]).arg(self.collector.dir());
        let rows: serde_json::Value =
            serde_json::from_slice(&command.output().await.unwrap().stdout).unwrap();
        rows[0]["items"].as_u64().unwrap()
    }

    /// Restarts the stopped collector with a working receiver, and asserts what the receiver stores in total.
    async fn recover(self, expected: (usize, usize)) {
        self.receiver.faults().heal();
        self.collector.restart().await;
        wait_until("the backlog is delivered", TIMEOUT, || async { self.stored() >= expected }).await;
        self.collector.stop_cleanly().await;
        assert_eq!(self.stored(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_delivers_acknowledged_samples_before_batch_deadline() {
    let pipeline = Pipeline::start(true, "1h").await;
    pipeline.push(series("m", 50)).await;
    pipeline.collector.stop_cleanly().await;
    assert_eq!((pipeline.stored(), pipeline.items_on_disk().await), ((50, 0), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_during_outage_keeps_samples_and_exemplars_on_disk() {
    let pipeline = Pipeline::start(false, "100ms").await;
    pipeline.push(series("m", 50)).await;
    let exemplar = Exemplar { labels: Vec::new(), value: 0.5, timestamp: loadtest::clock::now_ms() };
    let exemplar_only =
        |series| TimeSeries { samples: Vec::new(), exemplars: vec![exemplar.clone()], ..series };
    pipeline.push(series("m", 20).into_iter().map(exemplar_only).collect()).await;
    pipeline.collector.stop_cleanly().await;
    pipeline.recover((50, 20)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sigkill_during_outage_keeps_spilled_samples() {
    let pipeline = Pipeline::start(false, "100ms").await;
    pipeline.push(series("m", 50)).await;
    wait_until("the samples are on disk", TIMEOUT, || async { pipeline.items_on_disk().await == 50 }).await;
    pipeline.collector.kill().await;
    pipeline.recover((50, 0)).await;
}
