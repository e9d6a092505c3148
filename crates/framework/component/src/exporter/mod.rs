//! The base for `prometheus.exporter.*` components.
//!
//! An implementation provides arguments and collects metrics. This module exports the target that points to
//! the component's HTTP path, encodes responses and applies new arguments while scrapes are running.

mod accept;
mod errors;
mod family;
mod page;
mod selection;
mod write;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use attribution::CostOwner;
use bytes::Bytes;
use error_kind::ClassifiedError;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use parking_lot::Mutex;
use syntax::{Block, Stability};
use tracing::Instrument as _;

pub use family::{CowStr, Families, Family, Kind, Metric, Points};
pub use page::{Checkpoint, Page};
pub use selection::Selection;
pub use write::{open_metrics, text};

use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Event, Setup};
use crate::footprint::Footprint;
use crate::health::HealthCell;
use crate::serve::{ComponentHttp, HttpReply, HttpRequest};
use crate::target::Target;
use errors::ExporterErrors;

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
    /// See [`Component::ALTERNATIVE`].
    const ALTERNATIVE: Option<&'static str> = None;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// See [`Component::declare_footprint`]. The runtime already considers the exporter's [`crate::Replicas`].
    fn declare_footprint(_arguments: &Self::Arguments, _footprint: &mut Footprint) {}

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
    fn degradation(&self) -> Option<String> {
        None
    }

    /// Returns the exported targets, derived from the default target `base`.
    fn targets(&self, base: Target) -> Vec<Target> {
        vec![base]
    }

    /// Returns what the parameters of a scrape select. An exporter receives parameters only if it overrides
    /// this method, and only from a client that may make the selection.
    fn selection(&self, _scrape: &Scrape) -> Selection {
        Selection::Nothing
    }

    /// Checks that [`Exporter::run`] can open its sockets, so that a reload reports a taken port.
    ///
    /// # Errors
    /// Returns the error that `run` would return.
    fn check_sockets(&self) -> Result<(), ClassifiedError> {
        Ok(())
    }

    /// Runs background work between scrapes, for exporters that receive pushed data. This future is dropped
    /// before that of the next instance starts.
    ///
    /// # Errors
    /// Fails if the work cannot continue. It is restarted after a delay.
    fn run(&self) -> impl Future<Output = Result<(), ClassifiedError>> + Send {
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
    ) -> impl Future<Output = Result<(), ClassifiedError>> + Send;
}

/// The parameters of a scrape request.
#[derive(Clone, Debug)]
pub struct Scrape {
    /// The time by which the metrics must be collected.
    pub deadline: Instant,
    /// The time after `deadline` that is reserved for the response. The scraper then stops waiting.
    pub response_margin: Duration,
    /// The URL's query parameters.
    pub parameters: BTreeMap<String, String>,
    /// The URL's query string, for parameters that can be repeated.
    pub query: String,
}

impl Scrape {
    /// Creates a scrape with a timeout of `timeout` and no parameters.
    #[must_use]
    pub fn with_timeout(timeout: Duration) -> Self {
        Self {
            deadline: Instant::now() + timeout,
            response_margin: Duration::ZERO,
            parameters: BTreeMap::new(),
            query: String::new(),
        }
    }

    /// Returns the value of a query parameter, unless it is missing or empty.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Reads the timeout and the parameters of a scrape request.
    #[must_use]
    pub fn from_request(request: &HttpRequest) -> Self {
        let query = request.uri().query().unwrap_or_default();
        let parameters = url::form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let (timeout, response_margin) = scrape_timeout(request.headers());
        Self { parameters, query: query.to_owned(), response_margin, ..Self::with_timeout(timeout) }
    }
}

/// Adapts an `Exporter` to the `Component` trait.
pub struct ExporterComponent<E: Exporter>(Arc<ActiveExporter<E>>);

/// The active exporter instance and its errors.
struct ActiveExporter<E> {
    id: String,
    /// Collection runs in the task of the request, but is charged to the exporter.
    account: CostOwner,
    health: HealthCell,
    exporter: ArcSwap<E>,
    errors: Mutex<ExporterErrors>,
}

impl<E: Exporter> ActiveExporter<E> {
    fn check_sockets(&self) {
        if let Err(error) = self.exporter.load().check_sockets() {
            self.health.update_failed(error);
        }
    }
    fn report_health(&self) {
        self.errors.lock().report_health(&self.id, self.exporter.load().degradation(), &self.health);
    }
}

impl<E: Exporter> Component for ExporterComponent<E> {
    const NAME: &'static str = E::NAME;
    const STABILITY: Stability = E::STABILITY;
    const ALTERNATIVE: Option<&'static str> = E::ALTERNATIVE;
    type Arguments = E::Arguments;
    type Exports = Exports;

    fn declare_footprint(arguments: &E::Arguments, footprint: &mut Footprint) {
        E::declare_footprint(arguments, footprint);
    }

    fn build(arguments: E::Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let active = Arc::new(ActiveExporter {
            id: setup.id().to_owned(),
            account: CostOwner::current(),
            health: setup.health.clone(),
            exporter: ArcSwap::from_pointee(E::new(&arguments, setup)?),
            errors: Mutex::default(),
        });
        active.check_sockets();
        setup.serve(Arc::new(MetricsHandler(active.clone())));
        let exports = Self::exports(&active.exporter.load(), setup)?;
        Ok((Self(active), exports))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut is_update = false;
        loop {
            // The previous work has released its sockets.
            if std::mem::replace(&mut is_update, true) {
                self.0.check_sockets();
            }
            self.0.report_health();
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
                            self.0.errors.lock().clear();
                            break;
                        }
                        Err(error) => {
                            let rejection =
                                ClassifiedError::from(error).context("keeping the last valid arguments");
                            self.0.errors.lock().update_error = Some(rejection.clone());
                            self.0.report_health();
                            context.health().update_failed(rejection);
                        }
                    },
                    Event::Debug(_) => {}
                    Event::Stop(_) => return Ok(()),
                }
            }
        }
    }
}

impl<E: Exporter> ExporterComponent<E> {
    /// Runs the background work of the active instance and restarts it when it ends.
    async fn work(&self) -> Infallible {
        let exporter = self.0.exporter.load_full();
        loop {
            let mut run = pin!(exporter.run());
            let result = loop {
                match tokio::time::timeout(RESTART_DELAY, &mut run).await {
                    Ok(result) => break result,
                    Err(_) => {
                        let mut errors = self.0.errors.lock();
                        // The work is still running, so clear any earlier failure.
                        let has_recovered = errors.background_error.take().is_some();
                        if has_recovered && errors.update_error.is_none() {
                            self.0.health.clear_update_failure();
                        }
                        let has_changed = errors.remove_expired() || has_recovered;
                        drop(errors);
                        if has_changed {
                            self.0.report_health();
                        }
                    }
                }
            };
            if let Err(error) = result {
                self.0.errors.lock().background_error = Some(error);
                self.0.report_health();
            }
            tokio::time::sleep(RESTART_DELAY).await;
        }
    }

    fn update(&self, arguments: &E::Arguments, setup: &Setup) -> Result<Exports, BuildError> {
        let exporter = Arc::new(E::new(arguments, setup)?);
        let exports = Self::exports(&exporter, setup)?;
        self.0.exporter.store(exporter);
        Ok(exports)
    }

    fn exports(exporter: &E, setup: &Setup) -> Result<Exports, BuildError> {
        let memory_addr = &self_metrics(setup)?.memory_addr;
        let base = target(setup.id(), E::NAME, &exporter.instance(setup), memory_addr);
        Ok(Exports { targets: exporter.targets(base) })
    }
}

struct MetricsHandler<E: Exporter>(Arc<ActiveExporter<E>>);

impl<E: Exporter> ComponentHttp for MetricsHandler<E> {
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply> {
        let active = self.0.clone();
        let span = tracing::error_span!(parent: None, "component", component_id = active.id);
        let account = active.account;
        let handle = async move {
            if request.uri().path() != "/metrics" {
                return not_found();
            }
            let mut families = Families::default();
            let exporter = active.exporter.load_full();
            let mut scrape = Scrape::from_request(&request);
            let selection = exporter.selection(&scrape);
            if !selection.is_open_to(request.extensions().get().copied().unwrap_or_default()) {
                return reply(StatusCode::FORBIDDEN, TEXT, selection::REJECTION.into());
            }
            if selection == Selection::Nothing {
                scrape.parameters.clear();
                scrape.query.clear();
            }

            let collected = exporter.collect(&scrape, &mut families).await;
            let mut scrape_errors = std::mem::take(&mut families.1);
            scrape_errors.extend(collected.as_ref().err().cloned());
            if let Some(target) = scrape.parameters.get("target") {
                scrape_errors = scrape_errors.into_iter().map(|error| error.context(target)).collect();
            }
            if active.errors.lock().record(&scrape.query, scrape_errors) {
                active.report_health();
            }
            if let Err(error) = collected {
                return reply(StatusCode::INTERNAL_SERVER_ERROR, TEXT, (error.message + "\n").into());
            }
            let use_open_metrics = families.2.is_empty() && accept::prefers_open_metrics(request.headers());
            let open_metrics_page = if use_open_metrics { open_metrics(&families.0) } else { None };
            match open_metrics_page {
                Some(page) => reply(StatusCode::OK, OPEN_METRICS, page.into()),
                None => reply(StatusCode::OK, TEXT, families.into_text().into()),
            }
        };
        Box::pin(account.attach(handle.instrument(span)))
    }
}

/// Splits the scraper's timeout into the time for collecting and a margin for the response. Without the
/// header, collecting may take 10 s.
fn scrape_timeout(headers: &HeaderMap) -> (Duration, Duration) {
    const RESPONSE_MARGIN: Duration = Duration::from_millis(500);
    let requested = headers
        .get("X-Prometheus-Scrape-Timeout-Seconds")
        .and_then(|value| value.to_str().ok()?.parse().ok());
    let Some(requested) = requested.and_then(|seconds: f64| Duration::try_from_secs_f64(seconds).ok()) else {
        return (Duration::from_secs(10), Duration::ZERO);
    };
    let margin = RESPONSE_MARGIN.min(requested / 2);
    (requested.saturating_sub(margin), margin)
}

/// Returns the `SelfMetrics` service.
///
/// # Errors
/// Fails if this process has no HTTP server.
pub fn self_metrics(setup: &Setup) -> Result<Arc<SelfMetrics>, BuildError> {
    let service = setup.services().get::<SelfMetrics>();
    service.ok_or_else(|| BuildError::new("this process has no HTTP server to expose component metrics"))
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

/// Returns the ID of the component that serves the path of a [`target`].
#[must_use]
pub fn component_of_path(path: &str) -> Option<&str> {
    path.strip_prefix("/api/v0/component/")?.strip_suffix("/metrics")
}

/// Returns `HOSTNAME` if it is set, and the kernel's hostname otherwise, as Alloy does.
#[must_use]
pub fn hostname() -> String {
    std::env::var("HOSTNAME").ok().or_else(platform::host::name).unwrap_or_else(|| "localhost".to_owned())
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
const RESTART_DELAY: Duration = Duration::from_secs(5);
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
