//! Assembles the configuration of each collector from its feature, the destinations and the bridges between
//! them. The files are in the crate's directory `reference`.

use otlp::Kind;

/// A backend that the collectors send to.
///
/// Each signal names the export of a component in `text`, or is `None` if the backend does not store it. An
/// export that starts with `otelcol.` accepts OTLP, and any other accepts samples or Loki entries.
#[derive(Clone, Debug)]
pub struct Destination {
    /// The components, which are added unchanged to every collector.
    pub text: String,
    /// The export that accepts metrics.
    pub metrics: Option<String>,
    /// The export that accepts logs.
    pub logs: Option<String>,
    /// The export that accepts traces.
    pub traces: Option<String>,
}

impl Destination {
    /// Sends metrics with remote write, logs with Loki's protocol and traces with OTLP, to a base URL.
    #[must_use]
    pub fn prometheus_and_loki(url: &str) -> Self {
        Self {
            text: include_str!("../../reference/destinations/prometheus-and-loki.alloy").replace("$URL", url),
            metrics: Some("prometheus.remote_write.metrics.receiver".to_owned()),
            logs: Some("loki.write.logs.receiver".to_owned()),
            traces: Some("otelcol.exporter.otlphttp.traces.input".to_owned()),
        }
    }

    /// Sends all signals with OTLP to a base URL.
    #[must_use]
    pub fn otlp(url: &str) -> Self {
        let input = Some("otelcol.processor.attributes.gateway.input".to_owned());
        Self {
            text: include_str!("../../reference/destinations/otlp.alloy").replace("$URL", url),
            metrics: input.clone(),
            logs: input.clone(),
            traces: input,
        }
    }

    pub(super) fn export(&self, signal: Kind) -> Option<&str> {
        match signal {
            Kind::Metrics => self.metrics.as_deref(),
            Kind::Logs => self.logs.as_deref(),
            Kind::Traces => self.traces.as_deref(),
        }
    }
}

/// One of the three collectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A cluster that scrapes pods.
    Metrics,
    /// Reads the log files of one node.
    Logs,
    /// Receives OTLP from applications.
    Receiver,
}

/// Converts a signal from the format of a feature to that of a destination.
struct Bridge {
    text: &'static str,
    /// The export to which the feature forwards.
    input: &'static str,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::Metrics, Self::Logs, Self::Receiver];

    /// Returns the name of its directory or release.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Metrics => "metrics",
            Self::Logs => "logs",
            Self::Receiver => "receiver",
        }
    }

    /// Returns the configuration that sends to all of the destinations.
    #[must_use]
    pub fn configuration(self, destinations: &[Destination]) -> String {
        let (feature, signals): (_, &[Kind]) = match self {
            Self::Metrics => (include_str!("../../reference/metrics.alloy"), &[Kind::Metrics]),
            Self::Logs => (include_str!("../../reference/logs.alloy"), &[Kind::Logs]),
            Self::Receiver => (include_str!("../../reference/receiver.alloy"), &Kind::ALL),
        };
        let mut sections = vec![feature.to_owned()];

        for &signal in signals {
            let mut inputs = Vec::new();
            let exports = destinations.iter().filter_map(|destination| destination.export(signal));

            for (number, export) in exports.enumerate() {
                let Some(bridge) = self.bridge(signal, export) else {
                    inputs.push(export.to_owned());
                    continue;
                };
                let label = format!("bridge_{}_{number}", signal.name());
                sections.push(bridge.text.replace("$LABEL", &label).replace("$OUTPUT", export));
                inputs.push(bridge.input.replace("$LABEL", &label));
            }

            let placeholder = format!("${}", signal.name().to_uppercase());
            sections[0] = sections[0].replace(&placeholder, &inputs.join(", "));
        }

        sections.extend(destinations.iter().map(|destination| destination.text.clone()));
        sections.join("\n")
    }

    /// Returns `None` if the export accepts the signal as this role produces it.
    fn bridge(self, signal: Kind, export: &str) -> Option<Bridge> {
        let accepts_otlp = export.starts_with("otelcol.");

        match (self, signal) {
            (Self::Metrics, _) if accepts_otlp => Some(Bridge {
                text: include_str!("../../reference/bridges/prometheus-to-otlp.alloy"),
                input: "otelcol.receiver.prometheus.$LABEL.receiver",
            }),
            (Self::Logs, _) if accepts_otlp => Some(Bridge {
                text: include_str!("../../reference/bridges/loki-to-otlp.alloy"),
                input: "otelcol.receiver.loki.$LABEL.receiver",
            }),
            (Self::Receiver, Kind::Metrics) if !accepts_otlp => Some(Bridge {
                text: include_str!("../../reference/bridges/otlp-to-prometheus.alloy"),
                input: "otelcol.processor.transform.$LABEL.input",
            }),
            (Self::Receiver, Kind::Logs) if !accepts_otlp => Some(Bridge {
                text: include_str!("../../reference/bridges/otlp-to-loki.alloy"),
                input: "otelcol.processor.transform.$LABEL.input",
            }),
            _ => None,
        }
    }
}
