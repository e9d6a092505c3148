//! A backend that stores series and traces, and rejects samples as Prometheus does with default settings.

use std::collections::BTreeMap;
use std::io::Read as _;

use anyhow::{Context as _, Result};
use flate2::read::GzDecoder;
use loadtest::receiver::wire;
use otlp::{DataPoint, Kind, Telemetry};

/// The labels of a series, including `__name__`.
pub type Labels = BTreeMap<String, String>;

/// A timestamp in Unix milliseconds, and a value.
type Sample = (i64, f64);

/// What a backend has received.
#[derive(Debug, Default)]
pub struct Store {
    /// The samples of each series, in order.
    pub series: BTreeMap<Labels, Vec<Sample>>,
    /// A description of each request that was rejected.
    pub violations: Vec<String>,
    /// A description of each sample that arrived twice, which Prometheus ignores.
    pub(super) repetitions: Vec<String>,
    /// The span IDs by trace ID.
    pub(super) traces: BTreeMap<u128, Vec<u64>>,
}

impl Store {
    /// Handles a remote write request, or an OTLP request with gzip. Returns the status and the response.
    #[must_use]
    pub fn respond(&mut self, path: &str, body: &[u8]) -> (u16, String) {
        let stored = match path {
            // An exporter probes with empty requests, also for signals that it never gets.
            "/v1/logs" => Ok(()),
            "/v1/traces" => decode_otlp(Kind::Traces, body).and_then(|spans| self.add_spans(&spans)),
            "/v1/metrics" => {
                decode_otlp(Kind::Metrics, body).and_then(|points| self.append(samples(&points)))
            }
            _ => decode_remote_write(body).and_then(|samples| self.append(samples)),
        };

        match stored {
            Ok(()) => (200, String::new()),
            Err(error) => {
                self.violations.push(format!("{error:#}"));
                (400, error.root_cause().to_string())
            }
        }
    }

    /// Stores all samples, or none if one of them is invalid.
    fn append(&mut self, samples: Vec<(Labels, Sample)>) -> Result<()> {
        let mut latest = BTreeMap::new();
        for (labels, (time, value)) in &samples {
            let stored = || self.series.get(labels)?.last().copied();
            let Some((last_time, last_value)) = latest.insert(labels, (*time, *value)).or_else(stored) else {
                continue;
            };

            let describe = || format!("{labels:?}: {value} at {time} after {last_value} at {last_time}");
            if *time < last_time {
                return Err(anyhow::anyhow!("out of order sample")).with_context(describe);
            } else if *time == last_time && value.to_bits() != last_value.to_bits() {
                return Err(anyhow::anyhow!("duplicate sample for timestamp")).with_context(describe);
            }
        }

        for (labels, sample) in samples {
            if self
                .series
                .get(&labels)
                .and_then(|stored| stored.last())
                .is_some_and(|last| last.0 == sample.0)
            {
                self.repetitions.push(format!("{labels:?}: repeated sample {sample:?}"));
            } else {
                self.series.entry(labels).or_default().push(sample);
            }
        }
        Ok(())
    }

    fn add_spans(&mut self, telemetry: &Telemetry) -> Result<()> {
        for span in telemetry.spans() {
            let ids = self.traces.entry(u128::from_be_bytes((*span.trace_id()).try_into()?)).or_default();
            ids.push(u64::from_be_bytes((*span.span_id()).try_into()?));
            ids.sort_unstable();
        }
        Ok(())
    }
}

fn decode_remote_write(body: &[u8]) -> Result<Vec<(Labels, Sample)>> {
    let request = snap::raw::Decoder::new().decompress_vec(body)?;
    let mut samples = Vec::new();

    for series in wire::series(&request) {
        let series = series?;
        let labels = series.labels().map(|label| label.map(|(name, value)| (name.into(), value.into())));
        let labels: Labels = labels.collect::<Result<_, _>>()?;

        for sample in series.samples() {
            let sample = sample?;
            samples.push((labels.clone(), (sample.ts_ms, f64::from_bits(sample.bits))));
        }
    }
    Ok(samples)
}

fn decode_otlp(signal: Kind, body: &[u8]) -> Result<Telemetry> {
    let mut request = Vec::new();
    GzDecoder::new(body).read_to_end(&mut request)?;

    Telemetry::validate(signal, request.into()).map_err(|error| anyhow::anyhow!(error.0))
}

/// Returns the points of sums and gauges, with the attributes of their resources as labels.
fn samples(telemetry: &Telemetry) -> Vec<(Labels, Sample)> {
    let mut samples = Vec::new();

    for group in telemetry.resources() {
        let resource = group.resource();
        for metric in group.scopes().flat_map(|scope| scope.metrics()) {
            for point in metric.points().unwrap_or_default().iter() {
                let DataPoint::Number(point) = point else { continue };

                let attributes = [resource.attributes().to_vec(), point.attributes().to_vec()].concat();
                let labels =
                    attributes.iter().map(|(name, value)| (name.to_string(), value.to_text().into()));
                let name = ("__name__".to_owned(), metric.name().to_string());

                let value = point.value().map_or(f64::NAN, |number| number.to_f64());
                samples.push((labels.chain([name]).collect(), ((point.time() / 1_000_000) as i64, value)));
            }
        }
    }
    samples
}
