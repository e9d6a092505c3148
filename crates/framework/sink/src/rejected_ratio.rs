//! The metric that carries a receiver's error to an alert.

use delivery::HeavyRejection;
use prometheus::GaugeVec;
use self_metrics::{Error, Metrics};

/// Has one series for each endpoint whose receiver keeps rejecting a large share of the data.
pub(crate) struct RejectedRatio {
    gauge: GaugeVec,
    /// The label values of the current series.
    exposed: Vec<[String; 2]>,
}

impl RejectedRatio {
    pub fn new(metrics: &Metrics) -> Result<Self, Error> {
        let gauge = metrics.gauges(
            "collector_endpoint_rejected_ratio",
            "Share of the recent items that the backend has rejected. Present only while it is large.",
            &["remote_name", "cause"],
        )?;

        // An earlier instance of the component may have left series.
        gauge.reset();
        Ok(Self { gauge, exposed: Vec::new() })
    }

    /// Replaces the series, given the name of each affected endpoint.
    pub fn update(&mut self, rejections: impl Iterator<Item = (String, HeavyRejection)>) {
        let previous = std::mem::take(&mut self.exposed);
        for (name, rejection) in rejections {
            let labels = [name, rejection.cause];
            self.gauge.with_label_values(&labels).set(rejection.share);
            self.exposed.push(labels);
        }

        // A scrape that missed a current series would restart the alert, so only the others are removed.
        for labels in previous.iter().filter(|labels| !self.exposed.contains(labels)) {
            drop(self.gauge.remove_label_values(labels));
        }
    }
}
