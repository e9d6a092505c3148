//! `prometheus.echo`: writes the metrics it receives to the log, for debugging.

mod open_metrics;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use component::{BuildError, Component, Context, Event, Inbox, MetricsReceiver, RunError, Setup};
use go_compat::float::Decimal;
use model::flow::{Consume, Samples, Signal as _, Visitor};
use model::labels::METRIC_NAME;
use model::{Batch, MetricType};
use syntax::Block;
use tokio::sync::mpsc;

use crate::text_format::{escape, is_legacy_name, write_series};

/// The number of batches buffered for a slow terminal or pipe. Further batches are rejected.
const QUEUE_CAPACITY: usize = 64;

/// Writes metrics to the collector's log.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Output format: `text`, or `openmetrics`, in which each batch ends with `# EOF`.
    #[syntax(default = "text".to_owned())]
    pub format: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        match self.format.as_str() {
            "" | "text" | "openmetrics" => Ok(()),
            other => Err(format!("unknown format {other:?}; use \"text\" or \"openmetrics\"")),
        }
    }

    fn formatter(&self) -> Formatter {
        if self.format == "openmetrics" { open_metrics::exposition } else { lines }
    }
}

/// Formats a batch.
type Formatter = fn(&Batch) -> String;

/// Exports of `prometheus.echo`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the metrics to write.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
}

/// The component's state.
pub struct Echo {
    id: Arc<str>,
    receiver: MetricsReceiver,
    batches: mpsc::Receiver<Batch>,
    formatter: Formatter,
}

impl Component for Echo {
    const NAME: &'static str = "prometheus.echo";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let receiver = setup.receiver();
        let (inbox, batches) = Inbox::new(QUEUE_CAPACITY, setup.metrics()).map_err(BuildError::new)?;
        receiver.fill_terminal(EchoInput(inbox), setup);
        Ok((
            Self {
                id: setup.id().into(),
                receiver: receiver.clone(),
                batches,
                formatter: arguments.formatter(),
            },
            Exports { receiver },
        ))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("writing to the log");
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => self.formatter = arguments.formatter(),
                    Event::Debug(_) => {}
                    Event::Stop(_) => break,
                },
                Some(batch) = self.batches.recv() => log(self.id.clone(), batch, self.formatter).await?,
            }
        }
        self.receiver.clear();
        while let Ok(batch) = self.batches.try_recv() {
            log(self.id.clone(), batch, self.formatter).await?;
        }
        Ok(())
    }
}

struct EchoInput(Inbox<Batch>);

impl Consume<Samples> for EchoInput {
    fn consume(&self, mut batch: Batch) {
        // No source waits for a log message.
        Samples::take_receipt(&mut batch).acknowledge();

        // The text formats cannot represent an exemplar without a sample.
        if !batch.is_exemplars_only() {
            self.0.push(batch);
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(&self.0);
    }
}

/// Logs a batch on a blocking thread, because the log's output may block.
async fn log(id: Arc<str>, batch: Batch, formatter: Formatter) -> Result<(), RunError> {
    let write = move || {
        // The UI excludes this target from a component's recent log lines, because they contain user data.
        tracing::info!(
            target: "prometheus_components::echo",
            component_id = &*id,
            metrics = formatter(&batch),
            "received metrics"
        );
    };
    attribution::spawn_blocking(write).await.map_err(RunError::new)
}

/// Formats a batch in the text format, grouped by metric name.
fn lines(batch: &Batch) -> String {
    let mut families: BTreeMap<String, String> = BTreeMap::new();
    for (series, timestamp, value) in batch.iter() {
        let name = series.metric_name();
        let text = families.entry(name.to_owned()).or_insert_with(|| {
            let kind = match series.metadata().map(|metadata| metadata.kind) {
                Some(MetricType::Counter) => "counter",
                Some(MetricType::Gauge) => "gauge",
                _ => "untyped",
            };
            let quote = if is_legacy_name(name) { "" } else { "\"" };
            format!("# TYPE {quote}{}{quote} {kind}\n", escape(name))
        });
        write_series(text, name, series.iter().filter(|(name, _)| *name != METRIC_NAME));
        let _ = writeln!(text, " {} {timestamp}", Decimal(value)); // writing to a string cannot fail
    }
    families.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::LayoutBuilder;

    #[test]
    fn lines_use_text_format() {
        let mut layout = LayoutBuilder::default();
        layout.push([("__name__", "up")].into_iter()).unwrap();
        layout.push([("__name__", "x"), ("a", "q\"\\\n"), ("b", "2")].into_iter()).unwrap();
        let batch = Batch::new(1, Arc::new(layout.finish()), 1500, vec![1.0, f64::INFINITY]);
        assert_eq!(
            lines(&batch),
            "# TYPE up untyped\nup 1 1500\n# TYPE x untyped\nx{a=\"q\\\"\\\\\\n\",b=\"2\"} +Inf 1500\n"
        );
    }
}
