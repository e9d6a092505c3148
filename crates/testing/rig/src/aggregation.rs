//! A pipeline branch that aggregates `probe_seq`, and the receiver that verifies its output.

use std::sync::Arc;
use std::time::Duration;

pub use aggregate_verifier::{Periods, RECEIVER, Setup, Verdict, WindowCounts};
use aggregate_verifier::{Samples, verify};
use loadtest::clock::{duration, millis};
use loadtest::receiver::wire::{self, RequestCounts};
use loadtest::receiver::{Receiver, WriteHandler, WriteRejection};
use loadtest::targets::PROBE_SEQ;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

#[derive(Debug, Default)]
struct Recorder(Mutex<Samples>);

impl WriteHandler for Recorder {
    fn accept(&self, request: &[u8], _: i64) -> Result<RequestCounts, WriteRejection> {
        let mut samples = self.0.lock();
        for series in wire::series(request) {
            let series = series?;
            let labels = series.labels().collect::<Result<Vec<_>, _>>()?;
            let label = |name: &str| labels.iter().find(|pair| pair.0 == name).map(|pair| pair.1);
            // The cluster aggregates only the first replica.
            if label("__replica__").is_some_and(|replica| replica != "r0") {
                continue;
            }
            let (name, instance) = (label("__name__").unwrap_or_default(), label("instance"));
            for sample in series.samples() {
                let sample = sample?;
                samples.record(PROBE_SEQ, name, instance, sample.ts_ms, f64::from_bits(sample.bits));
            }
        }
        Ok(wire::count(request)?)
    }
}

/// Receives raw samples and their aggregates. Dropping it stops the receiver.
#[derive(Debug)]
pub struct AggregateCheck {
    setup: Setup,
    recorder: Arc<Recorder>,
    url: String,
    _receiver: Option<Receiver>,
}

impl AggregateCheck {
    /// Starts the receiver on an ephemeral loopback port.
    ///
    /// # Errors
    /// Fails if no port can be bound.
    pub async fn start(scrape_interval: Duration) -> std::io::Result<Self> {
        let check = Self::in_memory(scrape_interval, String::new());
        let receiver = Receiver::start(check.handler()).await?;
        Ok(Self { url: receiver.url(), _receiver: Some(receiver), ..check })
    }

    /// Creates a check without a listener. The caller passes the requests for `url` to [`Self::handler`].
    #[must_use]
    pub fn in_memory(scrape_interval: Duration, url: String) -> Self {
        let setup = Setup { metric: PROBE_SEQ, scrape_interval_ms: millis(scrape_interval) };
        Self { setup, recorder: Arc::default(), url, _receiver: None }
    }

    /// Returns the handler that records the samples.
    #[must_use]
    pub fn handler(&self) -> Arc<dyn WriteHandler> {
        self.recorder.clone()
    }

    /// Returns the timing of the rules.
    #[must_use]
    pub fn setup(&self) -> Setup {
        self.setup
    }

    /// Renders the components of the branch. The scrape component must forward to [`RECEIVER`].
    #[must_use]
    pub fn components(&self) -> String {
        let aggregate = self.setup.component("prometheus.remote_write.aggregates.receiver");
        let url = &self.url;
        format!(
            r#"{aggregate}
prometheus.remote_write "aggregates" {{
	endpoint {{
		url = "{url}"

		queue_config {{
			batch_send_deadline = "500ms"
		}}
	}}
}}
"#
        )
    }

    /// Waits until `targets` targets have raw samples. Returns `false` after `limit`.
    pub async fn wait_for_targets(&self, targets: usize, limit: Duration) -> bool {
        self.wait(limit, |samples| samples.targets() >= targets).await
    }

    /// Returns the timestamp that all received series have reached, or `None` if there are no aggregates.
    #[must_use]
    pub fn complete_until(&self) -> Option<i64> {
        self.recorder.0.lock().complete_until()
    }

    /// Waits for all windows that end by `end_ms`. Returns `false` after `limit`.
    pub async fn wait_for_windows(&self, end_ms: i64, limit: Duration) -> bool {
        let last_window_ms = end_ms - end_ms.rem_euclid(self.setup.window_ms());
        self.wait(limit, |samples| samples.complete_until() >= Some(last_window_ms)).await
    }

    async fn wait(&self, limit: Duration, condition: impl Fn(&Samples) -> bool + Sync) -> bool {
        let is_met = || {
            let samples = self.recorder.0.lock();
            condition(&samples)
        };
        let wait = async {
            while !is_met() {
                sleep(duration(self.setup.scrape_interval_ms / 10)).await;
            }
        };
        timeout(limit, wait).await.is_ok()
    }

    /// Compares the aggregates with the values that follow from the raw samples.
    #[must_use]
    pub fn verify(&self, periods: &Periods) -> Verdict {
        verify(&self.recorder.0.lock(), self.setup, periods)
    }
}
