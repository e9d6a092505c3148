//! `prometheus.exporter.self`: the collector's own metrics as a scrape target.

use std::sync::Arc;

use component::exporter::{Exports, SelfMetrics, TEXT, not_found, reply, self_metrics, target};
use component::{
    BuildError, Component, ComponentHttp, Context, Event, Footprint, HttpReply, HttpRequest, Locality,
    RunError, Setup,
};
use futures_util::future::BoxFuture;
use http::StatusCode;
use syntax::Block;

/// Exposes the collector's own metrics as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {}

/// The `prometheus.exporter.self` component.
pub struct ExporterSelf;

impl Component for ExporterSelf {
    const NAME: &'static str = "prometheus.exporter.self";
    type Arguments = Arguments;
    type Exports = Exports;

    fn declare_footprint(_: &Arguments, footprint: &mut Footprint) {
        footprint.restrict(Locality::Node);
    }

    fn build(_: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let metrics = self_metrics(setup)?;
        let target = target(setup.id(), Self::NAME, &component::exporter::hostname(), &metrics.memory_addr);
        setup.serve(Arc::new(Handler(metrics)));
        Ok((Self, Exports { targets: vec![target] }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("serving the collector's own metrics");
        loop {
            if let Event::Stop(_) = context.next().await {
                return Ok(());
            }
        }
    }
}

struct Handler(Arc<SelfMetrics>);

impl ComponentHttp for Handler {
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply> {
        let metrics = self.0.clone();
        Box::pin(async move {
            if request.uri().path() != "/metrics" {
                return not_found();
            }
            reply(StatusCode::OK, TEXT, (metrics.exposition)())
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[tokio::test]
    async fn handler_serves_only_the_metrics_path() {
        let metrics = SelfMetrics {
            exposition: Arc::new(|| "up 1\n".into()),
            memory_addr: "alloy.internal:12345".into(),
        };
        let handler = Handler(Arc::new(metrics));
        let get = |path: &str| http::Request::get(path).body(Bytes::new()).unwrap();
        assert_eq!(handler.call(get("/metrics")).await.body(), "up 1\n");
        assert_eq!(handler.call(get("/other")).await.status(), StatusCode::NOT_FOUND);
    }
}
