//! The base for `prometheus.exporter.*` components.
//!
//! An implementation provides arguments and collects metrics. This module exports the target that points to
//! the component's HTTP path, encodes responses and applies new arguments while scrapes are running.

mod accept;
mod family;
mod page;
mod troubles;
mod write;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use parking_lot::Mutex;
use syntax::{Block, Stability};
use tracing::Instrument as _;

pub use family::{Families, Family, Kind, Metric, Points, Word};
pub use page::{Mark, Page};
pub use write::{open_metrics, text};

use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Event, Setup};
use crate::health::HealthCell;
use crate::serve::{ComponentHttp, HttpReply, HttpRequest};
use crate::target::Target;
use troubles::Troubles;

/// A service that provides the collector's own metrics in the text format.
#[derive(Clone)]
pub struct SelfMetrics {
    /// Renders `/metrics`.
    pub exposition: Arc<dyn Fn() -> Bytes + Send + Sync>,
    /// The address at which components reach the collector's own HTTP server (`--server.http.memory-addr`).
    pub memory_addr: Arc<str>,
}

/// Exports of `prometheus.exporter.*`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// The targets that can be used to collect exporter metrics.
    #[syntax(required)]
    pub targets: Vec<Target>,
}

/// An exporter. Each set of arguments gets a new instance.
pub trait Exporter: Sized + Send + Sync + 'static {
    /// The component name used in configurations.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// See [`Component::INSTEAD`].
    const INSTEAD: Option<&'static str> = None;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Creates the exporter without sending any requests.
    ///
    /// # Errors
    /// Fails if the arguments are unusable. On an update, the previous arguments stay in effect.
    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;

    /// Returns the value of the `instance` label. Defaults to the component's ID.
    fn instance(&self, setup: &Setup) -> String {
        setup.id().to_owned()
    }

    /// Describes any feature that is unavailable with these arguments while the rest of the exporter works.
    fn trouble(&self) -> Option<String> {
        None
    }

    /// Returns the exported targets, derived from the default target `base`.
    fn targets(&self, base: Target) -> Vec<Target> {
        vec![base]
    }

    /// Runs background work between scrapes, for exporters that receive pushed data. This future is dropped
    /// before that of the next instance starts.
    ///
    /// # Errors
    /// Fails if the work cannot continue. It is restarted after a delay.
    fn run(&self) -> impl Future<Output = Result<(), String>> + Send {
        std::future::pending()
    }

    /// Collects the metrics for one scrape.
    ///
    /// # Errors
    /// Fails if no metrics can be collected. The scrape then fails with this message.
    fn collect(
        &self,
        scrape: &Scrape,
        families: &mut Families,
    ) -> impl Future<Output = Result<(), String>> + Send;
}

/// The parameters of a scrape request.
#[derive(Clone, Debug)]
pub struct Scrape {
    /// The time at which the scraper stops waiting.
    pub deadline: Instant,
    /// The URL's query parameters.
    pub parameters: BTreeMap<String, String>,
}

impl Scrape {
    /// Creates a scrape with a timeout of `limit` and no parameters.
    #[must_use]
    pub fn within(limit: Duration) -> Self {
        Self { deadline: Instant::now() + limit, parameters: BTreeMap::new() }
    }

    fn of(request: &HttpRequest) -> Self {
        let query = request.uri().query().unwrap_or_default();
        let parameters = url::form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        Self { parameters, ..Self::within(patience(request.headers())) }
    }
}

/// Adapts an `Exporter` to the `Component` trait.
pub struct Exporting<E: Exporter>(Arc<Current<E>>);

/// The active exporter instance and its errors.
struct Current<E> {
    id: String,
    health: HealthCell,
    exporter: ArcSwap<E>,
    troubles: Mutex<Troubles>,
}

impl<E: Exporter> Current<E> {
    fn tell(&self) {
        self.troubles.lock().tell(&self.id, self.exporter.load().trouble(), &self.health);
    }
}

impl<E: Exporter> Component for Exporting<E> {
    const NAME: &'static str = E::NAME;
    const STABILITY: Stability = E::STABILITY;
    const INSTEAD: Option<&'static str> = E::INSTEAD;
    type Arguments = E::Arguments;
    type Exports = Exports;

    fn build(arguments: E::Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let current = Arc::new(Current {
            id: setup.id().to_owned(),
            health: setup.health.clone(),
            exporter: ArcSwap::from_pointee(E::new(&arguments, setup)?),
            troubles: Mutex::default(),
        });
        setup.serve(Arc::new(Pages(current.clone())));
        let exports = Self::exports(&current.exporter.load(), setup)?;
        Ok((Self(current), exports))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            self.0.tell();
            let mut work = pin!(self.work());
            loop {
                let event = tokio::select! {
                    event = context.next() => event,
                    never = &mut work => match never {},
                };
                match event {
                    Event::Update(arguments) => match self.update(&arguments, context.setup()) {
                        Ok(exports) => {
                            context.export(exports);
                            self.0.troubles.lock().clear();
                            break;
                        }
                        Err(error) => {
                            let refused = format!("keeping the last valid arguments: {error}");
                            self.0.troubles.lock().refused = Some(refused.clone());
                            self.0.tell();
                            context.health().update_failed(refused);
                        }
                    },
                    Event::Debug(_) => {}
                    Event::Stop(_) => return Ok(()),
                }
            }
        }
    }
}

impl<E: Exporter> Exporting<E> {
    /// Runs the background work of the active instance and restarts it when it ends.
    async fn work(&self) -> Infallible {
        let exporter = self.0.exporter.load_full();
        loop {
            let mut run = pin!(exporter.run());
            let ended = loop {
                match tokio::time::timeout(AGAIN, &mut run).await {
                    Ok(ended) => break ended,
                    Err(_) => {
                        let mut troubles = self.0.troubles.lock();
                        // The work is still running, so clear any earlier failure.
                        let is_over = troubles.ended.take().is_some();
                        let is_new = troubles.forget() || is_over;
                        drop(troubles);
                        if is_new {
                            self.0.tell();
                        }
                    }
                }
            };
            if let Err(error) = ended {
                self.0.troubles.lock().ended = Some(error);
                self.0.tell();
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    fn update(&self, arguments: &E::Arguments, setup: &Setup) -> Result<Exports, BuildError> {
        let exporter = Arc::new(E::new(arguments, setup)?);
        let exports = Self::exports(&exporter, setup)?;
        self.0.exporter.store(exporter);
        Ok(exports)
    }

    fn exports(exporter: &E, setup: &Setup) -> Result<Exports, BuildError> {
        let memory_addr = &offered(setup)?.memory_addr;
        let base = target(setup.id(), E::NAME, &exporter.instance(setup), memory_addr);
        Ok(Exports { targets: exporter.targets(base) })
    }
}

struct Pages<E: Exporter>(Arc<Current<E>>);

impl<E: Exporter> ComponentHttp for Pages<E> {
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply> {
        let current = self.0.clone();
        let span = tracing::error_span!(parent: None, "component", component_id = current.id);
        let answer = async move {
            if request.uri().path() != "/metrics" {
                return not_found();
            }
            let mut families = Families::default();
            let exporter = current.exporter.load_full();
            let scrape = Scrape::of(&request);
            let collected = exporter.collect(&scrape, &mut families).await;
            let mut lacking = std::mem::take(&mut families.1);
            lacking.extend(collected.as_ref().err().cloned());
            if let Some(target) = scrape.parameters.get("target") {
                lacking.iter_mut().for_each(|what| *what = format!("{target}: {what}"));
            }
            if current.troubles.lock().take(request.uri().query().unwrap_or_default(), lacking) {
                current.tell();
            }
            if let Err(error) = collected {
                return reply(StatusCode::INTERNAL_SERVER_ERROR, TEXT, (error + "\n").into());
            }
            let wanted = families.2.is_empty() && accept::wants_open_metrics(request.headers());
            match wanted.then(|| open_metrics(&families.0)).flatten() {
                Some(page) => reply(StatusCode::OK, OPEN_METRICS, page.into()),
                None => reply(StatusCode::OK, TEXT, families.into_text().into()),
            }
        };
        Box::pin(answer.instrument(span))
    }
}

/// Returns the scraper's timeout minus an allowance for the response, or 10 s if the header is missing.
fn patience(headers: &HeaderMap) -> Duration {
    const WAY_BACK: f64 = 0.5;
    let given = headers
        .get("X-Prometheus-Scrape-Timeout-Seconds")
        .and_then(|value| value.to_str().ok()?.parse().ok());
    let seconds = given
        .filter(|seconds: &f64| seconds.is_finite())
        .map_or(10.0, |given| (given - WAY_BACK).max(given / 2.0));
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::from_secs(10))
}

/// Returns the `SelfMetrics` service.
///
/// # Errors
/// Fails if this process has no HTTP server.
pub fn offered(setup: &Setup) -> Result<Arc<SelfMetrics>, BuildError> {
    let own = setup.services().get::<SelfMetrics>();
    own.ok_or_else(|| BuildError::new("this process has no HTTP server to expose component metrics"))
}

/// Builds the target that scrapes the component `id` of type `name` through the collector's own HTTP server.
#[must_use]
pub fn target(id: &str, name: &str, instance: &str, memory_addr: &str) -> Target {
    let kind = name.rsplit('.').next().unwrap_or(name);
    let (path, job) = (format!("/api/v0/component/{id}/metrics"), format!("integrations/{kind}"));
    let labels = [
        ("__address__", memory_addr),
        ("__scheme__", "http"),
        ("__metrics_path__", &path),
        ("__meta_component_name", name),
        ("__meta_component_id", id),
        ("instance", instance),
        ("job", &job),
    ];
    Target(labels.into_iter().collect())
}

/// Adds a `*_build_info` metric like that of the reference exporter.
pub fn build_info(exporter: &str, out: &mut Families) {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let labels =
        [("goarch", architecture), ("goos", std::env::consts::OS), ("version", env!("CARGO_PKG_VERSION"))];
    out.gauge(
        format!("{exporter}_build_info"),
        "Build information about the exporter. The value is always 1.",
    )
    .add(&labels, 1.0);
}

/// Builds a response with a content type.
#[must_use]
pub fn reply(status: StatusCode, content_type: &'static str, body: Bytes) -> HttpReply {
    let mut reply = Response::new(body);
    *reply.status_mut() = status;
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    reply
}

/// Builds the 404 response for paths other than `/metrics`.
#[must_use]
pub fn not_found() -> HttpReply {
    reply(StatusCode::NOT_FOUND, TEXT, "not found; only /metrics is available\n".into())
}

/// The delay before an exporter's background work is restarted.
const AGAIN: Duration = Duration::from_secs(5);
/// The content type of the text format.
pub const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The content type of OpenMetrics.
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_points_to_the_component_path() {
        let target =
            target("prometheus.exporter.static.a", "prometheus.exporter.static", "i", "alloy.internal:12345")
                .0;
        assert_eq!(
            target.get("__metrics_path__"),
            Some("/api/v0/component/prometheus.exporter.static.a/metrics")
        );
        assert_eq!((target.get("job"), target.get("instance")), (Some("integrations/static"), Some("i")));
        assert_eq!(target.get("__meta_component_name"), Some("prometheus.exporter.static"));
    }
}
