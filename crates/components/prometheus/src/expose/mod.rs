//! `prometheus.expose`: serves the latest sample of each received series for scraping.

mod handler;
mod page;
mod series;
mod store;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, Component, Context, Event, Footprint, Locality, MetricsReceiver, RunError, Setup,
};
use net::server::{HttpServerConfig, ServerMetrics};
use push_source::Listeners;
use syntax::Block;

use handler::ScrapeHandler;
use store::{Input, Store};

/// How often expired series are freed and the health is updated. Scrapes omit expired series at once.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// How long scrapes in progress may take when the listener closes.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves the latest sample of each received series, so that Prometheus can scrape it.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How long a series is served after its last sample arrived. Must be greater than 0.
    #[syntax(default = Duration::from_secs(300))]
    pub expiration: Duration,
    /// Maximum number of series. Known series continue, and further series are dropped. With 0, only the
    /// memory limit applies.
    #[syntax(default = 1_000_000)]
    pub series_limit: usize,
    /// Whether to serve the timestamps of samples. Otherwise, the scraper uses the time of the scrape.
    pub include_timestamps: bool,
    /// Whether to serve OpenMetrics, which includes exemplars, to scrapers that accept it.
    pub enable_open_metrics: bool,
    /// An additional listener that serves the series at `/metrics`. The authentication of the collector's
    /// own HTTP server does not apply to it.
    #[syntax(block)]
    pub http: Option<HttpServerConfig>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.expiration.is_zero() {
            return Err("expiration must be greater than 0; omit it to use the default of 5m".to_owned());
        }
        Ok(())
    }
}

/// Exports of `prometheus.expose`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the metrics to serve.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
}

/// The `prometheus.expose` component.
pub struct Expose {
    receiver: MetricsReceiver,
    store: Arc<Store>,
    listeners: Listeners,
}

impl Component for Expose {
    const NAME: &'static str = "prometheus.expose";
    type Arguments = Arguments;
    type Exports = Exports;

    fn declare_footprint(_: &Arguments, footprint: &mut Footprint) {
        footprint.restrict(Locality::Node);
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let store = Arc::new(Store::new(&arguments, memory::budget(), setup)?);
        let handler = ScrapeHandler::new(store.clone(), memory::budget(), setup)?;

        let metrics = ServerMetrics::register("collector_prometheus_expose", setup.registry())
            .map_err(BuildError::new)?;
        let listeners = Listeners::start(arguments.http.as_slice(), metrics, Arc::new(handler.clone()))?;
        setup.serve(Arc::new(handler));

        let receiver = setup.receiver();
        receiver.fill_terminal(Input(store.clone()), setup);

        Ok((Self { receiver: receiver.clone(), store, listeners }, Exports { receiver }))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut sweeps = tokio::time::interval(SWEEP_INTERVAL);
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        if let Err(error) = self.update(&arguments).await {
                            context.health().reject_update(error);
                        } else {
                            self.sweep(context.setup());
                        }
                    }
                    Event::Debug(_) => {}
                    Event::Stop(_) => break,
                },
                _ = sweeps.tick() => self.sweep(context.setup()),
            }
        }

        self.receiver.clear();
        self.listeners.close(SHUTDOWN_TIMEOUT).await;
        context.setup().release_resources();
        self.listeners.shutdown(SHUTDOWN_TIMEOUT).await;
        Ok(())
    }
}

impl Expose {
    async fn update(&mut self, arguments: &Arguments) -> Result<(), BuildError> {
        self.listeners.reconfigure(arguments.http.as_slice(), SHUTDOWN_TIMEOUT).await?;
        self.store.configure(arguments);
        Ok(())
    }

    /// Frees the expired series, and reports the health.
    fn sweep(&self, setup: &Setup) {
        let summary = self.store.sweep();
        if setup.health().update_failure().is_some() {
            return;
        }

        if summary.is_rejecting {
            setup.health().degraded(format!(
                "dropping new series at {} series: raise series_limit or --memory.limit, or send fewer series",
                summary.series
            ));
            return;
        }

        let mut locations = format!("/api/v0/component/{}/metrics", setup.id());
        for address in self.listeners.addresses() {
            locations += &format!(" and {address}/metrics");
        }
        setup.health().healthy(format!("serving series at {locations}"));
    }
}
